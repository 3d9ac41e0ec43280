/** The backups of the systems that upgrades and undos have replaced, as they appear in the status. */
import { type OffSiteRetentionSpec } from '../../model/types/off-site';
import { findOffSiteStore } from '../off-site/status';
import { effectiveOffSiteRetention, withTiersAsWindow } from '../retention/off-site';
import { type ClusterView } from '../../model/situation';
import { type EarlierBackup } from '../../model/protocol/major-upgrade';
import { formatCount } from '../../base/plural';
import { type RetiredSystem } from '../../model/types/major-upgrade';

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
      found.set(backup.id, { ...backup, on, expires: describeEarlierExpiry(backup, view) });
    }
  }
  for (const backup of findOffSiteStore(view)?.earlier?.backups ?? []) {
    const expires = describeEarlierExpiry(backup, view, effectiveOffSiteRetention(view.spec));
    const on = found.get(backup.id)?.on ?? [];
    found.set(backup.id, { ...backup, on, offSite: true, expires });
  }
  return [...found.values()].toSorted((a, b) => a.id.localeCompare(b.id));
}

/** The record can lack a dump, because it is made when the primary already reports the new system. */
export const hasEarlierDump = (view: ClusterView, system: string): boolean =>
  view.servers
    .flatMap(({ lastReport }) => lastReport?.majorUpgrade?.earlierBackups ?? [])
    .concat(findOffSiteStore(view)?.earlier?.backups ?? [])
    .some(({ systemIdentifier, method }) => systemIdentifier === system && method === 'dump');

/** See `hasRetiredArchiveExpired`. */
export function describeEarlierExpiry(
  { systemIdentifier }: EarlierBackup,
  view: ClusterView,
  rules: OffSiteRetentionSpec = view.spec.backup.retention,
): string {
  const { state } = view;
  const { keep, maxAgeMs } = withTiersAsWindow(rules);
  const retired = state.retiredSystems.find((each) => each.systemIdentifier === systemIdentifier);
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
