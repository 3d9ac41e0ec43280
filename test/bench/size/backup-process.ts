/**
 * `backup-process.ts DIRECTORY GIGABYTES ROUNDS DATA` backs up and restores one database with
 * pgswarm and with pgBackRest. Both use zstd at level 1 on two threads or processes, and encrypt
 * what they send to S3. pgBackRest's restore is timed without the recovery that must follow it.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, chownSync, mkdirSync, writeFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type BackupInstruction } from '../../../src/core/model/types/backup';
import { type InstanceSettings, type Report } from '../../../src/core/model/protocol';
import { buildBootstrapRestoreConfig } from '../../../src/core/backups/restore/bootstrap';
import { primaryWith, settingsWith } from '../../integration/support/assignments';
import { FakeLeader } from '../../integration/support/fake-leader';
import {
  findBinDirectory,
  InstanceProcess,
  runAs,
} from '../../integration/support/instance-process';
import { isPrimary } from '../../integration/support/reports';
import { note } from '../../lab/progress';
import {
  BUCKET,
  BUCKET_CREDENTIALS,
  BUCKET_KEYS,
  openBucket,
  type Bucket,
} from '../../support/bucket';
import { eventually } from '../../support/eventually';
import { timed } from './results';
import { setTimeout as pause } from 'node:timers/promises';
import { measureDirectorySize } from '../../../src/instance/rejoin/disk-space';
import { DRILL_RECOVERY_TARGET } from '../../../src/core/backups/restore/scratch-restore';

type Tool = 'pgswarm' | 'pgBackRest';
export type BackupTimes = Record<string, Partial<Record<Tool, number[]>>>;

const SCALE_PER_GIGABYTE = 68;
/** Rows of about 1 kB that compress fourfold. */
const mixedRows = (count: number): string => `
create table mixed as select n, rpad((select string_agg(encode(sha512((n * 4 + k)::text::bytea), 'hex'), '')
  from generate_series(0, 2) k) || encode(sha384(n::text::bytea), 'hex'), 970) as body from generate_series(1, ${count}) n`;
const PGBACKREST = join(__dirname, '../../../.build/postgresql/pgbackrest/bin/pgbackrest');
const PATIENCE_MS = 60 * 60_000;
const [root = '', gigabytes = '', rounds = '', data = ''] = process.argv.slice(2);
const binDirectory = findBinDirectory() ?? '';
const { uid = 0, gid = 0 } = runAs() ?? {};
const secret = `${BUCKET_KEYS}encryption-key = ${randomBytes(32).toString('hex')}\n`;
const times: BackupTimes = {};

const run = async (program: string, ...options: readonly string[]): Promise<unknown> =>
  await promisify(execFile)(program, options, { uid, gid, cwd: '/' });
const isFilled = ({ volume }: Report): boolean => volume.kind === 'tagged';

function record(what: string, tool: Tool, seconds: number): void {
  note(`${what}, ${tool}: ${seconds.toFixed(1)} s`);
  ((times[what] ??= {})[tool] ??= []).push(seconds);
}

const settingsFor = (bucket: Bucket | null): InstanceSettings =>
  settingsWith({
    parameters: { shared_buffers: '256MB', max_wal_size: '1GB' },
    archive: {
      ...{ compression: 'zstd', timeoutMs: 300_000 },
      ...(bucket === null
        ? {}
        : {
            remote: {
              secret: 'keys',
              s3: {
                bucket: BUCKET,
                region: 'us-east-1',
                endpoint: `https://127.0.0.1:${bucket.port}`,
              },
            },
          }),
    },
  });

async function startManager(cluster: string, bucket: Bucket) {
  mkdirSync(join(root, cluster));
  const leader = new FakeLeader(cluster, randomBytes(32), settingsFor(bucket));
  const leaderPort = await leader.listen();
  const instance = new InstanceProcess({
    root: join(root, cluster),
    cluster,
    server: 'pg1',
    key: leader.key,
    leaderPort,
    binDirectory,
  });
  writeFileSync(join(instance.home, 'secrets/remote'), secret + bucket.certificate, {
    mode: 0o644,
  });
  await instance.start();
  leader.assign('pg1', { kind: 'wait', because: 'benchmark' });
  await leader.until('pg1', ({ currentAssignment }) => currentAssignment?.task === 'wait');
  return { leader, instance };
}

type Manager = Awaited<ReturnType<typeof startManager>>;

async function backUp(
  { leader, instance }: Manager,
  id: string,
  isOffSite: boolean,
): Promise<void> {
  const order: BackupInstruction = {
    id,
    method: 'base',
    parent: null,
    format: 'tar',
    compression: 'zstd',
    bytesPerSecondMax: null,
    because: 'benchmark',
  };
  const offSite = isOffSite ? { copiesOffSite: true as const } : {};
  const startedMs = performance.now();
  const reach = async (what: string, isReached: (report: Report) => boolean): Promise<void> =>
    record(
      what,
      'pgswarm',
      ((await leader.until('pg1', isReached, PATIENCE_MS)).atMs - startedMs) / 1000,
    );
  const isVerified = ({ backup }: Report): boolean => backup?.id === id && backup.state === 'done';
  leader.assign('pg1', primaryWith(), { backup: order, ...offSite });
  if (isOffSite) {
    const before = leader.last('pg1')?.remote?.backups ?? 0;
    await reach('verified backup to S3', ({ remote }) => (remote?.backups ?? 0) > before);
  } else await reach('verified local backup', isVerified);
  await instance.sql('select pg_logical_emit_message(true, $$$$, $$$$), pg_switch_wal()');
  leader.assign('pg1', primaryWith(), offSite);
}

/** The preparation of an in-place restore extracts, checks and syncs a backup, without recovery. */
async function unpack({ leader, instance }: Manager, id: string): Promise<number> {
  const { target } = buildBootstrapRestoreConfig({ volume: 'own', target: { immediate: true } });
  const seconds = await timed(async () => {
    leader.assign('pg1', primaryWith(), {
      plannedRestore: { id, target, backup: id, by: 'benchmark', at: '' },
    });
    const { report } = await leader.until(
      'pg1',
      ({ restoreFeasibility: feasibility }) => feasibility?.id === id,
      PATIENCE_MS,
    );
    if (report.restoreFeasibility?.isPossible !== true) {
      throw new Error(report.restoreFeasibility?.words);
    }
  });
  leader.assign('pg1', primaryWith());
  while (existsSync(join(instance.volume, 'pgdata.unpacked'))) await pause(100);
  return seconds;
}

/** Prints how far the server's two volumes grow during an operation. Sampling slows it down. */
async function measurePeak(
  { instance }: Manager,
  what: string,
  operation: () => Promise<unknown>,
): Promise<void> {
  // du fails if a file disappears, but still prints the total.
  const script = 'du -sbc "$@" 2>/dev/null | tail -n 1';
  const volumes = [instance.volume, join(instance.home, 'archive')];
  const used = async (): Promise<number> =>
    Number.parseInt((await promisify(execFile)('sh', ['-c', script, 'sh', ...volumes])).stdout, 10);
  const samples = [await used()];
  const done = operation().then(() => true);
  while (!(await Promise.race([done, pause(100, false)]))) samples.push(await used());
  note(
    `${what}: ${Math.round((Math.max(...samples) - samples[0]!) / 1024 ** 2)} MB more at the peak`,
  );
}

async function measurePeaks(source: Manager, id: string): Promise<void> {
  const { leader, instance } = source;
  const size = await measureDirectorySize(join(instance.volume, 'pgdata/base'));
  note(
    `database: ${Math.round(size / 1024 ** 2)} MB; backup: ${Math.round(leader.last('pg1')!.backups.at(-1)!.bytes / 1024 ** 2)} MB`,
  );
  await measurePeak(source, 'backup', () => backUp(source, id, true));
  await measurePeak(source, 'off-site drill', async () => {
    const scratchRestore = {
      id,
      kind: 'drill',
      upgrade: null,
      isForDump: false,
      target: DRILL_RECOVERY_TARGET,
      backup: null,
      query: null,
      isRemote: true,
    } as const;
    leader.assign('pg1', primaryWith(), { scratchRestore, copiesOffSite: true });
    const { report } = await leader.until(
      'pg1',
      (each) => each.scratchRestore?.state === 'ended',
      PATIENCE_MS,
    );
    if (report.scratchRestore?.outcome?.problem !== null) {
      throw new Error(report.scratchRestore?.words);
    }
  });
}

/** Includes the recovery, the promotion and the shutdown. */
async function restore(bucket: Bucket): Promise<number> {
  const { leader, instance } = await startManager('copy', bucket);
  const source = { from: 'orders', remote: true };
  try {
    return await timed(async () => {
      leader.assign('pg1', {
        kind: 'initialise',
        volumeId: 'v1',
        restore: buildBootstrapRestoreConfig({ ...source, target: { immediate: true } }),
      });
      const { report } = await leader.until(
        'pg1',
        (each) => isFilled(each) || each.problem !== null,
        PATIENCE_MS,
      );
      if (report.problem !== null) throw new Error(report.problem.message);
    });
  } finally {
    await instance.die();
    leader.close();
    await promisify(execFile)('rm', ['-rf', join(root, 'copy')]);
  }
}

async function runPgBackRest({ instance }: Manager, bucket: Bucket | null): Promise<void> {
  const home = join(root, 'pgbackrest');
  mkdirSync(home);
  chownSync(home, uid, gid);
  const repository =
    bucket === null
      ? [`--repo1-path=${home}/repo`]
      : [
          ...[
            '--repo1-type=s3',
            `--repo1-path=/pgbackrest-${Date.now()}`,
            `--repo1-s3-bucket=${BUCKET}`,
            '--repo1-s3-region=us-east-1',
          ],
          ...[
            '--repo1-s3-endpoint=127.0.0.1',
            `--repo1-storage-port=${bucket.port}`,
            '--repo1-s3-uri-style=path',
          ],
          ...['--no-repo1-storage-verify-tls', '--repo1-cipher-type=aes-256-cbc'],
        ];
  const secrets =
    bucket === null
      ? []
      : [
          `PGBACKREST_REPO1_S3_KEY=${BUCKET_CREDENTIALS.id}`,
          `PGBACKREST_REPO1_S3_KEY_SECRET=${BUCKET_CREDENTIALS.secret}`,
          'PGBACKREST_REPO1_CIPHER_PASS=benchmark',
        ];
  const pgBackRest = async (...options: readonly string[]): Promise<unknown> =>
    await run(
      'env',
      ...secrets,
      PGBACKREST,
      '--no-config',
      '--stanza=bench',
      ...(options.includes('verify') ? [] : [`--lock-path=${home}`]),
      '--log-level-file=off',
      ...repository,
      ...options,
    );
  const server = [
    `--pg1-path=${instance.volume}/pgdata`,
    `--pg1-socket-path=${instance.home}/run`,
    `--pg1-port=${instance.port}`,
  ];
  await pgBackRest(...server, 'stanza-create');
  const backup = [
    '--type=full',
    '--start-fast',
    '--no-archive-check',
    '--compress-type=zst',
    '--compress-level=1',
    '--process-max=2',
    'backup',
  ];
  record(
    bucket === null ? 'verified local backup' : 'verified backup to S3',
    'pgBackRest',
    await timed(async () => {
      await pgBackRest(...server, ...backup);
      await pgBackRest('--process-max=2', 'verify');
    }),
  );
  const restoring = [
    `--pg1-path=${home}/restored`,
    `--spool-path=${home}`,
    '--process-max=2',
    'restore',
  ];
  record(
    bucket === null ? 'local restore' : 'restore from S3',
    'pgBackRest',
    await timed(async () => await pgBackRest(...restoring)),
  );
  await run('find', home, '-mindepth', '1', '-delete');
  await promisify(execFile)('rmdir', [home]);
}

async function main(): Promise<void> {
  chmodSync(root, 0o755);
  const bucket = await openBucket({ hasTls: true });
  const source = await startManager('orders', bucket);
  const { leader, instance } = source;
  leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
  await leader.until('pg1', isFilled);
  leader.assign('pg1', primaryWith());
  await leader.until('pg1', isPrimary);
  await eventually(async () => await instance.sql('checkpoint', { database: 'app' }));
  const scale = `--scale=${Math.ceil(Number(gigabytes) * SCALE_PER_GIGABYTE)}`;
  const server = ['-h', `${instance.home}/run`, '-p', String(instance.port), 'app'];
  const [program = '', ...options] =
    data === 'pgbench'
      ? ['pgbench', '-iq', scale]
      : ['psql', '-c', mixedRows(Math.ceil(Number(gigabytes) * 1024 ** 2)), '-c', 'vacuum'];
  await run(join(binDirectory, program), ...options, ...server);
  await instance.sql('checkpoint');
  await leader.until('pg1', ({ archive }) => archive?.waiting === 0, PATIENCE_MS);
  let backups = 0;
  const nextId = (): string => `20260101T0000${String(backups++).padStart(2, '0')}Z`;
  for (const isOffSite of [false, true]) {
    for (let round = 0; round < Number(rounds); round += 1) {
      if (isOffSite) {
        leader.assign('pg1', primaryWith(), { copiesOffSite: true });
        await leader.until(
          'pg1',
          ({ remote }) => remote?.waiting === 0 && remote.backups === backups,
          PATIENCE_MS,
        );
      }
      // The tools take turns going first, because the second one finds warmer caches.
      const isPeerFirst = round % 2 === 1;
      if (isPeerFirst) await runPgBackRest(source, isOffSite ? bucket : null);
      const id = nextId();
      await backUp(source, id, isOffSite);
      record(
        isOffSite ? 'restore from S3' : 'local restore',
        'pgswarm',
        await (isOffSite ? restore(bucket) : unpack(source, id)),
      );
      if (!isPeerFirst) await runPgBackRest(source, isOffSite ? bucket : null);
    }
  }
  writeFileSync(join(root, 'result.json'), JSON.stringify(times));
  if (data !== 'pgbench' && gigabytes === '1') await measurePeaks(source, nextId());
}

// The container ends with this process, which also ends the servers.
main().then(
  () => process.exit(0),
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
