/** The files that a major upgrade leaves on a data volume. */
import {
  UPGRADE_FILE_NAMES,
  type UpgradeJournal,
} from '../../core/migration/major-upgrade/journal';
import { type CarriedRelations } from '../../core/migration/major-upgrade/release-steps';
import { jsonFile } from './file';

export const UPGRADE_JOURNAL = jsonFile<UpgradeJournal>(UPGRADE_FILE_NAMES.journal);

/**
 * The file is in the data directory and never changes, so it is also correct on a standby, and after
 * a restore to any later time.
 */
export const CARRIED_RELATIONS = jsonFile<CarriedRelations>('pgswarm-upgrade.json');
