/**
 * Runs the instance manager's archive, repair, scrub, retention and off-site workers without
 * PostgreSQL. Reads a scenario from standard input and prints the measurements.
 */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { PeerClient } from '../../../src/adapters/control/peer-client';
import { createLog } from '../../../src/adapters/log';
import { OffSiteRepository } from '../../../src/adapters/stores/off-site-repository';
import { S3Store } from '../../../src/adapters/stores/s3-store';
import { selectBaseBackups } from '../../../src/core/backups/archive/backups';
import { type SegmentInventory } from '../../../src/core/model/types/archive';
import { formatSegmentName, segmentStartLsn } from '../../../src/core/backups/archive/wal-files';
import { summarizeBackup } from '../../../src/core/backups/backup';
import { type CataloguedBackup } from '../../../src/core/model/types/backup';
import { type OffSiteReport } from '../../../src/core/model/protocol';
import { Archive } from '../../../src/instance/archive/archive';
import '../../../src/instance/main';
import {
  OffSiteUploader,
  type OffSiteUploaderOptions,
} from '../../../src/instance/off-site/off-site-uploader';
import { RetentionEnforcer } from '../../../src/instance/retention/retention';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { startArchiveWorkers } from '../../../src/instance/archive/archive-workers';

export interface ArchiveScenario {
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
  readonly root: string;
  readonly inventory: SegmentInventory;
  readonly peerPort: number;
  readonly storePort: number;
  readonly key: string;
}

export interface ArchiveMeasurement {
  /** The longest event loop delay, from opening the archive until the second off-site listing. */
  readonly delayMs: number;
  readonly megabytes: number;
  /** The event loop's active time per new segment, including the periodic workers. */
  readonly msPerSegment: number;
}

const BACKUPS = 50;
const NEW_SEGMENTS = 180;
/** One segment of 16 MB in this time corresponds to 100 MB/s. */
const SEGMENT_INTERVAL_MS = 160;

const scenario = JSON.parse(readFileSync(0, 'utf8')) as ArchiveScenario;
const { systemIdentifier, segmentBytes, root, inventory } = scenario;
const { timeline, to: lastSegment } = inventory.at(-1) ?? { timeline: 1, to: 0 };
const key = Buffer.from(scenario.key, 'hex');
const log = createLog({ component: 'instance' });
const supervisor = new WorkerSupervisor(log);
const retentionContext = {
  rules: { keep: BACKUPS, maxAgeMs: null },
  timeline,
  replayedLsn: null,
  leaderMs: null,
};

const backups = Array.from({ length: BACKUPS }, (_, index): CataloguedBackup => {
  const start = Math.floor((index * lastSegment) / BACKUPS);
  const at = new Date(Date.UTC(2025, 0, 1 + 7 * index)).toISOString();
  const range = inventory.find(({ to }) => to >= start);
  const lsn = segmentStartLsn(start, segmentBytes);
  return {
    id: at.replaceAll(/[-:]|\.000/g, ''),
    ...{ method: 'base', parent: null, format: 'tar', compression: 'none', verification: null },
    ...{ cluster: 'orders', server: 'pg1', systemIdentifier, postgresVersion: '17.6' },
    ...{ startedAt: at, stoppedAt: at, bytes: 0, because: 'benchmark', spec: null },
    wal: {
      timeline: range?.timeline ?? 1,
      startLsn: lsn,
      stopLsn: segmentStartLsn(start + 1, segmentBytes),
    },
  };
});
const listed = backups.map((each) => summarizeBackup(each));

const backupReader: OffSiteUploaderOptions['backups'] = {
  listed,
  ids: () => backups.map(({ id }) => id),
  growing: null,
  wasIntactAfter: async () => await Promise.resolve(true),
  files: async (id) => {
    const content = describe(id);
    const sha256 = createHash('sha256').update(content).digest('hex');
    return await Promise.resolve({
      directories: [],
      files: [{ path: 'data', bytes: content.length, sha256 }],
    });
  },
  openFile: async (id) =>
    await Promise.resolve({ bytes: describe(id).length, stream: Readable.from([describe(id)]) }),
};
const describe = (id: string): Buffer =>
  Buffer.from(JSON.stringify(backups.find((each) => each.id === id)));

const archive = new Archive({
  ...{
    volume: root,
    socket: join(root, 'socket'),
    walDirectory: root,
    spoolDirectory: join(root, 'spool'),
    log,
  },
  peers: new PeerClient({
    cluster: 'orders',
    key,
    port: scenario.peerPort,
    resolve: async () => await Promise.resolve(['127.0.0.1']),
  }),
  backups: () => selectBaseBackups(listed),
  checksRecords: false,
});
const s3 = { bucket: 'bench', region: 'local', endpoint: `http://127.0.0.1:${scenario.storePort}` };
const store = new S3Store(s3, {
  encryption: [key],
  accessKeyId: 'a',
  secretAccessKey: 'b',
  sessionToken: null,
});
const uploader = new OffSiteUploader({
  ...{ cluster: 'orders', archive, backups: backupReader, supervisor, log },
  ...{ archiveVolume: root, spoolDirectory: join(root, 'spool'), listIntervalMs: 3_600_000 },
  volume: root,
  connect: async () => await Promise.resolve(new OffSiteRepository(store, [key])),
});
const retention = new RetentionEnforcer({
  wal: archive,
  signal: new AbortController().signal,
  log,
});
let [newest, drillId] = [lastSegment, 'first'];

/** Does what the instance manager does for each heartbeat. */
function heartbeat(): OffSiteReport | undefined {
  const primary = {
    timeline,
    lsn: segmentStartLsn(newest + 1, segmentBytes),
    at: new Date().toISOString(),
  };
  const context = { clusterUid: 'uid', primary, drill: { id: drillId, parts: [] } };
  uploader.follow({
    spec: { secret: 'keys', s3 },
    context,
    retentionContext,
    postgres: { state: 'unknown' },
  });
  retention.setContext(retentionContext);
  archive.monitor.report(null);
  return uploader.report().remote;
}

async function untilUploaded(): Promise<void> {
  for (const giveUpAtMs = performance.now() + 30 * 60_000; ;) {
    await sleep(500);
    const report = heartbeat();
    const { checkedDrill, obstacle } = report?.store ?? {};
    if (report?.waiting === 0 && checkedDrill === drillId && obstacle === null) return;
    if (performance.now() > giveUpAtMs) throw new Error(`timed out: ${JSON.stringify(report)}`);
  }
}

async function addSegments(): Promise<number> {
  const path = join(root, 'new');
  writeFileSync(path, 'wal');
  const before = performance.eventLoopUtilization();
  for (let count = 0; count < NEW_SEGMENTS; count += 1) {
    newest += 1;
    await archive.put(
      {
        kind: 'segment',
        timeline,
        segment: formatSegmentName({ timeline, number: newest }, segmentBytes),
      },
      path,
    );
    if (count % 6 === 0) heartbeat();
    await sleep(SEGMENT_INTERVAL_MS);
  }
  await untilUploaded();
  return performance.eventLoopUtilization(before).active / NEW_SEGMENTS;
}

async function main(): Promise<ArchiveMeasurement> {
  const delays = monitorEventLoopDelay({ resolution: 10 });
  await archive.server.listen();
  delays.enable();
  archive.compression = 'none';
  archive.use({ systemIdentifier, segmentBytes });
  archive.peers.setPeers(['pg2']);
  await archive.prepare();
  startArchiveWorkers(archive, supervisor, () => null);
  heartbeat();
  const catalogue = {
    ...{ systemIdentifier, inUse: [], ids: () => Promise.resolve([]) },
    list: async () => await sleep(1, { backups, broken: [] }),
    remove: async () => await Promise.reject(new Error('no backup should expire')),
  };
  supervisor.start({
    name: 'retention',
    intervalMs: 15_000,
    run: async (run) => {
      await retention.apply(catalogue, [], run);
    },
  });
  await untilUploaded();
  // The first pass overlaps with the end of the startup work.
  await addSegments();
  const msPerSegment = Number((await addSegments()).toFixed(1));
  // A new drill result makes the uploader list the store again while it holds the old index.
  drillId = 'second';
  await untilUploaded();
  await addSegments();
  return {
    delayMs: Math.round(delays.max / 1e6),
    megabytes: Math.round(process.resourceUsage().maxRSS / 1024),
    msPerSegment,
  };
}

main().then(
  (result) => process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0)),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
