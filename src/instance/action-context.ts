/** The components available to actions and workers. Each declares those it needs with `ActionDependencies`. */
import { type Log } from '../adapters/log';
import { type ServerEnvironment } from '../core/databases/settings';
import { type Archive } from './archive/archive';
import { type BackupManager } from './backup/backups';
import { type ClusterKeys } from './cluster-keys';
import { type EndpointCoordinator } from './endpoint-coordinator';
import { type InstanceEnvironment } from './environment';
import { type LocalPostgres } from './postgres/local-postgres';
import { type LocalState } from './local-state';
import { type RestoreMonitor } from './restore/restore-monitor';
import { type DiskSpaceMonitor } from './volume/disk-space-monitor';
import { type WalConsistencyMonitor } from './postgres/wal-consistency-monitor';
import { type WalSummarizerController } from './postgres/wal-summarizer';
import { type Importer } from './import/importer';
import { type InstalledPrograms } from './major-upgrade/installed-programs';
import { type PeerClient } from '../adapters/control/peer-client';

export interface ActionContext {
  readonly environment: InstanceEnvironment;
  /** The data directory. */
  readonly directory: string;
  readonly secrets: ClusterKeys;
  readonly machine: ServerEnvironment;
  readonly programs: InstalledPrograms;
  readonly postgres: LocalPostgres;
  readonly diskSpace: DiskSpaceMonitor;
  readonly archive: Archive;
  readonly backups: BackupManager;
  readonly restoreMonitor: RestoreMonitor;
  readonly summaries: WalSummarizerController;
  readonly walConsistency: Pick<WalConsistencyMonitor, 'begin'>;
  readonly endpoints: Pick<EndpointCoordinator, 'waitForNarrowedAccess'>;
  readonly importer: Pick<Importer, 'copy'>;
  readonly peers: Pick<PeerClient, 'openUpgradeBundle'>;
  readonly state: LocalState;
  readonly log: Log;
}

export type ActionDependencies<Part extends keyof ActionContext> = Pick<ActionContext, Part>;
