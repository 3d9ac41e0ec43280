/** Wires up imports, the cleanup after loads, and the work that follows a major upgrade. */
import { type LocalState } from '../local-state';
import { Importer } from '../import/importer';
import { UpgradeFollowUpRunner } from '../major-upgrade/follow-up';
import { LoadCleaner } from '../backup/load-cleaner';
import { type Dependencies } from './archives';
import { type MonitoredPostgres } from './postgres';
import { type EarlierArchiveExpiry } from '../retention/earlier-archive-expiry';

export interface Migration {
  readonly importer: Importer;
  /** Not yet started. */
  readonly loads: LoadCleaner;
  readonly startUpgradeFollowUp: (expiry: EarlierArchiveExpiry) => UpgradeFollowUpRunner;
}

export function wireMigration(
  dependencies: Dependencies,
  { postgres, diskSpace }: MonitoredPostgres,
  state: LocalState,
  onChange: () => void,
): Migration {
  const { environment, machine, supervisor, log } = dependencies;
  return {
    importer: new Importer({ environment, machine, postgres, supervisor, log, onChange }),
    loads: new LoadCleaner({ state, postgres, machine, log, space: () => diskSpace.report() }),
    startUpgradeFollowUp: (expiry) =>
      new UpgradeFollowUpRunner({ ...dependencies, postgres, state }, supervisor, expiry),
  };
}
