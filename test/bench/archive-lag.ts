/**
 * `npm run bench:archive-lag`: measures the delay between a commit and its arrival in the archive,
 * compared with `pg_receivewal --synchronous`, under light and maximum write load, and under pgbench.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Command } from 'commander';
import { Client } from 'pg';
import { compareLsn, formatLsn, lsnToBytes, type Lsn } from '../../src/core/postgres/lsn';
import {
  parseWalSegmentName,
  segmentEndLsn,
  DEFAULT_WAL_SEGMENT_BYTES,
} from '../../src/core/backups/archive/wal-files';
import { FakeLeader } from '../integration/support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from '../integration/support/instance-process';
import { isPrimary } from '../integration/support/reports';
import { step } from '../lab/progress';
import { eventually } from '../support/eventually';
import { summarise } from './statistics';
import { table } from './table';

const POLL_MS = 5;
const PAUSE_MS = 150;
const WRITERS = 8;
const SETTINGS = {
  ...{ parameters: {}, subnet: '10.0.200.0/24', database: 'app', owner: 'app' },
  hba: ['host all all 127.0.0.1/32 scram-sha-256'],
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  leavesSegmentsOpen: true,
  retention: { keep: null, maxAgeMs: null },
} as const;

/** Returns the last LSN in an archive volume, including the open segment. */
function archivedLsn(archive: string): Lsn {
  const ends = readdirSync(archive, { recursive: true, encoding: 'utf8' }).flatMap((path) => {
    const [, isOpen, name = ''] =
      /(open|wal\/[0-9A-F]{16})\/([0-9A-F]{24})(?:$|-)/.exec(path) ?? [];
    const segment = parseWalSegmentName(name, DEFAULT_WAL_SEGMENT_BYTES);
    if (segment === null) return [];
    if (isOpen !== 'open') return [segmentEndLsn(segment.number, DEFAULT_WAL_SEGMENT_BYTES)];
    const { size = 0 } = statSync(join(archive, path), { throwIfNoEntry: false }) ?? {};
    return [formatLsn(BigInt(segment.number * DEFAULT_WAL_SEGMENT_BYTES + size))];
  });
  return ends.reduce((far, each) => (compareLsn(each, far) > 0 ? each : far), '0/0');
}

async function lagOf(lsn: Lsn, reached: () => Promise<Lsn> | Lsn): Promise<number> {
  const beganAtMs = performance.now();
  while (compareLsn(await reached(), lsn) < 0) await sleep(POLL_MS);
  return performance.now() - beganAtMs;
}

async function main({ samples }: { readonly samples: number }): Promise<void> {
  const binDirectory = findBinDirectory();
  if (binDirectory === null || runAs() === null) throw new Error('PostgreSQL is not installed');
  const root = mkdtempSync(join(tmpdir(), 'pgswarm-lag-'));
  chmodSync(root, 0o755);
  const leader = new FakeLeader('orders', randomBytes(32), SETTINGS);
  const leaderPort = await leader.listen();
  const { key } = leader;
  const server = new InstanceProcess({
    ...{ root, cluster: 'orders', server: 'pg1', leaderPort, key, binDirectory },
  });
  const children: ChildProcess[] = [];
  const clients: Client[] = [];
  const connect = async (): Promise<Client> => {
    const client = new Client({
      ...{ host: '127.0.0.1', port: server.port, database: 'app' },
      ...{ user: 'app', password: 'owner-password' },
    });
    await client.connect();
    clients.push(client);
    return client;
  };
  try {
    await step('starting a primary', async () => {
      await server.start();
      leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
      await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
      const task = { kind: 'primary', slots: [], checkpointFor: null } as const;
      leader.assign('pg1', { ...task, contract: null, sync: null, restartFor: null });
      await leader.until('pg1', isPrimary);
      await eventually(async () => await server.sql('grant pg_monitor to app'));
    });
    const client = await connect();
    await client.query('create table if not exists written (at timestamptz, what text)');
    const streamed = join(root, 'streamed');
    mkdirSync(streamed);
    const { uid = 0, gid = 0 } = runAs() ?? {};
    chownSync(streamed, uid, gid);
    const address = ['-h', join(server.home, 'run'), '-p', String(server.port), '-U', 'postgres'];
    const options = [...address, '-D', streamed, '--synchronous', '--no-loop'];
    children.push(spawn(join(binDirectory, 'pg_receivewal'), options, { uid, gid }));
    const flushed = `select coalesce(max(flush_lsn), '0/0')::text as lsn from pg_stat_replication`;
    const receiverLsn = async (): Promise<Lsn> =>
      (await client.query<{ lsn: Lsn }>(flushed)).rows[0]?.lsn ?? '0/0';
    const rows: string[][] = [];
    const measure = async (load: string): Promise<void> => {
      const [own, theirs]: [number[], number[]] = [[], []];
      const beganLsn = await currentLsn(client);
      const beganAtMs = performance.now();
      for (let sample = 0; sample < samples; sample += 1) {
        await client.query('insert into written values (now(), $1)', ['a commit']);
        const lsn = await currentLsn(client);
        const both = [lagOf(lsn, () => archivedLsn(join(server.home, 'archive')))];
        both.push(lagOf(lsn, receiverLsn));
        const [mine = 0, others = 0] = await Promise.all(both);
        own.push(mine);
        theirs.push(others);
        // A random pause keeps commits from synchronizing with the polling interval.
        await sleep(PAUSE_MS * Math.random());
      }
      const bytes = Number(lsnToBytes(await currentLsn(client)) - lsnToBytes(beganLsn));
      const rate = bytes / 1e6 / ((performance.now() - beganAtMs) / 1000);
      for (const [name, all] of [
        ['pgswarm', own],
        ['pg_receivewal', theirs],
      ] as const) {
        const { median = NaN, min = NaN, max = NaN } = summarise(all) ?? {};
        const figures = [median, min, max].map((ms) => ms.toFixed(0));
        rows.push([name, load, rate.toFixed(1), String(all.length), ...figures]);
      }
    };
    await step('measuring under light load', async () => await measure('light'));
    let isOver = false;
    const writers = Array.from({ length: WRITERS }, async () => {
      const writer = await connect();
      const text = randomBytes(4096).toString('hex');
      while (!isOver) {
        await writer.query('insert into written select now(), $1 from generate_series(1, 20)', [
          text,
        ]);
      }
    });
    await step('measuring under maximum load', async () => await measure('maximum'));
    isOver = true;
    await Promise.all(writers);
    await step('measuring under pgbench', async () => {
      const pgbench = (...more: string[]): ChildProcess =>
        spawn(join(binDirectory, 'pgbench'), [...address, ...more], { uid, gid, stdio: 'ignore' });
      await once(pgbench('--initialize', '--scale=10'), 'exit');
      const load = pgbench(`--client=${WRITERS}`, '--protocol=prepared', '--time=86400');
      children.push(load);
      await measure('pgbench');
      if (load.exitCode !== null) throw new Error('pgbench exited during the measurement');
    });
    console.log(table(['milliseconds', 'load', 'MB/s', 'n', 'median', 'min', 'max'], rows));
  } finally {
    for (const each of clients) await each.end().catch(() => undefined);
    for (const child of children) {
      child.kill('SIGINT');
      if (child.exitCode === null) await once(child, 'exit');
    }
    await server.die();
    leader.close();
    rmSync(root, { recursive: true, force: true });
  }
}

const currentLsn = async (client: Client): Promise<Lsn> =>
  (await client.query<{ lsn: Lsn }>('select pg_current_wal_flush_lsn()::text as lsn')).rows[0]
    ?.lsn ?? '0/0';

const program = new Command('bench:archive-lag').option(
  '-n, --samples <count>',
  'commits',
  Number,
  40,
);
void main(program.parse().opts());
