/** Tests restore drills and previews on an instance manager controlled by a fake leader. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { findServerProcesses } from '../../src/adapters/postgres/processes';
import { type BackupInstruction } from '../../src/core/model/types/backup';
import { type Report } from '../../src/core/model/protocol';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import {
  type ScratchRestoreInstruction,
  type ScratchRestoreProgress,
} from '../../src/core/model/types/restore';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../src/core/backups/restore/target';
import { until } from './support/bare-server';
import { FakeLeader } from './support/fake-leader';
import { freePort } from '../support/free-port';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { primaryWith, settingsWith } from './support/assignments';

const SETTINGS = settingsWith();

const PRIMARY = primaryWith();

const BACKUP: BackupInstruction = {
  id: 'b1',
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  bytesPerSecondMax: null,
  because: 'test',
};

const PLAIN = ['-X', '-A', '-t', '-q', '-v', 'ON_ERROR_STOP=1', '-c'];
const NOW = `select to_char(now() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
const NUMBERS = "select string_agg(n::text, ' ' order by n) from numbers";

/** Scratch restores run at the lowest CPU priority, so concurrent tests can delay them. */
const RESTORE_TIMEOUT_MS = 240_000;

describe('a scratch restore', function () {
  this.timeout(2 * RESTORE_TIMEOUT_MS);
  const binDirectory = findBinDirectory() ?? '';
  let root: string;
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let previewPort: number;
  let orders = 0;
  const cleanUp: (() => void | Promise<void>)[] = [];
  /** A time at which the table contained 1, 2 and 3, but not 4. */
  let beforeFour = '';

  before(async function () {
    if (binDirectory === '' || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-copy-'));
    chmodSync(root, 0o755);
    cleanUp.unshift(() => rmSync(root, { recursive: true, force: true }));
    leader = new FakeLeader('orders', randomBytes(32), SETTINGS);
    const leaderPort = await leader.listen();
    cleanUp.unshift(() => leader.close());
    const options = { root, cluster: 'orders', server: 'pg1', key: leader.key };
    pg1 = new InstanceProcess({ ...options, leaderPort, binDirectory });
    cleanUp.unshift(async () => await pg1.die());
    previewPort = await freePort();
    pg1.variables = { PGSWARM_PREVIEW_PORT: String(previewPort) };
    await pg1.start();
    await live();
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  const sql = (text: string): string => psql(pg1.port, [...PLAIN, text]);

  /** Runs psql over TCP as the database owner. */
  const psql = (port: number, options: readonly string[]): string =>
    execFileSync(join(binDirectory, 'psql'), ['-h', '127.0.0.1', '-p', String(port), ...options], {
      encoding: 'utf8',
      stdio: 'pipe',
      env: { PGUSER: 'app', PGDATABASE: 'app', PGPASSWORD: 'owner-password' },
    }).trim();

  async function live(): Promise<void> {
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', PRIMARY);
    await leader.until('pg1', ({ postgres }) => postgres.state === 'primary');
    await untilOwned();
    sql('create table numbers (n int primary key)');
    sql('insert into numbers values (1)');
    leader.assign('pg1', PRIMARY, { backup: BACKUP });
    await leader.until('pg1', ({ backup }) => backup?.state === 'done');
    leader.assign('pg1', PRIMARY);
    sql('insert into numbers values (2)');
    sql('insert into numbers values (3)');
    beforeFour = sql(NOW);
    sql('insert into numbers values (4)');
    const segment = await pg1.sql('select pg_walfile_name(pg_switch_wal())');
    await leader.until('pg1', ({ archive }) => (archive?.last?.file ?? '') >= segment);
  }

  /** Waits for the owner role and database, which are created shortly after the primary starts. */
  async function untilOwned(): Promise<void> {
    const count = "select count(*) from pg_database where datname = 'app'";
    while ((await pg1.sql(count)) === '0') {
      const { sequence: before } = leader.last('pg1')!;
      await leader.until('pg1', ({ sequence }) => sequence > before);
    }
  }

  const order = (change: Partial<ScratchRestoreInstruction> = {}): ScratchRestoreInstruction => {
    orders += 1;
    const id = `drill-${orders}`;
    return {
      id,
      kind: 'drill',
      isRemote: false,
      upgrade: null,
      isForDump: false,
      target: DRILL_RECOVERY_TARGET,
      backup: null,
      query: null,
      ...change,
    };
  };

  function preview(document: RecoveryTargetDocument): ScratchRestoreInstruction {
    const parsed = parseRecoveryTarget(document);
    if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
    return order({ kind: 'preview', target: parsed.target });
  }

  async function begin(scratchRestore: ScratchRestoreInstruction): Promise<void> {
    leader.assign('pg1', PRIMARY, { scratchRestore });
    await leader.until('pg1', (report) => workOf(report, scratchRestore) !== null);
  }

  async function come(
    scratchRestore: ScratchRestoreInstruction,
    state: ScratchRestoreProgress['state'],
  ): Promise<ScratchRestoreProgress> {
    const { report } = await leader.until(
      'pg1',
      (each) => workOf(each, scratchRestore)?.state === state,
      RESTORE_TIMEOUT_MS,
    );
    return workOf(report, scratchRestore)!;
  }

  const workOf = (
    { scratchRestore }: Report,
    { id }: ScratchRestoreInstruction,
  ): ScratchRestoreProgress | null => (scratchRestore?.id === id ? scratchRestore : null);

  const scratch = (): string => join(pg1.home, 'archive', 'scratch');
  const dataDirectory = (): string => join(scratch(), 'copy', 'pgdata');

  function isNothingLeft(): boolean {
    const left: readonly string[] = existsSync(scratch()) ? readdirSync(scratch()) : [];
    const sockets = readdirSync(join(pg1.home, 'run')).filter((name) => name.startsWith('copy'));
    return left.length + sockets.length + findServerProcesses(dataDirectory()).length === 0;
  }

  it('runs a drill that verifies the data and measures the restore time', async () => {
    const drill = order({ query: 'select count(*) = 4 from numbers' });
    await begin(drill);
    const { outcome, words } = await come(drill, 'ended');
    expect(outcome).to.deep.include({ backup: 'b1', problem: null });
    const { unpackMs, recoverMs, checkMs } = outcome!.durations;
    expect(Math.min(unpackMs, recoverMs, checkMs)).to.be.above(0);
    expect(words).to.match(
      /^completed in \d+s from backup b1, up to LSN 0\/\w+, last transaction at/,
    );
    console.log(`      ${words}`);
    expect(isNothingLeft()).to.equal(true);
    expect(sql(NUMBERS)).to.equal('1 2 3 4');
  });

  it("fails a drill if the spec's query does not return true", async () => {
    const drill = order({ query: 'select count(*) = 5 from numbers' });
    await begin(drill);
    const { problem } = (await come(drill, 'ended')).outcome!;
    expect(problem).to.deep.equal({
      reason: 'CheckFailed',
      message:
        'the validation query in the cluster file failed: the query returned "f", expected "t"',
    });
    expect(isNothingLeft()).to.equal(true);
  });

  it('rejects an unreachable target immediately and reports the recovery window', async () => {
    const early = preview({ time: '2020-01-01T00:00:00Z' });
    await begin(early);
    const { problem } = (await come(early, 'ended')).outcome!;
    expect(problem?.reason).to.equal('TargetUnreachable');
    expect(problem?.message).to.match(
      /is before the end of the oldest usable backup\. The recovery window on timeline 1 starts at/,
    );
    expect(existsSync(dataDirectory())).to.equal(false);
  });

  it('provides a read-only preview without affecting the server', async () => {
    const wanted = preview({ time: beforeFour });
    await begin(wanted);
    const { words } = await come(wanted, 'ready');
    expect(words).to.include(`restored to ${beforeFour}`);
    expect(psql(previewPort, [...PLAIN, NUMBERS])).to.equal('1 2 3');
    expect(() => psql(previewPort, [...PLAIN, 'drop table numbers'])).to.throw(/read-only/);
    expect(() => psql(previewPort, ['-U', 'postgres', ...PLAIN, NUMBERS])).to.throw(/pg_hba.conf/);
    expect(sql(NUMBERS)).to.equal('1 2 3 4');
    leader.assign('pg1', PRIMARY);
    expect((await come(wanted, 'given up')).words).to.equal('the request was cancelled');
    await until(isNothingLeft);
  });

  it('includes recent commits from the open segment in a preview', async () => {
    sql('insert into numbers values (5)');
    const beforeSix = sql(NOW);
    sql('insert into numbers values (6)');
    const wanted = preview({ time: beforeSix });
    await begin(wanted);
    await come(wanted, 'ready');
    expect(psql(previewPort, [...PLAIN, NUMBERS])).to.equal('1 2 3 4 5');
    leader.assign('pg1', PRIMARY);
    await until(isNothingLeft);
  });

  it('warns that a preview of the latest state lacks the WAL that could not be archived', async () => {
    const wordsFor = async (archivePauseMs: number | null): Promise<string> => {
      const scratchRestore = preview({ latest: true });
      leader.archivePauseMs = archivePauseMs;
      leader.assign('pg1', PRIMARY);
      await leader.until(
        'pg1',
        ({ archive }) => (archive?.pausedLeftMs === null) === (archivePauseMs === null),
      );
      sql('select txid_current()');
      await begin(scratchRestore);
      const { words } = await come(scratchRestore, 'ready');
      leader.assign('pg1', PRIMARY);
      await until(isNothingLeft);
      return words;
    };
    expect(await wordsFor(600_000)).to.include('the most recent commits may be missing');
    expect(await wordsFor(null)).not.to.include('may be missing');
  });

  for (const { step, isReached } of [
    { step: 'unpacked', isReached: () => existsSync(`${dataDirectory()}.part`) },
    { step: 'recovered', isReached: () => existsSync(join(dataDirectory(), 'postmaster.pid')) },
  ]) {
    it(`restarts if the instance manager is killed while the backup is being ${step}`, async () => {
      const drill = order();
      leader.assign('pg1', PRIMARY, { scratchRestore: drill });
      await until(isReached);
      await pg1.die();
      expect(findServerProcesses(dataDirectory())).to.deep.equal([]);
      expect(existsSync(join(scratch(), 'copy'))).to.equal(true);
      leader.forget('pg1');
      leader.assign('pg1', PRIMARY);
      await pg1.start();
      await leader.until('pg1', ({ postgres }) => postgres.state === 'primary');
      leader.assign('pg1', PRIMARY, { scratchRestore: drill });
      const { outcome } = await come(drill, 'ended');
      expect(outcome).to.deep.include({ backup: 'b1', problem: null });
      expect(isNothingLeft()).to.equal(true);
    });
  }

  it('runs a drill from a snapshot', async () => {
    const snapshot = { ...BACKUP, id: 'b2', method: 'snapshot', format: 'plain' } as const;
    leader.assign('pg1', PRIMARY, { backup: snapshot });
    await leader.until('pg1', ({ backup }) => backup?.id === 'b2' && backup.state === 'done');
    const drill = order({ backup: 'b2', query: 'select count(*) = 6 from numbers' });
    await begin(drill);
    const { outcome } = await come(drill, 'ended');
    expect(outcome).to.deep.include({ backup: 'b2', problem: null });
    expect(isNothingLeft()).to.equal(true);
  });

  it('is cancelled immediately when the server must stop', async () => {
    const wanted = preview({ immediate: true });
    await begin(wanted);
    await come(wanted, 'ready');
    leader.assign('pg1', { kind: 'stop', because: 'test' }, { scratchRestore: wanted });
    expect((await come(wanted, 'given up')).words).to.equal('the server is being stopped');
    await leader.until('pg1', ({ postgres }) => postgres.state === 'stopped');
    await until(isNothingLeft);
  });
});
