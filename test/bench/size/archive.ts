/**
 * Measures the instance manager's archive workers on a synthetic archive. The segments are hard
 * links to one file, and the peers and the S3 store run in this process.
 */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { linkSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ModuleKind, ScriptTarget, transpileModule } from 'typescript';
import { createLogger } from 'winston';
import { createPeerServer, type PeerServerPorts } from '../../../src/adapters/control/peer-server';
import { computeEncryptionKeyId } from '../../../src/adapters/stores/encryption';
import { iterateSegments } from '../../../src/core/backups/archive/inventory';
import { type SegmentInventory } from '../../../src/core/model/types/archive';
import { truncateFileHash } from '../../../src/core/backups/archive/stored-files';
import { formatSegmentName, segmentStartLsn } from '../../../src/core/backups/archive/wal-files';
import {
  timelineHistoryFileName,
  type TimelineHistoryFiles,
} from '../../../src/core/postgres/timelines';
import { type TimelineHistoryEntry } from '../../../src/core/postgres/replication-types';
import { step } from '../../lab/progress';
import { run } from '../../lab/shell';
import { repository } from '../../lab/stage';
import { type ArchiveMeasurement, type ArchiveScenario } from './archive-process';
import { atMost, type Row, type SizeOptions } from './results';
import { createSyntheticStore } from './synthetic-store';

const BASE_SEGMENTS = 100_000;
const SEGMENTS_PER_TIMELINE = 1000;
const DATABASE = { systemIdentifier: '7', segmentBytes: 16 * 1024 ** 2 };
const CONTENT = 'wal';
/** The flags with which the image starts the instance manager. */
const NODE_FLAGS = ['--max-semi-space-size=1', '--heap-growing-percent=20', '--always-sparkplug'];

const hashOf = (text: string): string =>
  truncateFileHash(createHash('sha256').update(text).digest('hex'));

export async function* measureArchive({ factors }: SizeOptions): AsyncIterable<Row> {
  const baseline = await measure(SEGMENTS_PER_TIMELINE);
  const { megabytes, delayMs, msPerSegment } = baseline;
  yield {
    what: '1000 segments (baseline)',
    result: `${delayMs} ms delay, ${megabytes} MB, ${msPerSegment} ms per segment`,
  };
  for (const segments of factors.map((factor) => factor * BASE_SEGMENTS)) {
    const found = await measure(segments);
    const what = `${segments} segments, ${segments / SEGMENTS_PER_TIMELINE} timelines`;
    yield {
      what: `${what}: event loop delay`,
      result: `${found.delayMs} ms`,
      ...atMost(100, found.delayMs, 'ms'),
    };
    yield {
      what: `${what}: peak memory`,
      result: `${found.megabytes} MB`,
      ...atMost(200, found.megabytes, 'MB'),
    };
    yield {
      what: `${what}: time per new segment`,
      result: `${found.msPerSegment} ms`,
      ...atMost(2, found.msPerSegment / msPerSegment, '× baseline'),
    };
  }
}

async function measure(segments: number): Promise<ArchiveMeasurement> {
  const root = mkdtempSync(join(tmpdir(), 'pgswarm-size-'));
  const inventory = Array.from({ length: segments / SEGMENTS_PER_TIMELINE }, (_, index) => ({
    timeline: index + 1,
    from: index * SEGMENTS_PER_TIMELINE,
    to: (index + 1) * SEGMENTS_PER_TIMELINE - 1,
  }));
  const key = randomBytes(32);
  const servers: Server[] = [];
  try {
    const histories = writeHistories(root, inventory);
    const names = await step(
      `linking ${segments} segments`,
      async () => await Promise.resolve(linkSegments(root, inventory)),
    );
    const runId = `${computeEncryptionKeyId(key).slice(0, 8)}00000000`;
    const objects = [`owner/uid`, ...names].map((item) => `orders/7/${item}/${runId}/000000.end`);
    const ports = {
      ...{ cluster: 'orders', server: 'pg2', key, log: createLogger({ silent: true }) },
      archive: {
        walInventory: () => ({ ...DATABASE, ranges: inventory, histories }),
        open: async () => await Promise.resolve(null),
      },
    };
    servers.push(
      createPeerServer(ports as unknown as PeerServerPorts),
      createSyntheticStore(objects),
    );
    const [peerPort = 0, storePort = 0] = await Promise.all(servers.map(listen));
    const scenario: ArchiveScenario = {
      ...DATABASE,
      root,
      inventory,
      peerPort,
      storePort,
      key: key.toString('hex'),
    };
    return await step(`running with ${segments} segments`, async () => await runManager(scenario));
  } finally {
    for (const server of servers) server.close().closeAllConnections();
    await run(['rm', '-rf', root]);
  }
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

function writeHistories(root: string, inventory: SegmentInventory): TimelineHistoryFiles {
  const folder = join(root, DATABASE.systemIdentifier, 'wal/histories');
  mkdirSync(folder, { recursive: true });
  const histories: Record<number, readonly TimelineHistoryEntry[]> = {};
  let text = '';
  for (const { timeline, from } of inventory.slice(1)) {
    const entry = { timeline: timeline - 1, endLsn: segmentStartLsn(from, DATABASE.segmentBytes) };
    histories[timeline] = [...(histories[timeline - 1] ?? []), entry];
    text += `${entry.timeline}\t${entry.endLsn}\tno recovery target specified\n`;
    writeFileSync(join(folder, `${timelineHistoryFileName(timeline)}-${hashOf(text)}`), text);
  }
  return histories;
}

/** Returns the paths of the segments, relative to the archive. */
function linkSegments(root: string, inventory: SegmentInventory): string[] {
  const hash = hashOf(CONTENT);
  return inventory.flatMap((range) => {
    // File systems limit the number of links to a file.
    const original = join(root, `original-${range.timeline}`);
    writeFileSync(original, CONTENT);
    return Array.from(iterateSegments([range]), (segment) => {
      const name = formatSegmentName(segment, DATABASE.segmentBytes);
      const folder = `wal/${name.slice(0, 16)}`;
      const directory = join(root, DATABASE.systemIdentifier, folder);
      if (segment.number === range.from || name.endsWith('00')) {
        mkdirSync(directory, { recursive: true });
      }
      linkSync(original, join(directory, `${name}-${hash}`));
      return `${folder}/${name}-${hash}`;
    });
  });
}

/** Runs compiled code, because a TypeScript loader would dominate the memory use. */
async function runManager(scenario: ArchiveScenario): Promise<ArchiveMeasurement> {
  const source = readFileSync(join(__dirname, 'archive-process.ts'), 'utf8');
  const compilerOptions = { module: ModuleKind.CommonJS, target: ScriptTarget.ES2022 };
  const program = join(scenario.root, 'manager.js');
  writeFileSync(
    program,
    transpileModule(source, { compilerOptions }).outputText.replaceAll(
      '../../../src/',
      `${repository}/dist/`,
    ),
  );
  const env = { ...process.env, MALLOC_ARENA_MAX: '2', UV_THREADPOOL_SIZE: '32' };
  const flags = [...NODE_FLAGS, ...(process.env['PGSWARM_BENCH_NODE_FLAGS']?.split(' ') ?? [])];
  const output = await run([process.execPath, ...flags, program], {
    env,
    input: JSON.stringify(scenario),
  });
  return JSON.parse(output.split('\n').at(-1) ?? '') as ArchiveMeasurement;
}
