/**
 * Condition checks for each server's volumes and data. These mainly verify that measurements are
 * recent; the rules report problems such as low disk space.
 */
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import {
  ARCHIVE_CONTENTS_MEASUREMENT,
  ARCHIVE_LAG_MEASUREMENT,
  checkRunningServers,
  checkServers,
  COLLATION_VERSION_MEASUREMENT,
  DATA_VOLUME_SPACE_MEASUREMENT,
  formatRoundedDuration,
  requireFreshMeasurement,
} from '../../model/evidence';
import {
  createFailedResult,
  createPassedResult,
  type ConditionCheck,
} from '../../model/condition-result';

/**
 * Archive lag above this limit is treated as a failure. This detects a hung archive volume, which
 * produces no error.
 */
const MAX_ARCHIVE_LAG_MS = 60_000;

export const checkWalArchived: ConditionCheck = (view) =>
  checkRunningServers(view, (report) => {
    const behindMs = report.archive?.behindMs;
    return behindMs !== undefined && behindMs > MAX_ARCHIVE_LAG_MS
      ? createFailedResult(
          'ArchiveBehind',
          `WAL archiving on ${report.server} is ${formatRoundedDuration(behindMs)} behind`,
        )
      : requireFreshMeasurement(report, ARCHIVE_LAG_MEASUREMENT, behindMs);
  }) ?? createPassedResult('WAL archiving is working on all running servers');

export const checkDataVolume: ConditionCheck = (view) =>
  checkServers(
    usesSharedStorage(view) && view.primary !== null ? [view.primary] : view.servers,
    (report) => requireFreshMeasurement(report, DATA_VOLUME_SPACE_MEASUREMENT, report.dataVolume),
  ) ?? createPassedResult('all data volumes have enough free space');

export const checkArchiveVolume: ConditionCheck = (view) =>
  checkRunningServers(view, (report) =>
    requireFreshMeasurement(report, ARCHIVE_CONTENTS_MEASUREMENT, report.archive?.room),
  ) ?? createPassedResult('all archive volumes in use have enough free space');

/**
 * Checks for collation mismatches. Warm standbys are skipped, because they accept no connections
 * and so run no queries.
 */
export const checkCollations: ConditionCheck = (view) =>
  checkRunningServers(view, (report, { asStandby }) =>
    asStandby?.isWarm === true
      ? null
      : requireFreshMeasurement(report, COLLATION_VERSION_MEASUREMENT, report.contents),
  ) ?? createPassedResult('collation versions match the libraries in the image');
