/** The real off-site workers on a real archive directory, with short intervals and a store in memory. */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { createLogger } from 'winston';
import { type ObjectListingEntry, type ObjectStore } from '../../src/adapters/stores/object-store';
import { OffSiteRepository } from '../../src/adapters/stores/off-site-repository';
import { formatSegmentName, parseWalFileName } from '../../src/core/backups/archive/wal-files';
import { OperatingError } from '../../src/core/base/errors';
import { formatLsn, type Lsn } from '../../src/core/postgres/lsn';
import { type OffSiteReport } from '../../src/core/model/protocol';
import {
  type DrillCorruptionReport,
  type WalPositionAtTimestamp,
} from '../../src/core/model/protocol/off-site-report';
import {
  timelineHistoryFileName,
  parseTimelineHistory,
  type TimelineHistoryFiles,
} from '../../src/core/postgres/timelines';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import {
  OffSiteUploader,
  type OffSiteUploaderOptions,
} from '../../src/instance/off-site/off-site-uploader';
import { WorkerSupervisor } from '../../src/instance/workers/supervisor';

export const SEGMENT_BYTES = 1024 ** 2;
export const BASE = 'orders/7';
const DATABASE = { systemIdentifier: '7', segmentBytes: SEGMENT_BYTES };

export const lsnAt = (segment: number, offset = 0): Lsn =>
  formatLsn(BigInt(segment * SEGMENT_BYTES + offset));

/** `stored` follows a PUT that has taken effect, before its response arrives. */
type Operation = 'list' | 'get' | 'put' | 'stored' | 'remove';

export class MemoryObjects implements ObjectStore {
  readonly objects = new Map<string, Buffer>();
  /** The objects in an archive tier. */
  archived: readonly string[] = [];
  listsTier = true;
  readonly requests: { operation: Operation; name: string }[] = [];
  intercept: (operation: Operation, name: string) => unknown = () => undefined;

  refuse(refused: Operation, pattern = /./): void {
    this.intercept = (operation, name) => {
      if (operation !== refused || !pattern.test(name)) return;
      throw new OperatingError('refused', 'RemoteDenied', 'access denied');
    };
  }

  heal(): void {
    this.intercept = () => undefined;
  }

  names(pattern = /./): string[] {
    return [...this.objects.keys()].filter((name) => pattern.test(name)).toSorted();
  }

  expire(pattern: RegExp): void {
    for (const name of this.names(pattern)) this.objects.delete(name);
  }

  count(wanted: Operation, pattern = /./): number {
    return this.requests.filter(({ operation, name }) => operation === wanted && pattern.test(name))
      .length;
  }

  async list(prefix: string): Promise<readonly string[]> {
    const names = this.names().filter((name) => name.startsWith(prefix));
    await this.#request('list', prefix);
    return names;
  }

  async *listPages(prefix: string): AsyncGenerator<readonly ObjectListingEntry[]> {
    yield (await this.list(prefix)).map((name) => ({
      name,
      bytes: this.objects.get(name)?.length,
      ...(this.listsTier && this.archived.includes(name) ? { mayBeArchived: true as const } : {}),
    }));
  }

  async get(name: string): Promise<Buffer> {
    await this.#request('get', name);
    const content = this.objects.get(name);
    if (content === undefined) throw new OperatingError('transient', 'RemoteGone', name);
    if (this.archived.includes(name)) {
      throw new OperatingError('refused', 'RemoteArchived', `${name} is archived`);
    }
    return content;
  }

  async put(name: string, content: Buffer): Promise<void> {
    await this.#request('put', name);
    if (!this.objects.has(name)) this.objects.set(name, content);
    await this.#request('stored', name);
  }

  async remove(name: string): Promise<void> {
    await this.#request('remove', name);
    this.objects.delete(name);
  }

  async #request(operation: Operation, name: string): Promise<void> {
    this.requests.push({ operation, name });
    await nextTurn();
    await this.intercept(operation, name);
  }
}

export class Uploader {
  readonly directory = mkdtempSync(join(tmpdir(), 'pgswarm-uploader-'));
  readonly archive = new ArchiveStore({
    ...DATABASE,
    volume: this.directory,
    compression: 'none',
    mayDiffer: () => false,
    onCorrupt: () => undefined,
  });
  readonly backups = new Map<string, { description: Buffer; data: Buffer; sha256: string }>();
  clusterUid = 'first';
  drill: DrillCorruptionReport | undefined;
  repairedAtMs = 0;
  confirmIntervalMs = Infinity;
  handoverMs = 0;
  scrubIntervalMs = Infinity;
  keep: number | null = null;
  offSiteKeep: number | null = null;
  tiers: { monthly?: number } = {};
  primary: WalPositionAtTimestamp = { timeline: 1, lsn: lsnAt(1), at: new Date(0).toISOString() };
  #histories: TimelineHistoryFiles = {};
  #copies: OffSiteUploader | null = null;
  readonly #local = {
    database: DATABASE,
    isQuiet: false,
    segmentInUse: null as OffSiteUploaderOptions['archive']['segmentInUse'],
    fetchFile: this.archive.get.bind(this.archive),
    stored: async () => {
      await this.archive.open();
      return {
        ...DATABASE,
        revision: this.archive.revision,
        inventory: this.archive.inventory,
        invalidVersions: this.archive.invalidVersions,
        otherFiles: this.archive.otherFiles,
        locationOf: this.archive.locationOf.bind(this.archive),
        locate: this.archive.locate.bind(this.archive),
        verify: this.archive.verify.bind(this.archive),
        histories: () => this.#histories,
      };
    },
  };

  constructor() {
    this.markVolume(true);
  }

  markVolume(isMarked: boolean): void {
    const marker = join(this.directory, 'pgswarm.marker');
    if (isMarked) writeFileSync(marker, '');
    else rmSync(marker);
  }

  get isUnmarked(): boolean {
    return this.#copies!.report().isOffSiteVolumeLocal === true;
  }

  /** Lets a different server take over the uploads. */
  relieve(): void {
    const rules = { keep: null, maxAgeMs: null };
    const retentionContext = { rules, timeline: null, replayedLsn: null, leaderMs: null };
    const postgres = { state: 'unknown' } as const;
    this.#copies!.follow({ spec: null, context: undefined, retentionContext, postgres });
  }

  start(store: ObjectStore, keys: readonly Buffer[], listIntervalMs = 20): void {
    this.stop();
    const log = createLogger({ silent: true });
    const supervisor = new WorkerSupervisor(log);
    this.#copies = new OffSiteUploader({
      cluster: 'orders',
      archive: this.#local,
      archiveVolume: '/nonexistent',
      volume: this.directory,
      backups: {
        listed: [],
        growing: null,
        wasIntactAfter: (_, atMs) => Promise.resolve(this.repairedAtMs > atMs),
        ids: () => [...this.backups.keys()],
        files: async (id) => {
          const { data, sha256 } = this.backups.get(id)!;
          return await Promise.resolve({
            directories: [],
            files: [{ path: 'data', bytes: data.length, sha256 }],
          });
        },
        openFile: async (id, path) => {
          const content = this.backups.get(id)![path === 'data' ? 'data' : 'description'];
          return await Promise.resolve({
            bytes: content.length,
            stream: Readable.from(chunksOf(content)),
          });
        },
      },
      supervisor: {
        start: (worker) => supervisor.start({ ...worker, intervalMs: 10, maxBackoffMs: 10 }),
      },
      connect: async () => await Promise.resolve(new OffSiteRepository(store, keys)),
      spoolDirectory: this.directory,
      listIntervalMs,
      openSegmentIntervalMs: 0,
      handoverMs: this.handoverMs,
      scrubIntervalMs: this.scrubIntervalMs,
      confirmIntervalMs: this.confirmIntervalMs,
      log,
    });
  }

  stop(): void {
    this.#copies?.close();
  }

  dispose(): void {
    this.stop();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
  }

  /** Advances the primary's position and clock, and returns the new time. */
  commit(lsn = this.primary.lsn, timeline = this.primary.timeline): string {
    const at = new Date(Date.parse(this.primary.at) + 1000).toISOString();
    this.primary = { timeline, lsn, at };
    return at;
  }

  async completeSegment(number: number): Promise<void> {
    await this.#archiveFile(this.#nameOf(number), randomBytes(SEGMENT_BYTES));
    this.commit(lsnAt(number + 1));
  }

  append(number: number, content: string): void {
    const name = this.#nameOf(number);
    const path = join(this.directory, name);
    appendFileSync(path, content);
    const { size: bytes } = statSync(path);
    this.#local.segmentInUse = { name, path, bytes };
    this.commit(lsnAt(number, bytes));
  }

  /** Switches from timeline 1 to timeline 2. */
  async promote(lsn: Lsn): Promise<void> {
    const text = `1\t${lsn}\tno recovery target specified\n`;
    await this.#archiveFile(timelineHistoryFileName(2), Buffer.from(text));
    this.#histories = { 2: parseTimelineHistory(text) };
    this.commit(lsn, 2);
  }

  backUp(segment: number, data = randomBytes(100), method = 'base'): string {
    const id = `20200101T00000${segment}Z`;
    const at = `2020-01-01T00:00:0${segment}.000Z`;
    const { timeline } = this.primary;
    const description = JSON.stringify({
      ...{ id, method, parent: null, format: 'tar', compression: 'none' },
      ...{ cluster: 'orders', server: 'pg1', systemIdentifier: '7', postgresVersion: '17.6' },
      ...{ startedAt: at, stoppedAt: at, bytes: data.length, because: 'test', spec: null },
      wal:
        method === 'dump'
          ? null
          : { timeline, startLsn: lsnAt(segment, 1), stopLsn: lsnAt(segment, 2) },
    });
    const sha256 = createHash('sha256').update(data).digest('hex');
    this.backups.set(id, { description: Buffer.from(description), data, sha256 });
    return id;
  }

  /** Exchanges heartbeats until the report satisfies the predicate. */
  async until(
    isExpected: (report: OffSiteReport, askedAtMs: number) => boolean,
  ): Promise<OffSiteReport> {
    for (const endsAtMs = performance.now() + 20_000; ;) {
      const { clusterUid, primary, keep } = this;
      this.#copies!.follow({
        spec: { secret: 'keys', volume: 'store' },
        context: { clusterUid, primary, drill: this.drill },
        retentionContext: {
          rules: { keep, maxAgeMs: null },
          ...(this.offSiteKeep === null
            ? {}
            : { offSiteRules: { keep: this.offSiteKeep, maxAgeMs: null, ...this.tiers } }),
          timeline: primary.timeline,
          replayedLsn: null,
          leaderMs: null,
        },
        postgres: { state: 'unknown' },
      });
      const askedAtMs = performance.now();
      const report = this.#copies!.report().remote!;
      if (isExpected(report, askedAtMs)) return report;
      if (performance.now() > endsAtMs) throw new Error(`timed out: ${JSON.stringify(report)}`);
      await sleep(5);
    }
  }

  async untilCurrent(): Promise<OffSiteReport> {
    return await this.until(({ store }) => store?.restorableUntil === this.primary.at);
  }

  /** Waits for a listing that starts after this call. */
  async untilListed(): Promise<OffSiteReport> {
    const calledAtMs = performance.now();
    // Reading the clock after the report would make a listing look newer if the process stalls.
    return await this.until(
      ({ store }, askedAtMs) => askedAtMs - (store?.listingAgeMs ?? Infinity) > calledAtMs + 10,
    );
  }

  #nameOf(number: number): string {
    return formatSegmentName({ timeline: this.primary.timeline, number }, SEGMENT_BYTES);
  }

  async #archiveFile(name: string, content: Buffer): Promise<void> {
    const path = join(this.directory, 'incoming');
    writeFileSync(path, content);
    await this.archive.put(parseWalFileName(name)!, path);
  }
}

function* chunksOf(content: Buffer): Generator<Buffer> {
  for (let at = 0; at < content.length; at += 65_536) yield content.subarray(at, at + 65_536);
}
