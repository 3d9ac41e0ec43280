/** The components available to actions. Each action declares those it needs with `Using`. */
import { type Log } from '../adapters/log';
import { type Machine } from '../core/postgres/settings';
import { type Archive } from './archive/archive';
import { type Backups } from './backup/backups';
import { type ClusterKeys } from './cluster-keys';
import { type InstanceEnvironment } from './environment';
import { type LocalPostgres } from './postgres/local-postgres';
import { type LocalState } from './local-state';
import { type Restoring } from './restore/restoring';
import { type DiskSpaceKeeper } from './volume/disk-space-keeper';
import { type StrayWatch } from './postgres/stray-watch';
import { type Summaries } from './postgres/summaries';

export interface Performer {
  readonly environment: InstanceEnvironment;
  readonly secrets: ClusterKeys;
  readonly machine: Machine;
  readonly postgres: LocalPostgres;
  readonly room: DiskSpaceKeeper;
  readonly archive: Archive;
  readonly backups: Backups;
  readonly restoring: Restoring;
  readonly summaries: Summaries;
  readonly strays: Pick<StrayWatch, 'begin'>;
  readonly state: LocalState;
  readonly log: Log;
}

export type Using<Part extends keyof Performer> = Pick<Performer, Part>;
