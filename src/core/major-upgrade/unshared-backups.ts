/** Servers copy only the current system's archive, so an earlier backup stays where it was. */
import { type ClusterView, type ServerView } from '../situation';
import { type EarlierBackup } from './protocol';

/** A server's earlier backups that no other declared server has. */
export function listUnsharedEarlierBackups(
  { name, lastReport }: ServerView,
  { servers }: Pick<ClusterView, 'servers'>,
): readonly EarlierBackup[] {
  const copies = servers
    .filter((each) => each.name !== name && !each.isRemoved)
    .flatMap(({ report }) => report?.majorUpgrade?.earlierBackups ?? []);
  const shared = new Set(copies.map(({ id }) => id));
  return lastReport?.majorUpgrade?.earlierBackups?.filter(({ id }) => !shared.has(id)) ?? [];
}
