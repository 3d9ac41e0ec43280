/**
 * Conditions on each server's volumes and data. Unhealthy measurements are reported by the rules.
 */
import { isShared } from '../shared-storage/shared-storage';
import {
  ARCHIVE_CONTENTS,
  ARCHIVE_LAG,
  checkRunningServers,
  checkServers,
  COLLATIONS,
  DATA_SPACE,
  seconds,
  unlessMeasured,
} from './evidence';
import { failed, met, type Check } from './verdict';

/** A hanging archive volume produces no error, only a growing lag. */
const ARCHIVE_LAG_MAX_MS = 60_000;

export const walArchived: Check = (view) =>
  checkRunningServers(view, (report) => {
    const behindMs = report.archive?.behindMs;
    return behindMs !== undefined && behindMs > ARCHIVE_LAG_MAX_MS
      ? failed('ArchiveBehind', `the archive of ${report.server} is ${seconds(behindMs)} behind`)
      : unlessMeasured(report, ARCHIVE_LAG, behindMs);
  }) ?? met('every running server archives its WAL');

export const dataVolume: Check = (view) =>
  checkServers(isShared(view) && view.primary !== null ? [view.primary] : view.servers, (report) =>
    unlessMeasured(report, DATA_SPACE, report.dataVolume),
  ) ?? met('every data volume has free disk space');

export const archiveVolume: Check = (view) =>
  checkRunningServers(view, (report) =>
    unlessMeasured(report, ARCHIVE_CONTENTS, report.archive?.room),
  ) ?? met('every archive volume in use has free disk space');

/** A warm standby accepts no connections, so it can neither be checked nor return wrong results. */
export const collations: Check = (view) =>
  checkRunningServers(view, (report, { asStandby }) =>
    asStandby?.isWarm === true ? null : unlessMeasured(report, COLLATIONS, report.contents),
  ) ?? met('collation versions match the libraries in the image');
