/**
 * Executes the operator's instructions to load a dump on the primary. Each instruction is executed
 * only once, even if it fails.
 */
import { type Log } from '../../adapters/log';
import { describeCorruptBackup } from '../../core/backups/damage';
import { type DumpLoadInstruction, type DumpLoadProgress } from '../../core/model/types/backup';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { truncateNames } from '../../core/migration/major-upgrade/recomputation';
import { type ServerEnvironment } from '../../core/databases/settings';
import { type BackupCatalogue } from './catalogue';
import { dropInterruptedLoads, loadDump } from './load-dump';
import { type OffSiteRecall } from '../off-site/recall';
import { TaskRunner, type TaskRun, type TaskStatus } from '../task-runner';

export interface DumpLoaderOptions {
  readonly machine: ServerEnvironment;
  readonly binDirectory: string;
  /** Returns the catalogue that has this backup. */
  readonly cluster: string;
  readonly catalogue: (id: string) => Promise<BackupCatalogue>;
  readonly ensureIntact: (id: string, signal: AbortSignal) => Promise<boolean>;
  readonly recall?: Pick<OffSiteRecall, 'withDump'>;
  readonly log: Log;
}

export class DumpLoader {
  readonly #options: DumpLoaderOptions;
  readonly #runner: TaskRunner<DumpLoadInstruction, TaskStatus<DumpLoadProgress>>;
  /** The clean-up since this server last became the primary. A load waits for it. */
  #cleanUp: Promise<void> | null = null;

  constructor(options: DumpLoaderOptions) {
    this.#options = options;
    this.#runner = new TaskRunner('Load of a dump', options.log);
  }

  get work(): DumpLoadProgress | null {
    return this.#runner.progress;
  }

  /** A new primary drops what a load left behind when its server failed or was demoted. */
  followRole(isPrimary: boolean): void {
    if (this.#runner.running !== null) return;
    const { machine, binDirectory, log } = this.#options;
    this.#cleanUp = isPrimary
      ? (this.#cleanUp ??
        dropInterruptedLoads(machine, binDirectory).catch((error: unknown) => {
          log.warn('Could not drop the temporary databases of interrupted loads', {
            error: errorMessage(error),
          });
        }))
      : null;
  }

  /** A load continues without its order, which the operator withholds if a report is overdue. */
  applyOrder(order: DumpLoadInstruction | null): void {
    if (order === null) return;
    const { backup, database } = order;
    this.#runner.start(order, { backup, database }, (run) => this.#execute(order, run));
    if (order.isCancelled === true) {
      this.#runner.abort(new Error('the load was cancelled, and no database was changed'));
    }
  }

  close(): void {
    this.#runner.close();
  }

  /**
   * Verifies the dump's checksums, because pg_restore would silently load corrupted rows from an
   * uncompressed dump.
   */
  async #requireIntact(id: string, signal: AbortSignal): Promise<void> {
    const { catalogue, ensureIntact } = this.#options;
    if (await ensureIntact(id, signal)) return;
    const damage = describeCorruptBackup([await (await catalogue(id)).get(id)]);
    if (damage === null) return;
    const message = `could not load the dump: ${damage}. Start a server that has an intact copy and retry, or load a different dump`;
    throw new OperatingError('refused', 'BackupDamaged', message);
  }

  async #execute(
    order: DumpLoadInstruction,
    { signal, onProgress }: TaskRun,
  ): Promise<TaskStatus<DumpLoadProgress>> {
    const { cluster, machine, binDirectory, recall, log } = this.#options;
    const { backup, database } = order;
    let outdated: Pick<DumpLoadProgress, 'outdatedColumns'> = {};
    const onOutdatedColumns = (columns: readonly string[]): void => {
      if (columns.length === 0) return;
      log.info('Found stored values from before the major upgrade', { columns });
      outdated = { outdatedColumns: truncateNames(columns) };
    };
    const work = { signal, onProgress };
    const server = { cluster, machine, binDirectory };
    const onNote = (text: string): void => void log.info(text, { backup, database });
    const load = (catalogue: BackupCatalogue): Promise<void> =>
      loadDump(order, { ...work, ...server, catalogue, onNote, onOutdatedColumns });
    try {
      await this.#cleanUp;
      const local = await this.#options.catalogue(backup);
      const isMissing = (await local.find(backup)) === null;
      if (!isMissing || (await recall?.withDump(backup, work, load)) !== true) {
        onProgress('verifying checksums');
        await this.#requireIntact(backup, signal);
        await load(local);
      }
      return { state: 'done', words: 'loaded', ...outdated };
    } catch (error) {
      return { state: 'failed', words: errorMessage(error) };
    }
  }
}
