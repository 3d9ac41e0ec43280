/** Lists the backups that a restore could use now. */
import { type BackupSummary } from '../model/types/backup';
import { type Report } from '../model/protocol';
import { type ClusterView } from '../model/situation';
import {
  ARCHIVE_CONTENTS_MEASUREMENT,
  isMeasurementFresh,
  checkBackupListStaleness,
} from '../model/evidence';

/** Returns the reports from servers that have recently read their archive volume. */
export const readableArchives = ({ servers }: ClusterView): readonly Report[] =>
  servers
    .flatMap(({ report }) => report ?? [])
    .filter((report) => isMeasurementFresh(report, ARCHIVE_CONTENTS_MEASUREMENT));

/** Returns the backups that are known to exist and are neither damaged nor unverified. */
export const listUsableBackups = (view: ClusterView): readonly BackupSummary[] =>
  readableArchives(view)
    .filter((report) => checkBackupListStaleness(report) === null)
    .flatMap(({ backups }) => backups)
    .filter(
      ({ verification, isUnverified }) => verification?.problem == null && isUnverified !== true,
    );
