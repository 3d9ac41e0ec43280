/** Notices that the old data is incomplete, for example because a user needed its disk space. */
import { type MajorUpgradeReport } from '../../core/model/protocol/major-upgrade';
import { type ActionDependencies } from '../action-context';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { findUndoWalDamage } from './undo-copy';
import { canRevertToKeptData } from './volume';

const MIN_INTERVAL_MS = 1000;
/** The pause after a check, as a multiple of its duration. */
const PAUSE_FACTOR = 50;

export class KeptDataMonitor implements Worker {
  readonly name = 'upgrade-kept-data';
  intervalMs = MIN_INTERVAL_MS;
  /** pg_waldump reports no progress. */
  readonly stallAfterMs = 3_600_000;
  readonly #dependencies: ActionDependencies<'environment' | 'programs' | 'state'>;
  #isIncomplete = false;

  constructor(dependencies: ActionDependencies<'environment' | 'programs' | 'state'>) {
    this.#dependencies = dependencies;
  }

  report(): Pick<MajorUpgradeReport, 'kept'> {
    const { keptData: kept } = this.#dependencies.state.values.markers;
    this.#isIncomplete &&= kept !== undefined;
    return kept === undefined
      ? {}
      : { kept: { ...kept, canRevert: kept.canRevert && !this.#isIncomplete } };
  }

  isEnabled(): boolean {
    const { markers, busy } = this.#dependencies.state.values;
    return markers.keptData?.canRevert === true && busy === null;
  }

  async run({ signal }: WorkerRunContext): Promise<void> {
    const startedMs = performance.now();
    const canRevert =
      (await canRevertToKeptData(this.#dependencies.environment.dataVolume)) &&
      (await findUndoWalDamage(this.#dependencies, signal)) === null;
    if (this.isEnabled()) this.#isIncomplete = !canRevert;
    this.intervalMs = Math.max(MIN_INTERVAL_MS, PAUSE_FACTOR * (performance.now() - startedMs));
  }
}
