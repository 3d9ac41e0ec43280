/** The backups of the systems that upgrades and undos have replaced, as they appear in the status. */
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { findOffSiteStore } from '../off-site/status';
import { effectiveOffSiteRetention, withTiersAsWindow } from '../retention/off-site';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type EarlierBackup } from '../../model/protocol/major-upgrade';
import { formatCount } from '../../base/plural';
import { type RetiredSystem } from '../../model/types/major-upgrade';
import { isOfferedToPeers, listUnsharedEarlierBackups } from '../../model/unshared-backups';

export interface EarlierBackupStatus extends EarlierBackup {
  readonly on: readonly string[];
  readonly offSite?: true;
  /** Describes when the backup will be deleted. */
  readonly expires: string;
}

export function listEarlierBackups(view: ClusterView): readonly EarlierBackupStatus[] {
  const found = new Map<string, EarlierBackupStatus>();
  for (const { name, report } of view.servers) {
    for (const backup of report?.majorUpgrade?.earlierBackups ?? []) {
      if (backup.systemIdentifier === view.state.systemIdentifier) continue;
      const on = [...(found.get(backup.id)?.on ?? []), name];
      found.set(backup.id, {
        ...backup,
        on,
        expires: describeExpiry(backup, view, view.spec.backup.retention),
      });
    }
  }
  for (const backup of findOffSiteStore(view)?.earlier?.backups ?? []) {
    const expires = describeExpiry(backup, view, effectiveOffSiteRetention(view.spec));
    const on = found.get(backup.id)?.on ?? [];
    found.set(backup.id, { ...backup, on, offSite: true, expires });
  }
  return [...found.values()].toSorted((a, b) => a.id.localeCompare(b.id));
}

/** Describes an earlier backup that the cluster would lose with this server's archive, if there is one. */
export function describeStrandedBackup(server: ServerView, view: ClusterView): string | null {
  const backup = listUnsharedEarlierBackups(server, view).at(-1);
  if (backup === undefined) return null;
  const subject = `its archive of PostgreSQL ${backup.postgresVersion}, with backup ${backup.id},`;
  if (isOfferedToPeers(server, backup)) return `${subject} has not been copied yet`;
  return backup.systemIdentifier === view.state.majorUpgrade?.original?.systemIdentifier
    ? `${subject} will be copied only after the major upgrade has been accepted`
    : `${subject} is on no other server (expires: ${describeExpiry(backup, view, view.spec.backup.retention)})`;
}

/** The record can lack a dump, because it is made when the primary already reports the new system. */
export const hasEarlierDump = (view: ClusterView, system: string): boolean =>
  view.servers
    .flatMap(({ lastReport }) => lastReport?.majorUpgrade?.earlierBackups ?? [])
    .concat(findOffSiteStore(view)?.earlier?.backups ?? [])
    .some(({ systemIdentifier, method }) => systemIdentifier === system && method === 'dump');

/** See `hasRetiredArchiveExpired`. */
function describeExpiry(
  { systemIdentifier }: EarlierBackup,
  view: ClusterView,
  rules: OffSiteRetentionSpec,
): string {
  const { state } = view;
  const { keep, maxAgeMs } = withTiersAsWindow(rules);
  const retired = state.retiredSystems?.find((each) => each.systemIdentifier === systemIdentifier);
  if (keep === null && maxAgeMs === null) return 'never';
  if (state.majorUpgrade?.original !== undefined) return 'not before --accept';
  if (retired === undefined) return 'never';
  const date =
    maxAgeMs === null
      ? []
      : [new Date(Date.parse(retired.at) + maxAgeMs).toISOString().slice(0, 10)];
  const count = keep === null ? [] : [formatCount(keep, 'new backup')];
  const dumps = listDumpCondition(view, retired, keep);
  return `after ${[...date, ...count, ...dumps].join(' and ')}`;
}

const listDumpCondition = (
  view: ClusterView,
  { hasDumps, systemIdentifier }: RetiredSystem,
  keep: number | null,
): readonly string[] =>
  hasDumps || hasEarlierDump(view, systemIdentifier) ? [formatCount(keep ?? 1, 'new dump')] : [];
