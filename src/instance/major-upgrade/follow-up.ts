/** Reports the server's major versions, and runs the background work that follows an upgrade. */
import { selectReportedEarlierBackups } from '../../core/backups/backup';
import {
  type MajorUpgradeReport,
  type UpgradeFollowUp,
  type EarlierBackup,
} from '../../core/model/protocol/major-upgrade';
import { countUnreportedBackups } from '../../core/backups/earlier-systems/expiry';
import { type Report } from '../../core/model/protocol';
import { type ActionDependencies } from '../action-context';
import { type AssignmentUpdate, type InstanceComponent } from '../instance-component';
import { getAssignedSettings } from '../postgres/configuration';
import { readVolumeMarkers, dataDirectory } from '../volume/volume';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { refreshStatistics, updateExtensions } from './databases';
import { releaseKeptData } from './volume';
import { UndoCopier } from './undo-copier';
import { rebuildOutdatedIndexes } from '../../adapters/postgres/outdated-objects';
import { listEarlierBackups, storeSystemChanges } from './earlier-archives';
import { EarlierArchiveCopier, type EarlierArchiveCopierOptions } from './earlier-archive-copier';
import { KeptDataMonitor } from './kept-data-monitor';
import { checkpointOnce } from '../postgres/checkpoint';
import { type EarlierArchiveExpiry } from '../retention/earlier-archive-expiry';
import { CARRIED_RELATIONS } from '../../adapters/stored/major-upgrade';

type Dependencies = ActionDependencies<
  'archive' | 'environment' | 'log' | 'machine' | 'postgres' | 'programs' | 'state'
> &
  EarlierArchiveCopierOptions;

const POLL_MS = 1000;
const HISTORY_INTERVAL_MS = 60_000;
const REBUILD_RETRY_MS = 10 * 60_000;
/** The limit for one run. Analyzing or deleting a large database reports no progress. */
const RUN_MAX_MS = 24 * 3_600_000;

export class UpgradeFollowUpRunner implements InstanceComponent {
  readonly #dependencies: Dependencies;
  readonly #undoCopier: UndoCopier;
  readonly #keptData: KeptDataMonitor;
  readonly #archiveCopier: EarlierArchiveCopier;
  #copiedAtMs = -Infinity;
  #order: UpgradeFollowUp = {};
  #history: {
    readonly key: string;
    readonly atMs: number;
    readonly backups: readonly EarlierBackup[];
  } | null = null;
  #finished: MajorUpgradeReport['finished'];
  readonly #expiry: Pick<EarlierArchiveExpiry, 'deletedCount'>;

  constructor(
    dependencies: Dependencies,
    supervisor: Pick<WorkerSupervisor, 'start'>,
    expiry: Pick<EarlierArchiveExpiry, 'deletedCount'>,
  ) {
    this.#expiry = expiry;
    this.#dependencies = dependencies;
    this.#undoCopier = new UndoCopier(dependencies);
    this.#keptData = new KeptDataMonitor(dependencies);
    this.#archiveCopier = new EarlierArchiveCopier(dependencies, () => {
      this.#copiedAtMs = performance.now();
    });
    for (const each of [this.#undoCopier, this.#keptData, this.#archiveCopier]) {
      supervisor.start(each);
    }
    const start = (worker: Omit<Worker, 'intervalMs'>): void =>
      void supervisor.start({ intervalMs: POLL_MS, stallAfterMs: RUN_MAX_MS, ...worker });
    start({
      name: 'upgrade-statistics',
      isEnabled: () => this.#unfinishedSystem !== null,
      run: async (work) => await this.#finish(work),
    });
    start({
      name: 'upgrade-indexes',
      maxBackoffMs: REBUILD_RETRY_MS,
      isEnabled: () => this.#isRebuildDue,
      run: async (work) => {
        const carried = await CARRIED_RELATIONS.read(
          dataDirectory(dependencies.environment.dataVolume),
        );
        if (carried !== null) await rebuildOutdatedIndexes(dependencies.machine, carried, work);
      },
    });
    start({
      name: 'upgrade-history',
      isEnabled: () => this.#order.changes !== undefined && dependencies.archive.database !== null,
      isDue: () =>
        this.#history?.key !== this.#historyKey ||
        this.#copiedAtMs > this.#history.atMs ||
        performance.now() - this.#history.atMs > HISTORY_INTERVAL_MS,
      run: async () => await this.#updateHistory(),
    });
    start({
      name: 'upgrade-cleanup',
      isEnabled: () => this.#isReleaseDue,
      run: async () => await this.#cleanUp(),
    });
  }

  follow({ assignment }: AssignmentUpdate): void {
    this.#order = assignment.upgradeFollowUp ?? {};
    this.#undoCopier.follow(this.#order);
    this.#archiveCopier.follow(this.#order.retained ?? [], assignment.others);
  }

  report(): Pick<Report, 'majorUpgrade'> {
    const { programs, state, backups } = this.#dependencies;
    const change = this.#order.changes?.at(-1);
    const unreportedBackups =
      change === undefined ? 0 : countUnreportedBackups(backups.listed, change.atMs);
    const { upgradeAttempt } = state.values;
    return {
      majorUpgrade: {
        version: programs.version,
        installed: programs.versions,
        canLink: true,
        ...this.#undoCopier.report(),
        ...this.#keptData.report(),
        ...this.#archiveCopier.report(),
        ...(unreportedBackups === 0 ? {} : { unreportedBackups }),
        ...(this.#history?.key === this.#historyKey
          ? { earlierBackups: this.#history.backups }
          : {}),
        ...(upgradeAttempt === null ? {} : { attempt: upgradeAttempt }),
        ...(this.#finished === undefined ? {} : { finished: this.#finished }),
      },
    };
  }

  get #unfinishedSystem(): string | null {
    const { report } = this.#dependencies.postgres;
    const { finish } = this.#order;
    const isDue = report.state === 'primary' && report.systemIdentifier === finish;
    return isDue && this.#finished?.systemIdentifier !== finish ? finish : null;
  }

  get #isRebuildDue(): boolean {
    const { postgres, state } = this.#dependencies;
    const { assignment, contents } = state.values;
    const isPrimary = postgres.report.state === 'primary' && assignment?.task.kind === 'primary';
    const isAnalyzed = this.#order.defersRebuild !== true && this.#unfinishedSystem === null;
    return isPrimary && isAnalyzed && (contents?.outdated?.indexes.count ?? 0) > 0;
  }

  get #isReleaseDue(): boolean {
    const { keptData } = this.#dependencies.state.values.markers;
    return keptData !== undefined && keptData.systemIdentifier === this.#order.release;
  }

  async #finish({ signal }: WorkerRunContext): Promise<void> {
    const { environment, machine, state } = this.#dependencies;
    const systemIdentifier = this.#unfinishedSystem;
    if (systemIdentifier === null) return;
    // pg_upgrade disables full_page_writes, so a linked standby cannot be backed up until it has
    // replayed a later checkpoint.
    await checkpointOnce(this.#dependencies, signal);
    const warnings = await updateExtensions(machine, getAssignedSettings(state), signal);
    const { binDirectory } = environment;
    const failures = await refreshStatistics(machine, { binDirectory, signal });
    this.#finished = { systemIdentifier, warnings: [...warnings, ...failures] };
  }

  /** Changes whenever the list of earlier backups is outdated. */
  get #historyKey(): string {
    const { database } = this.#dependencies.archive;
    return [
      database?.systemIdentifier,
      this.#order.changes?.at(-1)?.atMs,
      this.#expiry.deletedCount,
    ].join();
  }

  async #updateHistory(): Promise<void> {
    const { archive, environment } = this.#dependencies;
    const key = this.#historyKey;
    const atMs = performance.now();
    // This throws if the archive volume is unusable.
    const stored = await archive.stored();
    if (stored === null) return;
    await storeSystemChanges(
      environment.archiveVolume,
      stored.systemIdentifier,
      this.#order.changes ?? [],
    );
    const backups = await listEarlierBackups(environment.archiveVolume, stored.systemIdentifier);
    this.#history = {
      key,
      backups: selectReportedEarlierBackups(backups),
      atMs,
    };
  }

  async #cleanUp(): Promise<void> {
    const { environment, state } = this.#dependencies;
    if (!this.#isReleaseDue) return;
    await releaseKeptData(environment.dataVolume);
    state.set({ markers: await readVolumeMarkers(environment.dataVolume) });
  }
}
