/**
 * Schedules the workers that maintain the off-site copy. Only one server in a cluster uploads at a
 * time. Neither commits nor local archiving wait for uploads.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathExists } from '../../adapters/files/missing';
import { type OffSiteRepository } from '../../adapters/stores/off-site-repository';
import { getReportedWalEndPosition } from '../../core/backups/archive/archive-lag';
import { OFF_SITE_VOLUME_MARKER } from '../../core/base/names';
import { type PostgresReport, type OffSiteReport, type Report } from '../../core/model/protocol';
import { type UploadContext } from '../../core/model/protocol/off-site-report';
import { type RemoteArchiveSpec } from '../../core/model/types/off-site';
import { type RetentionContext } from '../retention/retention';
import { type SupervisedWorker } from '../workers/supervised-worker';
import { type WorkerSupervisor } from '../workers/supervisor';
import { type Worker, type WorkerRunContext } from '../workers/worker';
import { OffSiteLocation } from './location';
import { UploadRateLimiter } from './rate-limiter';
import { OffSiteSession, type OffSiteClusterContext, type OffSiteSessionOptions } from './session';
import { UpgradeHistoryUploader } from './upgrade-history';

export interface OffSiteUploaderOptions extends OffSiteSessionOptions {
  readonly cluster: string;
  /** Where `archive.remote.volume` is mounted. */
  readonly volume: string;
  readonly supervisor: Pick<WorkerSupervisor, 'start'>;
  readonly connect: (spec: RemoteArchiveSpec) => Promise<OffSiteRepository>;
  /** The minimum interval between uploads of the open segment. */
  readonly openSegmentIntervalMs?: number;
}

export interface UploadAssignment {
  /** The off-site destination, or null if this server is not the uploader. */
  readonly spec: RemoteArchiveSpec | null;
  /**
   * Cluster details from the operator, such as the primary's WAL position. Undefined if this
   * server is not the uploader.
   */
  readonly context: UploadContext | undefined;
  readonly retentionContext: RetentionContext;
  readonly postgres: PostgresReport;
}

const POLL_MS = 1000;
/**
 * The minimum interval between uploads of the open WAL segment. It limits costs on stores that
 * charge per request.
 */
const OPEN_EVERY_MS = 5000;
/**
 * How long a worker may go without progress before it is considered stalled. This is longer than
 * any single request to the store can take.
 */
const STALL_AFTER_MS = 5 * 60_000;

const NOTHING_KNOWN: Omit<OffSiteReport, 'problem'> = { waiting: null, behindMs: null, backups: 0 };

export class OffSiteUploader {
  readonly #options: OffSiteUploaderOptions;
  readonly #workers: SupervisedWorker[] = [];
  #order: { spec: RemoteArchiveSpec; facts: OffSiteClusterContext } | null = null;
  #target = '';
  #session: OffSiteSession | null = null;
  #history: UpgradeHistoryUploader | null = null;
  #openDueAtMs = 0;
  #isUnmarked = false;
  readonly #limiter = new UploadRateLimiter(() => this.#order?.spec.bytesPerSecondMax);

  constructor(options: OffSiteUploaderOptions) {
    this.#options = options;
    this.#start('listing', {
      isEnabled: () => this.#order !== null && options.archive.database !== null,
      isDue: () => this.#session?.isListingDue ?? true,
      run: async (work) => await this.#list(work),
    });
    // Other servers leave the volume alone, because a file server can hang. A server that has missed
    // the marker keeps reporting that, so that the uploads do not return to it.
    this.#start('marker', {
      isEnabled: () => this.#order?.spec.volume !== undefined || this.#isUnmarked,
      run: async () => await this.#checkMarker(),
    });
    this.#start('ownership', {
      isEnabled: () => this.#session?.location.listing != null,
      run: async (work) => await this.#claim(work),
    });
    this.#start('wal', {
      intervalMs: POLL_MS / 2,
      maxBackoffMs: 2 * POLL_MS,
      run: async (work) => await this.#session?.wal.run(work),
    });
    this.#start('open-segment', {
      intervalMs: POLL_MS / 2,
      maxBackoffMs: OPEN_EVERY_MS,
      isDue: () => performance.now() >= this.#openDueAtMs,
      run: async (work) => {
        const dueAtMs = performance.now() + (options.openSegmentIntervalMs ?? OPEN_EVERY_MS);
        if ((await this.#session?.uploadOpenSegment(work)) === true) this.#openDueAtMs = dueAtMs;
      },
    });
    this.#start('upgrade-history', { run: async (work) => await this.#history?.run(work) });
    this.#start('dump-scrub', {
      maxBackoffMs: 60 * POLL_MS,
      isDue: () => this.#session?.scrubber.isDue === true,
      run: async (work) => await this.#session?.scrubber.run(work),
    });
    for (const name of ['backups', 'reencryption', 'cleanup', 'retention'] as const) {
      this.#start(name, {
        intervalMs: name === 'cleanup' ? 10 * POLL_MS : 2 * POLL_MS,
        maxBackoffMs: 10 * POLL_MS,
        run: async (work) => await this.#session?.transfers[name].run(work),
      });
    }
  }

  /** Applies the upload assignment from each heartbeat response. */
  follow({ spec, context, retentionContext, postgres }: UploadAssignment): void {
    const { clusterUid = null, primary = null, drill, succession } = context ?? {};
    const end = primary ?? getReportedWalEndPosition(postgres);
    const facts = {
      clusterUid,
      primary,
      drill,
      succession,
      end,
      retentionContext,
      receivedAtMs: performance.now(),
    };
    this.#order = spec === null ? null : { spec, facts };
    // A new rate limit applies to the running session.
    const destination = spec === null ? null : { ...spec, bytesPerSecondMax: undefined };
    const target = JSON.stringify([destination, this.#options.archive.database?.systemIdentifier]);
    if (target === this.#target) {
      this.#session?.follow(facts);
      return;
    }
    this.#target = target;
    this.#restart();
  }

  close(): void {
    this.#session?.close();
    for (const worker of this.#workers) worker.stop();
  }

  report(): Pick<Report, 'remote' | 'isOffSiteVolumeLocal'> {
    const volume = this.#isUnmarked ? ({ isOffSiteVolumeLocal: true } as const) : {};
    if (this.#order === null) return volume;
    const [problem = null] = this.#workers
      .flatMap((worker) => worker.report()?.failure ?? [])
      .toSorted((a, b) => b.forMs - a.forMs);
    const { store, ...contents } = this.#session?.report() ?? NOTHING_KNOWN;
    const listed = store === undefined ? {} : { store: { ...store, ...this.#history?.report() } };
    return { ...volume, remote: { ...contents, ...listed, problem } };
  }

  #restart(): void {
    this.#session?.close();
    this.#session = null;
    for (const worker of this.#workers) worker.restart();
  }

  /** A change can mean that different storage is mounted, which the last listing does not describe. */
  async #checkMarker(): Promise<void> {
    const isUnmarked = !(await pathExists(join(this.#options.volume, OFF_SITE_VOLUME_MARKER)));
    if (isUnmarked === this.#isUnmarked) return;
    this.#isUnmarked = isUnmarked;
    this.#restart();
  }

  #start(name: string, worker: Pick<Worker, 'run'> & Partial<Worker>): void {
    this.#workers.push(
      this.#options.supervisor.start({
        name: `off-site-${name}`,
        intervalMs: POLL_MS,
        stallAfterMs: STALL_AFTER_MS,
        isEnabled: () => this.#session?.isOwner === true,
        ...worker,
      }),
    );
  }

  async #list(work: WorkerRunContext): Promise<void> {
    const session = this.#session ?? (await this.#connect(work));
    if (session === null) return;
    await session.location.list(work, this.#order?.facts.drill);
    if (!session.isOwner) this.#wakeAll();
  }

  async #claim(work: WorkerRunContext): Promise<void> {
    const session = this.#session;
    if (session === null) return;
    const wasOwner = session.isOwner;
    await session.claim(work);
    if (session.isOwner !== wasOwner) this.#wakeAll();
  }

  #wakeAll(): void {
    for (const worker of this.#workers) worker.wake();
  }

  async #connect({ signal }: WorkerRunContext): Promise<OffSiteSession | null> {
    const { cluster, archive, connect } = this.#options;
    const order = this.#order;
    const stored = await archive.stored();
    if (order === null || stored === null) return null;
    if (order.spec.volume !== undefined) await this.#checkMarker();
    const location = new OffSiteLocation({
      remote: await connect(order.spec),
      base: `${cluster}/${stored.systemIdentifier}`,
      segmentBytes: stored.segmentBytes,
      spoolDirectory: this.#options.spoolDirectory,
      throttle: async ({ item }, bytes, work) => {
        await this.#limiter.admit(item.slice(0, item.indexOf('/')), bytes, work);
        await this.#awaitRoleChange(work);
      },
    });
    signal.throwIfAborted();
    this.#history = new UpgradeHistoryUploader(
      location,
      this.#options.archiveVolume,
      this.#options.log,
    );
    this.#session = new OffSiteSession(this.#options, location, stored, order.facts);
    return this.#session;
  }

  /**
   * Waits until a switchover or failover has finished, so that uploads do not compete with
   * PostgreSQL for CPU.
   */
  async #awaitRoleChange({ signal, progress }: WorkerRunContext): Promise<void> {
    while (this.#options.archive.isQuiet) {
      progress();
      await sleep(POLL_MS, undefined, { signal });
    }
  }
}
