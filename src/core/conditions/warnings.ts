/** Risks that deserve attention even if every condition is True. */
import { type ClusterView } from '../situation';
import { checkBackupListStaleness, checkRunningServers } from './evidence';
import { usableBackups } from './recovery';

export interface ClusterWarning {
  readonly reason: string;
  readonly message: string;
}

export function collectWarnings(view: ClusterView): readonly ClusterWarning[] {
  const { state, situation, spec } = view;
  if (state.systemIdentifier === null || situation.record.deletion !== null) return [];
  if (usableBackups(view).length > 0) return [];
  const doubt = checkRunningServers(view, checkBackupListStaleness);
  if (doubt !== null) {
    return [
      {
        reason: 'BackupsUnknown',
        message: `Could not determine whether a backup exists: ${doubt.message}.`,
      },
    ];
  }
  const isDamaged = view.servers.some(({ report }) => report !== null && report.backups.length > 0);
  const where = spec.archive.remote === undefined ? '' : ' on the servers';
  const message = `No ${isDamaged ? 'usable ' : ''}backup exists${where}. To take one, run: pgswarm backup ${spec.cluster}`;
  return [{ reason: 'NoBackup', message }];
}
