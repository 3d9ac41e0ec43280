/** Tests recovery of real backups to every kind of target, including the failure cases. */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { replicationOriginLimit } from '../../src/core/postgres/limits';
import { type ExpectedReplayEnd } from '../../src/core/backups/restore/replay-range';
import { expect } from 'chai';
import { findServerProcesses } from '../../src/adapters/postgres/processes';
import { lagBytes } from '../support/wal-distance';
import { type RecoveryResult } from '../../src/core/backups/restore/recovery';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../src/core/backups/restore/target';
import { type RestoreTarget } from '../../src/core/model/types/restore';
import {
  formatWalFileName,
  segmentEndLsn,
  segmentNumberAtLsn,
  segmentStartLsn,
  type WalFile,
} from '../../src/core/backups/archive/wal-files';
import { advanceLsn } from '../../src/core/postgres/lsn';
import { type RecoveryWalBounds } from '../../src/instance/archive/recovery-source';
import { predictReplayEnd } from '../../src/instance/restore/expected-end';
import { type RecoveryRequest } from '../../src/instance/restore/scratch-server';
import { findRecoveryStopPoint } from '../../src/instance/restore/stop-search';
import { withWalReader } from '../../src/instance/restore/wal-records';
import { failureOf } from '../support/failure';
import { until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { Restorer, type Copy } from './support/restorer';

const SEGMENT_BYTES = 16 * 1024 ** 2;
const numberOf = (lsn: string): number => segmentNumberAtLsn(lsn, SEGMENT_BYTES);
const CONNECTIONS = 20;
const CONNECTIONS_LATER = 40;

/** The events on the original server, in chronological order. */
interface Story {
  /** An LSN within the backup. */
  readonly checkpointLsn: string;
  readonly stopLsn: string;
  /** The transaction that inserted 3, with its commit time and LSN. */
  readonly third: { readonly xid: string; readonly at: string; readonly lsn: string };
  readonly restorePoint: 'before three';
  readonly droppedAt: string;
  /** The WAL segments written after the backup, in order. */
  readonly segments: readonly string[];
  readonly endLsn: string;
}

/** A server that archives WAL with `cp`, together with its backup. */
class Original {
  readonly root: string;
  readonly data: string;
  readonly archive: string;
  readonly backup: string;
  readonly #binDirectory: string;
  readonly #identity = runAs() ?? {};

  constructor(binDirectory: string) {
    this.#binDirectory = binDirectory;
    this.root = mkdtempSync(join(tmpdir(), 'pgswarm-restore-'));
    this.#own(this.root);
    this.data = join(this.root, 'pgdata');
    this.archive = this.directory('archive');
    this.backup = join(this.root, 'backup');
    this.run('initdb', ['-D', this.data, '-U', 'postgres', '-k', '-N', '--auth=trust']);
    this.configure([
      "listen_addresses = ''",
      `unix_socket_directories = '${this.root}'`,
      'archive_mode = on',
      `archive_command = 'test ! -f ${this.archive}/%f && cp %p ${this.archive}/%f'`,
      `max_connections = ${CONNECTIONS}`,
      'track_commit_timestamp = on',
      // The temporary server must not inherit these settings.
      "primary_conninfo = 'host=/nowhere'",
      "restore_command = 'false'",
    ]);
  }

  get version(): number {
    return Number(readFileSync(join(this.data, 'PG_VERSION'), 'utf8'));
  }

  directory(name: string): string {
    const path = join(this.root, name);
    mkdirSync(path);
    this.#own(path);
    return path;
  }

  configure(lines: readonly string[]): void {
    appendFileSync(join(this.data, 'postgresql.conf'), `${lines.join('\n')}\n`);
  }

  start(): void {
    this.run('pg_ctl', ['-D', this.data, '-w', '-l', join(this.root, 'log'), 'start']);
  }

  stop(): void {
    if (existsSync(join(this.data, 'postmaster.pid'))) {
      this.run('pg_ctl', ['-D', this.data, '-m', 'fast', 'stop']);
    }
  }

  sql(text: string): string {
    const options = ['-X', '-A', '-t', '-q', '-U', 'postgres', '-d', 'postgres', '-h', this.root];
    return this.run('psql', [...options, '-c', text]).trim();
  }

  async switchWal(): Promise<string> {
    const segment = this.sql('select pg_walfile_name(pg_current_wal_lsn())');
    this.sql('select pg_switch_wal()');
    await until(() => existsSync(join(this.archive, segment)));
    return segment;
  }

  async live(): Promise<Story> {
    // PostgreSQL's default limit is ten replication origins.
    this.configure([`${replicationOriginLimit(this.version).name} = 11`]);
    this.start();
    this.sql("select pg_replication_origin_create('o' || n) from generate_series(1, 11) n");
    this.sql("select pg_replication_origin_advance(roname, '0/1') from pg_replication_origin");
    this.sql('create table numbers (n int primary key); insert into numbers values (1)');
    const options = ['-U', 'postgres', '-h', this.root, '-X', 'none', '-c', 'fast'];
    this.run('pg_basebackup', ['-D', this.backup, ...options]);
    const label = readFileSync(join(this.backup, 'backup_label'), 'utf8');
    const manifest = readFileSync(join(this.backup, 'backup_manifest'), 'utf8');
    this.sql('insert into numbers values (2)');
    this.sql("select pg_create_restore_point('before three')");
    const xid = this.sql('insert into numbers values (3) returning pg_current_xact_id()');
    const lsn = this.sql('select pg_current_wal_lsn()');
    const time = `to_char(pg_xact_commit_timestamp('${xid}') at time zone 'UTC',`;
    const at = this.sql(`select ${time} 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`);
    const first = await this.switchWal();
    this.sql('insert into numbers values (4)');
    const second = await this.switchWal();
    this.sql('drop table numbers');
    const droppedAt = this.sql('select now()');
    const third = await this.switchWal();
    this.stop();
    this.configure([`max_connections = ${CONNECTIONS_LATER}`]);
    this.start();
    this.sql('create table later ()');
    const fourth = await this.switchWal();
    const endLsn = this.sql('select pg_current_wal_lsn()');
    this.stop();
    return {
      checkpointLsn: /^CHECKPOINT LOCATION: (\S+)$/m.exec(label)![1]!,
      stopLsn: /"End-LSN": "(\S+)"/.exec(manifest)![1]!,
      third: { xid, at, lsn },
      restorePoint: 'before three',
      droppedAt,
      segments: [first, second, third, fourth],
      endLsn,
    };
  }

  /** Returns the path of a modified copy of the archive. */
  archiveWith(name: string, change: (path: string) => void): string {
    const path = join(this.root, name);
    execFileSync('cp', ['-a', this.archive, path]);
    change(path);
    return path;
  }

  run(name: string, programArguments: readonly string[]): string {
    return execFileSync(join(this.#binDirectory, name), programArguments, {
      ...this.#identity,
      cwd: '/',
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  }

  #own(path: string): void {
    const { uid, gid } = this.#identity;
    if (uid !== undefined && gid !== undefined) chownSync(path, uid, gid);
  }
}

const reaching = (lsn: string): ExpectedReplayEnd => ({ timeline: 1, lsn, maxLsn: null });

describe('recovery on a temporary server', () => {
  const binDirectory = findBinDirectory() ?? '';
  let original: Original;
  let story: Story;
  let restorer: Restorer;
  let copy: Copy;
  const cleanUp: (() => void | Promise<void>)[] = [];

  before(async function () {
    if (binDirectory === '' || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    original = new Original(binDirectory);
    cleanUp.unshift(() => rmSync(original.root, { recursive: true }));
    cleanUp.unshift(() => original.stop());
    story = await original.live();
    const socket = join(original.directory('run'), 'throwaway');
    const scratch = original.directory('scratch');
    copy = { backup: original.backup, scratch, socket, binDirectory };
    restorer = await Restorer.begin();
    cleanUp.unshift(async () => await restorer.kill());
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  const dataDirectory = (): string => join(copy.scratch, 'copy', 'pgdata');
  const from = (archive: string): string => `cp ${archive}/%f %p`;

  function targetOf(document: RecoveryTargetDocument): RestoreTarget {
    const parsed = parseRecoveryTarget(document);
    if (parsed.kind === 'target') return parsed.target;
    throw new Error(JSON.stringify(parsed.findings));
  }

  const walOf = (): RecoveryWalBounds => ({
    timeline: 1,
    segmentBytes: SEGMENT_BYTES,
    segments: [
      { timeline: 1, from: numberOf(story.checkpointLsn), to: numberOf(story.endLsn) - 1 },
    ],
    endLsn: segmentStartLsn(numberOf(story.endLsn), SEGMENT_BYTES),
    histories: {},
  });

  const requestFor = (
    document: RecoveryTargetDocument,
    changes: Partial<RecoveryRequest> = {},
  ): RecoveryRequest => ({
    target: targetOf(document),
    restoreCommand: from(original.archive),
    expected: reaching('0/0'),
    wal: walOf(),
    isBehindAll: false,
    ...changes,
  });

  const recover = (
    document: RecoveryTargetDocument,
    changes: Partial<RecoveryRequest> = {},
  ): Promise<RecoveryResult> => restorer.recover(copy, requestFor(document, changes));

  /** Reads from the WAL where recovery must end, as a plan does. */
  async function predict(
    document: RecoveryTargetDocument,
    stopLsn = story.stopLsn,
  ): Promise<ExpectedReplayEnd> {
    const [target, wal] = [{ ...targetOf(document), timeline: 1 }, walOf()];
    const archive = {
      fetchForRestore: async (file: WalFile, path: string) =>
        await copyFile(join(original.archive, formatWalFileName(file)), path).then(() => true),
    };
    const range = { ...wal, fromLsn: stopLsn, last: numberOf(story.endLsn) - 1 };
    const expected = await withWalReader(
      { archive, scratch: original.root, binDirectory },
      async (records) => {
        const stop = (await findRecoveryStopPoint(records, range, target)) ?? undefined;
        const recovery = { target, wal, backup: { stopLsn }, isBehindAll: false, stop };
        return await predictReplayEnd(recovery, records);
      },
    );
    if ('because' in expected) throw new Error(expected.because);
    return expected;
  }

  async function numbers(): Promise<string> {
    const there = "select to_regclass('public.numbers') is not null as is_there";
    const { is_there } = await restorer.ask<{ is_there: boolean }>(there);
    if (!is_there) return 'dropped';
    const all = "select string_agg(n::text, ' ' order by n) as all from public.numbers";
    return (await restorer.ask<{ all: string }>(all)).all;
  }

  function expectNothingLeft(): void {
    expect(findServerProcesses(dataDirectory())).to.deep.equal([]);
    expect(readdirSync(copy.scratch)).to.deep.equal([]);
    expect(existsSync(copy.socket)).to.equal(false);
  }

  describe('to a target', () => {
    afterEach(async () => {
      await restorer.remove();
      expectNothingLeft();
    });

    const rows: readonly (readonly [string, () => RecoveryTargetDocument, string])[] = [
      ['the end of the backup', () => ({ immediate: true }), '1'],
      ['a restore point', () => ({ name: story.restorePoint }), '1 2'],
      ['a transaction', () => ({ xid: story.third.xid }), '1 2 3'],
      ['just before a transaction', () => ({ xid: story.third.xid, exclusive: true }), '1 2'],
      ['the time of a commit', () => ({ time: story.third.at }), '1 2 3'],
      [
        'just before the time of a commit',
        () => ({ time: story.third.at, exclusive: true }),
        '1 2',
      ],
      ['just before an LSN', () => ({ lsn: story.third.lsn, exclusive: true }), '1 2 3'],
      ['the LSN of a segment switch', () => ({ lsn: story.third.lsn }), '1 2 3'],
      [
        'an LSN within a record',
        () => ({ lsn: advanceLsn(story.third.lsn, -8), exclusive: true }),
        '1 2 3',
      ],
      [
        'just before the first record of a segment',
        () => ({ lsn: segmentEndLsn(numberOf(story.third.lsn), SEGMENT_BYTES), exclusive: true }),
        '1 2 3',
      ],
      [
        'the end of the WAL, across an increase of max_connections',
        () => ({ latest: true }),
        'dropped',
      ],
    ];
    for (const [name, target, expected] of rows) {
      it(name, async () => {
        const recovery = await recover(target(), { expected: await predict(target()) });
        expect(recovery).to.deep.include({ end: 'promoted', problem: null });
        expect(await numbers()).to.equal(expected);
        expect(recovery.restoredTo.timeline).to.equal(2);
      });
    }

    for (const [name, target] of rows.slice(0, -1)) {
      it(`fails if replay continues past ${name}`, async () => {
        const fourth = segmentEndLsn(numberOf(story.third.lsn) + 1, SEGMENT_BYTES);
        const { problem } = await recover({ lsn: fourth }, { expected: await predict(target()) });
        expect(await numbers()).to.equal('1 2 3 4');
        expect(problem?.message).to.include('replay continued to');
      });
    }

    for (const [name, isExclusive] of [
      ['one record too early', true],
      ['one record too late', false],
    ] as const) {
      it(`fails if replay to an LSN ends ${name}`, async () => {
        const { lsn } = story.third;
        const expected = await predict({ lsn, exclusive: !isExclusive });
        const { problem } = await recover({ lsn, exclusive: isExclusive }, { expected });
        expect(problem?.message).to.include(isExclusive ? 'replay ended at' : 'replay continued');
      });
    }

    it('fails if replay continues past the planned WAL', async () => {
      const wal = { ...walOf(), endLsn: story.third.lsn };
      const { problem } = await recover({ latest: true }, { wal });
      expect(problem?.message).to.include('replay continued to');
    });

    // A standby's backup can end after the position at which it becomes consistent.
    it('the recorded end of a backup that is consistent earlier', async () => {
      const expected = await predict({ immediate: true }, story.third.lsn);
      expect((await recover({ immediate: true }, { expected })).problem).to.equal(null);
      expect(await numbers()).to.equal('1 2 3');
    });

    it('the end of a backup that no record follows', async () => {
      const archive = original.archiveWith('backup-only', (path) => {
        for (const name of story.segments) rmSync(join(path, name));
      });
      const stopLsn = segmentEndLsn(numberOf(story.stopLsn), SEGMENT_BYTES);
      const expected = await predict({ immediate: true }, stopLsn);
      const changes = { expected, restoreCommand: from(archive) };
      expect((await recover({ immediate: true }, changes)).problem).to.equal(null);
      expect(await numbers()).to.equal('1');
    });

    it('reports the position reached', async () => {
      const recovery = await recover({ xid: story.third.xid });
      const { lsn, at } = recovery.restoredTo;
      expect(at).to.equal(story.third.at);
      // PostgreSQL may have written its own records right after the commit.
      expect(lagBytes(story.third.lsn, lsn!)).to.be.below(1000);
      expect(recovery.message).to.equal(
        `restored to transaction ${story.third.xid} (LSN ${lsn!}, last transaction at ${at!})`,
      );
    });

    it('is isolated from other users and servers', async () => {
      await recover({ latest: true });
      const settings = `select
        current_setting('listen_addresses') as listen, current_setting('archive_mode') as archive,
        current_setting('primary_conninfo') as upstream, current_setting('port') as port,
        current_setting('max_logical_replication_workers') as subscribers`;
      expect(await restorer.ask(settings)).to.deep.equal({
        listen: '',
        archive: 'off',
        upstream: '',
        port: '5432',
        subscribers: '0',
      });
      // The new timeline must not appear in the original archive.
      expect(readdirSync(original.archive).filter((name) => name.endsWith('.history'))).to.be.empty;
      // Root can access the socket directory, but peer authentication rejects it.
      const asRoot = ['-X', '-U', 'postgres', '-h', copy.socket, '-p', '5432', '-c', 'select 1'];
      if (process.getuid?.() === 0) {
        expect(() => execFileSync(join(binDirectory, 'psql'), asRoot, { stdio: 'pipe' })).to.throw(
          /Peer authentication failed/,
        );
      }
    });
  });

  describe('that cannot succeed', () => {
    afterEach(async () => {
      await restorer.remove();
      expectNothingLeft();
    });

    interface Row {
      readonly name: string;
      readonly target: () => RecoveryTargetDocument;
      readonly archive?: (path: string) => void;
      readonly end: RecoveryResult['end'];
      readonly reason: string;
      readonly says: () => readonly string[];
    }
    const remove = (index: number) => (path: string) => rmSync(join(path, story.segments[index]!));
    /** Corrupts a segment's first record, which follows the first page header. */
    const damage = (index: number) => (path: string) => {
      const file = join(path, story.segments[index]!);
      const bytes = readFileSync(file);
      bytes.fill(0xff, 40, 80);
      writeFileSync(file, bytes);
    };
    const cut = (index: number) => (path: string) => {
      const file = join(path, story.segments[index]!);
      writeFileSync(file, readFileSync(file).subarray(0, 100_000));
    };
    const rows: readonly Row[] = [
      {
        name: 'an LSN before the end of the backup',
        target: () => ({ lsn: story.checkpointLsn }),
        end: 'exited',
        reason: 'TargetTooEarly',
        says: () => ['is before the end of the backup'],
      },
      {
        name: 'a time after the last transaction',
        target: () => ({ time: '2100-01-01T00:00:00Z' }),
        end: 'exited',
        reason: 'TargetNotReached',
        says: () => [
          'ended before the recovery target (2100-01-01T00:00:00Z) was reached',
          'or the target "latest"',
        ],
      },
      {
        name: 'an unknown restore point',
        target: () => ({ name: 'after three' }),
        end: 'exited',
        reason: 'TargetNotReached',
        says: () => [
          'ended before the recovery target (restore point "after three") was reached',
          'Check the restore point name',
        ],
      },
      {
        name: 'a transaction from before the backup',
        target: () => ({ xid: '3' }),
        end: 'exited',
        reason: 'TargetNotReached',
        says: () => ['ended before the recovery target (transaction 3) was reached'],
      },
      {
        name: 'an LSN after a missing segment',
        target: () => ({ lsn: story.endLsn }),
        archive: remove(1),
        end: 'exited',
        reason: 'WalMissing',
        says: () => [`the next required file is ${story.segments[1]!}`, 'last transaction at'],
      },
      {
        name: 'the end of the WAL after a missing segment',
        target: () => ({ latest: true }),
        archive: remove(1),
        end: 'promoted',
        reason: 'WalMissing',
        says: () => [`the next required file is ${story.segments[1]!}`],
      },
      {
        name: 'an LSN after a corrupt segment',
        target: () => ({ lsn: story.endLsn }),
        archive: damage(1),
        end: 'exited',
        reason: 'WalDamaged',
        says: () => [story.segments[1]!],
      },
      {
        name: 'the end of the WAL after a corrupt segment',
        target: () => ({ latest: true }),
        archive: damage(1),
        end: 'promoted',
        reason: 'WalDamaged',
        says: () => [story.segments[1]!],
      },
      {
        name: 'the end of the WAL after a truncated segment',
        target: () => ({ latest: true }),
        archive: cut(1),
        end: 'exited',
        reason: 'WalDamaged',
        says: () => ['100000 instead of 16777216'],
      },
      {
        name: 'a backup without its WAL',
        target: () => ({ immediate: true }),
        archive: (path) => {
          for (const name of readdirSync(path)) rmSync(join(path, name));
        },
        end: 'exited',
        reason: 'WalMissing',
        says: () => ['WAL at the start of the backup', 'Recovery replayed no WAL'],
      },
      {
        name: 'a timeline that does not exist',
        target: () => ({ latest: true, timeline: 7 }),
        end: 'exited',
        reason: 'TimelineUnreachable',
        says: () => ['recovery target timeline 7 does not exist'],
      },
    ];
    for (const { name, target, archive, end, reason, says } of rows) {
      it(name, async () => {
        const path =
          archive === undefined
            ? undefined
            : original.archiveWith(name.replaceAll(/\W/g, '-'), archive);
        const recovery = await recover(target(), {
          expected: reaching(story.endLsn),
          ...(path === undefined ? {} : { restoreCommand: from(path) }),
        });
        expect(recovery.problem?.reason, recovery.message).to.equal(reason);
        expect(recovery.end).to.equal(end);
        for (const words of says()) expect(recovery.message).to.include(words);
      });
    }

    it('an unavailable archive is not mistaken for the end of the WAL', async () => {
      const recovery = await recover(
        { latest: true },
        {
          restoreCommand: `test %f != ${story.segments[1]!} || { echo "no peer answers" >&2; exit 126; }; ${from(original.archive)}`,
        },
      );
      expect(recovery).to.deep.include({ end: 'exited' });
      expect(recovery.problem?.reason).to.equal('ArchiveUnavailable');
      expect(recovery.message).to.include('no peer answers').and.include(story.segments[1]!);
    });

    it("a copy that links to the original server's files is never started", async () => {
      const backup = join(original.root, 'with-tablespace');
      execFileSync('cp', ['-a', original.backup, backup]);
      symlinkSync(original.archive, join(backup, 'pg_tblspc', '16400'));
      const order = requestFor({ latest: true });
      const { code, message } = await failureOf(restorer.recover({ ...copy, backup }, order));
      expect(code).to.equal('ForeignFiles');
      expect(message).to.include('pg_tblspc/16400').and.include(original.archive);
    });
  });

  describe('that is interrupted', () => {
    const hangs = (): string =>
      `if test %f = ${story.segments[1]!}; then touch ${copy.scratch}/copy/asked; exec sleep 1000; fi; ${from(original.archive)}`;
    const isAsked = (): boolean => existsSync(join(copy.scratch, 'copy', 'asked'));
    const hanging = () => requestFor({ latest: true }, { restoreCommand: hangs() });

    it('leaves nothing behind when cancelled', async () => {
      const failure = failureOf(restorer.recover(copy, hanging()));
      await until(isAsked);
      await restorer.callOff();
      expect((await failure).message).to.match(/abort/i);
      await restorer.remove();
      expectNothingLeft();
    });

    for (const { name, begin } of [
      {
        name: 'replays',
        begin: async () => {
          void restorer.recover(copy, hanging());
          await until(isAsked);
        },
      },
      {
        name: 'is open for inspection',
        begin: async () => {
          await recover({ name: story.restorePoint });
        },
      },
    ]) {
      it(`stops if the instance manager is killed while the server ${name}, and is cleaned up on restart`, async () => {
        await begin();
        expect(findServerProcesses(dataDirectory())).not.to.be.empty;
        await restorer.kill();
        await until(() => findServerProcesses(dataDirectory()).length === 0);
        restorer = await Restorer.begin();
        await restorer.clear(copy.scratch);
        expect(readdirSync(copy.scratch)).to.deep.equal([]);
        // The next recovery reuses the same directory.
        expect(await recover({ name: story.restorePoint })).to.deep.include({ end: 'promoted' });
        await restorer.remove();
        expectNothingLeft();
      });
    }

    it('is stopped and removed by a new instance manager if the watchdog has not acted yet', async () => {
      await recover({ name: story.restorePoint });
      const next = await Restorer.begin();
      await next.clear(copy.scratch);
      await next.kill();
      expect(findServerProcesses(dataDirectory())).to.deep.equal([]);
      await restorer.remove();
      expectNothingLeft();
    });
  });

  describe('as a drill', () => {
    const order = (
      changes: {
        readonly archive?: string;
        readonly expect?: string;
        readonly query?: string;
        readonly role?: string;
      } = {},
    ) => ({
      ...requestFor({ latest: true }),
      restoreCommand: from(changes.archive ?? original.archive),
      expected: reaching(story.endLsn),
      queries: [
        {
          name: 'databases',
          database: 'postgres',
          role: changes.role ?? 'postgres',
          query: changes.query ?? "select count(*) from pg_class where relname = 'later'",
          expect: changes.expect ?? '1',
        },
      ],
    });

    /** Before PostgreSQL 17, pg_check_visible can report correct bits as wrong. */
    const checkNames = (): readonly string[] => [
      'table and index integrity check (pg_amcheck)',
      ...(original.version >= 17 ? ['visibility map check (pg_visibility)'] : []),
      'databases',
    ];

    it('checks every table, runs the query and cleans up', async () => {
      const report = await restorer.drill(copy, order());
      expect(report.problem).to.equal(null);
      expect(report.checks.map(({ name, passed }) => ({ name, passed }))).to.deep.equal(
        checkNames().map((name) => ({ name, passed: true })),
      );
      expect(report.restoredTo?.timeline).to.equal(2);
      const { unpackMs, recoverMs, checkMs } = report.durations;
      expect(Math.min(unpackMs, recoverMs, checkMs)).to.be.above(0);
      console.log(`      unpack ${unpackMs} ms, recover ${recoverMs} ms, check ${checkMs} ms`);
      expectNothingLeft();
    });

    it('fails if the query returns an unexpected result', async () => {
      const report = await restorer.drill(copy, order({ expect: '2' }));
      expect(report.problem).to.deep.equal({
        reason: 'CheckFailed',
        message: 'databases failed: the query returned "1", expected "2"',
      });
      expectNothingLeft();
    });

    it('runs the query as the given role and does not execute psql commands', async () => {
      const role = 'pg_monitor';
      const asked = await restorer.drill(copy, order({ role, query: 'select 1' }));
      expect(asked.problem?.message).to.include('role "pg_monitor" is not permitted to log in');
      const query = '\\! touch /tmp/pgswarm-was-here';
      const { problem } = await restorer.drill(copy, order({ query }));
      expect(problem?.message).to.include('syntax error at or near "\\"');
      expect(existsSync('/tmp/pgswarm-was-here')).to.equal(false);
    });

    it('fails if the WAL has a gap, but still checks the restored data', async () => {
      const archive = original.archiveWith('hole', (path) =>
        rmSync(join(path, story.segments[2]!)),
      );
      const report = await restorer.drill(copy, order({ archive }));
      expect(report.problem?.reason).to.equal('WalMissing');
      expect(report.checks.map(({ name }) => name)).to.deep.equal(checkNames());
      expectNothingLeft();
    });

    describe('with a corrupt table', () => {
      let backup: string;

      before(() => {
        backup = join(original.root, 'damaged');
        execFileSync('cp', ['-a', original.backup, backup]);
        // Corrupt the second page of pg_depend, which is not read during startup or login.
        const heap = join(backup, 'base', '5', '2608');
        const bytes = readFileSync(heap);
        bytes.fill(0xff, 8192 + 4000, 8192 + 4100);
        writeFileSync(heap, bytes);
      });

      it('detects the corruption with pg_amcheck', async () => {
        const { problem, checks } = await restorer.drill({ ...copy, backup }, order());
        expect(problem?.reason).to.equal('CheckFailed');
        expect(problem?.message).to.match(/invalid page|checksum/);
        expect(checks.map(({ passed }) => passed)).to.deep.equal([false, true]);
        expectNothingLeft();
      });

      it('detects the corruption by reading every table if pg_amcheck is missing', async () => {
        const programs = original.directory('programs');
        for (const name of readdirSync(binDirectory).filter((each) => each !== 'pg_amcheck')) {
          symlinkSync(join(binDirectory, name), join(programs, name));
        }
        const without = { ...copy, backup, binDirectory: programs };
        const { checks } = await restorer.drill(without, order());
        expect(checks.map(({ name, passed }) => `${name}: ${String(passed)}`)).to.deep.equal([
          'full scan of all tables in database postgres: false',
          'full scan of all tables in database template1: true',
          'databases: true',
        ]);
        expect(checks[0]!.detail).to.match(/^pg_depend: invalid page/);
        expectNothingLeft();
      });
    });

    it('reports why it could not start', async () => {
      const report = await restorer.drill({ ...copy, backup: '/nowhere' }, order());
      expect(report.problem?.message).to.include('/nowhere');
      expect(report.restoredTo).to.equal(null);
      expectNothingLeft();
    });
  });
});
