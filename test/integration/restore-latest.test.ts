/** Restores to "latest" from damaged archives: each returns all rows, or names a target that works. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { buildBootstrapRestoreConfig } from '../../src/core/backups/restore/bootstrap';
import { DRILL_RECOVERY_TARGET } from '../../src/core/backups/restore/scratch-restore';
import { eventually } from '../support/eventually';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';
import { RestoringServer } from './support/restoring-server';
import { primaryWith, settingsWith } from './support/assignments';

type Target = Parameters<typeof buildBootstrapRestoreConfig>[0]['target'];

const ROWS = `select string_agg(n::text, ' ' order by n) from numbers`;
const ARCHIVE = { archive: { compression: 'gzip', timeoutMs: 300_000 } } as const;
const PAGE_BYTES = 8192;

function suggestedTarget(message = ''): Target {
  const [, lsn, timeline, exclusive] =
    /--lsn (\S+) --timeline (\d+)( --exclusive)?/.exec(message) ?? [];
  if (lsn === undefined) throw new Error(`no target is suggested: ${message}`);
  return { lsn, timeline: Number(timeline), exclusive: exclusive !== undefined };
}

function find(archive: string, name: string): string {
  const paths = readdirSync(archive, { recursive: true, encoding: 'utf8' });
  const path = paths.find((each) => basename(each).startsWith(`${name}-`));
  if (path === undefined) throw new Error(`${name} is not archived`);
  return join(archive, path);
}

/** Replaces a segment with its first pages, as if it were still being written. */
function reopen(archive: string, name: string, pages: number): void {
  const path = find(archive, name);
  const content = gunzipSync(readFileSync(path)).subarray(0, pages * PAGE_BYTES);
  const folder = join(path, '../../../open');
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, name), content);
  rmSync(path);
}

describe('a restore to latest', function () {
  const binDirectory = findBinDirectory() ?? '';
  const cleanUp: (() => Promise<void>)[] = [];
  let server: RestoringServer;
  let ownArchive: string;
  let [first, second, third] = ['', '', ''];
  let copies = 0;

  /** Commits a row, followed by a record of many pages, and returns the archived segment's name. */
  const write = async (n: number): Promise<string> => {
    await server.pg1.sql(`insert into numbers values (${n})`);
    await server.pg1.sql(`select pg_logical_emit_message(false, 'x', repeat('x', 2000000))`);
    const name = await server.pg1.sql('select pg_walfile_name(pg_switch_wal())');
    await eventually(async () => await Promise.resolve(find(ownArchive, name)));
    return name;
  };

  /** Restores a damaged copy of the archive into a new cluster, following the hint if it is refused. */
  const restoreCopy = async (damage: (archive: string) => void): Promise<string> => {
    const root = join(dirname(server.pg1.home), `copy${(copies += 1)}`);
    const source = join(root, 'source');
    mkdirSync(root);
    execFileSync('cp', ['-a', ownArchive, source]);
    for (const name of readdirSync(source).filter((each) => /^\d+$/.test(each))) {
      rmSync(join(source, name, 'open'), { recursive: true, force: true });
    }
    damage(source);
    const leader = new FakeLeader('copy', randomBytes(32), settingsWith());
    const leaderPort = await leader.listen();
    const instance = new InstanceProcess({
      root,
      cluster: 'copy',
      server: 'pg1',
      key: leader.key,
      leaderPort,
      binDirectory,
    });
    const restore = (target: Target): void => {
      const order = buildBootstrapRestoreConfig({ volume: 'source', target });
      leader.assign('pg1', { kind: 'initialise', volumeId: 'v1', restore: order });
    };
    try {
      instance.variables = { PGSWARM_SOURCE_DIR: source };
      await instance.start();
      restore({ latest: true });
      const { report } = await leader.until(
        'pg1',
        ({ volume, problem }) => volume.kind === 'tagged' || problem !== null,
        90_000,
      );
      if (report.problem !== null) restore(suggestedTarget(report.problem.message));
      await leader.until('pg1', ({ volume }) => volume.kind === 'tagged', 90_000);
      leader.assign('pg1', primaryWith());
      await leader.until('pg1', isPrimary);
      return `${report.problem?.reason ?? 'complete'}: ${await instance.sql(ROWS)}`;
    } finally {
      await instance.die();
      leader.close();
    }
  };

  before(async function () {
    if (binDirectory === '' || runAs() === null) this.skip();
    server = await RestoringServer.begin(binDirectory, ARCHIVE);
    cleanUp.push(async () => await server.end());
    ownArchive = join(server.pg1.home, 'archive');
    await server.pg1.sql('create table numbers (n int)');
    await server.backUp();
    first = await write(1);
    second = await write(2);
    third = await write(3);
  });

  after(async () => {
    for (const step of cleanUp) await step();
  });

  it('accepts an open segment that ends within a record', async () => {
    expect(await restoreCopy((archive) => reopen(archive, third, 100))).to.equal('complete: 1 2 3');
  });

  it('refuses an open segment that is followed by another', async () => {
    const result = await restoreCopy((archive) => {
      for (const name of [second, third]) reopen(archive, name, 100);
    });
    expect(result).to.equal('WalMissing: 1 2');
  });

  it('prefers the WAL in a backup to a shorter open segment', async () => {
    const result = await restoreCopy((archive) => {
      const paths = readdirSync(archive, { recursive: true, encoding: 'utf8' });
      const label = basename(paths.find((path) => path.includes('.backup-'))!);
      reopen(archive, label.slice(0, label.indexOf('.')), 64 / PAGE_BYTES);
      rmSync(find(archive, first));
    });
    expect(result).to.equal('WalMissing: ');
  });

  it('fails at a corrupt segment', async () => {
    expect(await restoreCopy((archive) => truncateSync(find(archive, second), 99))).to.equal(
      'WalDamaged: 1',
    );
  });

  it('includes the segment in use in a drill', async () => {
    await server.pg1.sql('create table late as select 7 as n; grant select on late to app', {
      database: 'app',
    });
    const query = 'select n = 7 from late';
    const scratchRestore = {
      id: 'd1',
      kind: 'drill',
      isRemote: false,
      upgrade: null,
      isForDump: false,
      target: DRILL_RECOVERY_TARGET,
      backup: null,
      query,
    } as const;
    server.leader.assign('pg1', primaryWith(), { scratchRestore });
    const { report } = await server.leader.until(
      'pg1',
      (each) => each.scratchRestore?.state === 'ended',
      90_000,
    );
    expect(report.scratchRestore?.outcome?.problem).to.equal(null);
  });

  it('does not report success in place if replay ends early', async () => {
    // The pause keeps the scrub from finding the damage before replay does.
    server.leader.archivePauseMs = 600_000;
    await server.leader.until('pg1', ({ archive }) => archive?.pausedLeftMs != null);
    truncateSync(find(ownArchive, third), 99);
    const { restored } = await server.restore(server.wish({ latest: true }));
    server.leader.archivePauseMs = null;
    expect(restored?.state).to.equal('ended');
    expect(restored?.remark).to.include(`damaged WAL files (segment ${third})`);
    const wish = server.wish(suggestedTarget(restored?.remark));
    expect((await server.restore(wish)).restored?.state).to.equal('reached');
    await server.accept(wish);
    expect(await server.rows(ROWS)).to.equal('1 2');
  });

  it('needs the newest history file only until there is a backup on its timeline', async () => {
    const removeHistory = (archive: string): void => rmSync(find(archive, '00000002.history'));
    await write(4);
    expect(await restoreCopy(removeHistory)).to.equal('WalMissing: 1 2');
    await server.backUp();
    await write(5);
    expect(await restoreCopy(removeHistory)).to.equal('complete: 1 2 4 5');
  });
});
