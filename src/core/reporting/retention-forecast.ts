/** Predicts from the servers' reports which backups a change of retention will delete. */
import { selectBaseBackups } from '../backups/archive/backups';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../backups/archive/wal-files';
import { type BackupSummary } from '../model/types/backup';
import { listExpiredArchives } from '../migration/major-upgrade/assignment';
import { listEarlierBackups } from '../backups/earlier-systems/earlier-backups';
import { byTimelineThenLsn } from '../postgres/position';
import { isOffSiteLocationLeft } from '../backups/off-site/spec';
import { type OffSiteRetentionSpec } from '../model/types/off-site';
import { findOffSiteCatalogue } from '../backups/off-site/status';
import { type ClusterView } from '../model/situation';
import { type Spec } from '../model/spec/spec';
import { effectiveOffSiteRetention } from '../backups/retention/off-site';
import { decideBackupRetention, type PrunableArchive } from '../backups/retention/pruning';

/** Compares `before` with the declared spec of `view`, as if the delay of its policy had passed. */
export function forecastDeletions(before: Spec, view: ClusterView): readonly string[] {
  const after = view.situation.record.spec;
  const nowMs = Date.parse(view.situation.now);
  const describe = (
    place: string,
    backups: readonly BackupSummary[],
    rulesOf: (spec: Spec) => OffSiteRetentionSpec,
  ): string[] => {
    const [old = [], next = []] = [before, after].map((spec) =>
      decideBackupRetention(assumeHistory(backups), [], { rules: rulesOf(spec), nowMs }),
    );
    const deleted = next.filter(
      ({ verdict }, at) => verdict === 'delete' && old[at]?.verdict === 'keep',
    );
    const shortened = next.filter(
      ({ isWithoutWal }, at) =>
        isWithoutWal === true &&
        backups[at]?.wal !== null &&
        old[at]?.verdict === 'keep' &&
        old[at].isWithoutWal !== true,
    );
    return Object.entries({
      'these backups': deleted,
      'the WAL after these backups': shortened,
    }).flatMap(([what, list]) =>
      list.length === 0
        ? []
        : `${what} will be deleted from ${place}: ${list
            .map(({ id }) => id)
            .toSorted()
            .join(', ')}`,
    );
  };
  const local = new Map(
    view.servers
      .flatMap(({ lastReport }) => lastReport?.backups ?? [])
      .map((each) => [each.id, each]),
  );
  const stored = findOffSiteCatalogue(view)?.backups ?? [];
  // The local backups that are still waiting for their upload will count in the store too.
  const offSite =
    stored.length === 0
      ? []
      : [...new Map([...local, ...stored.map((each) => [each.id, each] as const)]).values()];
  return [
    ...describe('the archive volumes', [...local.values()], ({ backup }) => backup.retention),
    ...forecastEarlierArchives(before, view, 'expired'),
    ...(isOffSiteLocationLeft(before.archive.remote, after.archive.remote)
      ? []
      : [
          ...describe('the off-site store', offSite, effectiveOffSiteRetention),
          ...forecastEarlierArchives(before, view, 'expiredOffSite'),
        ]),
  ];
}

function forecastEarlierArchives(
  before: Spec,
  view: ClusterView,
  field: 'expired' | 'expiredOffSite',
): readonly string[] {
  const [old = [], next = []] = [before, view.situation.record.spec].map(
    (spec) => listExpiredArchives({ ...view, spec }, true)[field],
  );
  const backups = listEarlierBackups(view).filter(({ on, offSite }) =>
    field === 'expired' ? on.length > 0 : offSite === true,
  );
  const place = field === 'expired' ? 'the archive volumes' : 'the off-site store';
  return next.flatMap((system) => {
    const newest = backups.findLast(({ systemIdentifier }) => systemIdentifier === system);
    if (newest === undefined || old.includes(system)) return [];
    return `the whole archive of PostgreSQL ${newest.postgresVersion}, up to backup ${newest.id}, will be deleted from ${place}`;
  });
}

/** Reports have no timeline history. A backup counts as abandoned if a later timeline has an earlier one. */
function assumeHistory(backups: readonly BackupSummary[]): PrunableArchive {
  const physical = selectBaseBackups(backups);
  const timelines = [...new Set(physical.map(({ timeline }) => timeline))].toSorted(
    (a, b) => a - b,
  );
  const newest = timelines.pop() ?? 1;
  const history = timelines.map((timeline) => ({
    timeline,
    endLsn:
      physical
        .filter((each) => each.timeline > timeline)
        .map(({ stopLsn }) => ({ timeline: newest, lsn: stopLsn }))
        .toSorted(byTimelineThenLsn)[0]?.lsn ?? '0/0',
  }));
  return {
    backups,
    segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
    inventory: [],
    histories: newest === 1 ? {} : { [newest]: history },
  };
}
