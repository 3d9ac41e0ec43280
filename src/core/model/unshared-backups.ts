/** Compares the servers' archives of the systems that upgrades and undos have replaced. */
import { type ClusterView, type ServerView } from './situation';
import { type EarlierBackup } from './protocol/major-upgrade';

/** The peers whose archive of a system a server has copied; undefined if it does not copy that archive. */
const findCopiedPeers = ({ report }: ServerView, system: string): readonly string[] | undefined =>
  report?.majorUpgrade?.copiedArchives?.find((each) => each.systemIdentifier === system)?.from;

export const isOfferedToPeers = (server: ServerView, backup: EarlierBackup): boolean =>
  findCopiedPeers(server, backup.systemIdentifier) !== undefined;

/** A server's earlier backups that no other declared server has, or whose WAL none has. */
export function listUnsharedEarlierBackups(
  server: ServerView,
  { servers }: Pick<ClusterView, 'servers'>,
): readonly EarlierBackup[] {
  const { name, lastReport } = server;
  const others = servers.filter((each) => each.name !== name && !each.isRemoved);
  const copies = others.flatMap(({ report }) => report?.majorUpgrade?.earlierBackups ?? []);
  const ids = new Set(copies.map(({ id }) => id));
  const isShared = (backup: EarlierBackup): boolean =>
    isOfferedToPeers(server, backup)
      ? others.some(
          (each) => findCopiedPeers(each, backup.systemIdentifier)?.includes(name) === true,
        )
      : ids.has(backup.id);
  return lastReport?.majorUpgrade?.earlierBackups?.filter((each) => !isShared(each)) ?? [];
}
