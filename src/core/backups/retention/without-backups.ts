/** Finds the WAL that the servers still need in a cluster that has no base backup and plans none. */
import { isPhysicalBackup } from '../backup';
import { checkBackupListStaleness } from '../../model/evidence';
import { type Lsn } from '../../postgres/lsn';
import { byTimelineThenLsn } from '../../postgres/position';
import { type ClusterView } from '../../model/situation';

/**
 * Returns the oldest checkpoint of any server, or null if all WAL must be kept. Neither a standby's
 * replay, nor a later rewind, nor a later backup can start before that checkpoint.
 */
export function findOldestNeededLsn(view: ClusterView): Lsn | null {
  const { spec, primary } = view;
  const timeline = primary?.asPrimary?.timeline;
  if (timeline === undefined || mayNeedOlderWal(view)) return null;
  const servers = view.servers.filter(
    (each) => spec.sharedStorage === undefined || each === primary,
  );
  const checkpoints = servers.flatMap(({ report, asPrimary, asStandby }) => {
    const postgres = asPrimary ?? asStandby;
    if (report === null || checkBackupListStaleness(report) !== null) return [];
    return postgres?.timeline === timeline && postgres.redoLsn !== undefined
      ? { timeline, lsn: postgres.redoLsn }
      : [];
  });
  if (checkpoints.length < servers.length) return null;
  return checkpoints.toSorted(byTimelineThenLsn)[0]?.lsn ?? null;
}

/** An off-site store may have a backup that needs the WAL, even if uploads are suspended. */
const mayNeedOlderWal = ({ spec, state, servers }: ClusterView): boolean =>
  spec.archive.remote !== undefined ||
  [state.backup, state.restore, state.change, state.majorUpgrade, state.rollback].some(
    (operation) => operation !== null,
  ) ||
  [
    ...spec.backup.schedules,
    ...servers.flatMap(({ lastReport }) => lastReport?.backups ?? []),
  ].some(({ method }) => isPhysicalBackup(method));
