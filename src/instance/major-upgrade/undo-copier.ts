/** Makes, extends and discards the undo copy in the background, so that no action waits for it. */
import { errorMessage } from '../../core/base/errors';
import {
  type MajorUpgradeReport,
  type UpgradeFollowUp,
} from '../../core/model/protocol/major-upgrade';
import { truncate } from '../../core/base/truncate';
import { type ActionDependencies } from '../action-context';
import { checkpointBeforeShutdown } from '../postgres/checkpoint';
import { readVolumeMarkers } from '../volume/volume';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { createUndoCopy, extendUndoCopy, hasUndoCopyFor, removeUndoCopy } from './undo-copy';
import { type Lsn } from '../../core/postgres/lsn';

type Dependencies = ActionDependencies<
  'archive' | 'environment' | 'log' | 'machine' | 'postgres' | 'state'
>;

export class UndoCopier implements Worker {
  readonly name = 'upgrade-undo-copy';
  readonly intervalMs = 500;
  /** pg_basebackup has its own limit. Deleting a large copy reports no progress. */
  readonly stallAfterMs = 3_600_000;
  readonly #dependencies: Dependencies;
  #order: UpgradeFollowUp = {};
  #writtenLsn: Lsn | null = null;
  #withdrawal = new AbortController();
  #copy: MajorUpgradeReport['undoCopy'];

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  follow(order: UpgradeFollowUp): void {
    if (order.undoCopy?.id !== this.#order.undoCopy?.id) {
      this.#withdrawal.abort();
      this.#withdrawal = new AbortController();
      this.#copy = undefined;
    }
    this.#order = order;
  }

  report(): Pick<MajorUpgradeReport, 'undoCopy' | 'hasUndoCopy'> {
    const { hasUndoCopy } = this.#dependencies.state.values.markers;
    return {
      ...(hasUndoCopy === undefined ? {} : { hasUndoCopy }),
      ...(this.#copy === undefined ? {} : { undoCopy: this.#copy }),
    };
  }

  isEnabled(): boolean {
    const { state, postgres } = this.#dependencies;
    const { keptData, hasUndoCopy } = state.values.markers;
    if (keptData !== undefined) return false;
    if (this.#order.discardsUndoCopy === true) return hasUndoCopy === true;
    const isRunning = ['primary', 'standby'].includes(postgres.report.state);
    return isRunning && this.#order.undoCopy !== undefined && this.#copy?.problem == null;
  }

  async run(work: WorkerRunContext): Promise<void> {
    const { undoCopy: order, discardsUndoCopy } = this.#order;
    if (discardsUndoCopy === true) {
      await removeUndoCopy(this.#dependencies.environment.dataVolume);
      await this.#readMarkers();
    }
    if (order === undefined) return;
    const withdrawn = this.#withdrawal.signal;
    try {
      await this.#advance(order, { ...work, signal: AbortSignal.any([work.signal, withdrawn]) });
    } catch (error) {
      if (withdrawn.aborted) return;
      this.#copy = { id: order.id, progress: null, problem: truncate(errorMessage(error)) };
      throw error;
    }
  }

  async #advance(
    { id, isStopNear }: NonNullable<UpgradeFollowUp['undoCopy']>,
    { signal, progress }: WorkerRunContext,
  ): Promise<void> {
    const dependencies = this.#dependencies;
    if (!(await hasUndoCopyFor(dependencies.environment.dataVolume, id))) {
      const onProgress = (text: string): void => {
        this.#copy = { id, problem: null, progress: text.replace(/^[^,]*(, )?/, '') || 'starting' };
        progress();
      };
      await createUndoCopy(dependencies, id, { signal, onProgress }).finally(() =>
        this.#readMarkers(),
      );
    }
    await extendUndoCopy(dependencies, signal);
    signal.throwIfAborted();
    this.#copy = { id, problem: null, progress: null };
    if (isStopNear) await this.#writeBuffers(signal);
  }

  /** A standby writes its buffers while pg_upgrade runs, so that it stops at once afterwards. */
  async #writeBuffers(signal: AbortSignal): Promise<void> {
    const { report } = this.#dependencies.postgres;
    if (report.state !== 'standby' || report.replayedLsn === this.#writtenLsn) return;
    this.#writtenLsn = report.replayedLsn;
    await checkpointBeforeShutdown(this.#dependencies, signal);
  }

  async #readMarkers(): Promise<void> {
    const { state, environment } = this.#dependencies;
    state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
  }
}
