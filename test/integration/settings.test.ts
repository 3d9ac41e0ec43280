/** Tests how settings are rejected, deferred and rolled back on real servers. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { detectPostgresMajorVersion } from '../../src/adapters/postgres/new-data-directory';
import { slotName } from '../../src/core/base/names';
import { HOT_STANDBY_LIMIT_NAMES } from '../../src/core/postgres/limits';
import { compareLsn } from '../../src/core/postgres/lsn';
import { type Report, type AssignedTask } from '../../src/core/model/protocol';
import { parameterRequiresRestart } from '../../src/core/databases/parameter-changes';
import { Random } from '../sim/kernel/random';
import { eventually } from '../support/eventually';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { primaryWith, settingsWith } from './support/assignments';

const CLUSTER = 'orders';
const SMALL = { shared_buffers: '32MB', max_connections: '40' };
/** The first value of each parameter is its default. */
const RELOADABLE: Readonly<Record<string, readonly string[]>> = {
  synchronous_commit: ['on', 'off', 'local'],
  fsync: ['on', 'off'],
  full_page_writes: ['on', 'off'],
  autovacuum: ['on', 'off'],
  hot_standby_feedback: ['off', 'on'],
  wal_keep_size: ['128MB', '0', '1GB'],
  work_mem: ['4MB', '7MB'],
};

const pendingOf = ({ postgres }: Report): readonly string[] =>
  'pendingRestart' in postgres ? postgres.pendingRestart : [];
const isDone = (id: string) => (report: Report) =>
  report.restartedFor === id && (isPrimary(report) || isStreaming(report));

describe('changing the settings of running servers', () => {
  const binDirectory = findBinDirectory();
  const isAble = binDirectory !== null && runAs() !== null;
  let root: string;
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let pg2: InstanceProcess;
  let systemIdentifier = '';
  let restarts = 0;
  let generation = 0;

  /** Assigns the same parameters to both servers and optionally restarts one of them. */
  function tell(parameters: Readonly<Record<string, string>>, restarting?: 'pg1' | 'pg2'): string {
    restarts += restarting === undefined ? 0 : 1;
    generation += 1;
    const id = `r${restarts}`;
    const settings = settingsWith({ parameters });
    const restartFor = (server: string): string | null => (server === restarting ? id : null);
    const slots = [slotName('pg2')];
    leader.assign('pg1', primaryWith({ slots, restartFor: restartFor('pg1') }), {
      settings,
      generation,
    });
    const from = { server: 'pg1', host: '127.0.0.1', port: pg1.port, slot: slotName('pg2') };
    const standby: AssignedTask = {
      kind: 'standby',
      upstream: { ...from, systemIdentifier },
      slots: [],
      sync: null,
      restartFor: restartFor('pg2'),
    };
    leader.assign('pg2', standby, { settings, generation });
    return id;
  }

  async function restart(
    server: 'pg1' | 'pg2',
    parameters: Readonly<Record<string, string>>,
  ): Promise<Report> {
    const id = tell(parameters, server);
    return (await leader.until(server, isDone(id))).report;
  }

  /** Waits until pg2 has replayed all of pg1's WAL, including its parameter changes. */
  async function untilReplayed(): Promise<void> {
    const lsn = await pg1.sql('select pg_current_wal_flush_lsn()');
    await leader.until(
      'pg2',
      ({ postgres }) => postgres.state === 'standby' && compareLsn(postgres.replayedLsn, lsn) >= 0,
    );
  }

  const connections = async (server: InstanceProcess): Promise<string> =>
    await server.sql('show max_connections');

  before(async function () {
    if (!isAble) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-settings-'));
    chmodSync(root, 0o755);
    const key = randomBytes(32);
    leader = new FakeLeader(CLUSTER, key, settingsWith());
    const leaderPort = await leader.listen();
    const options = { root, cluster: CLUSTER, key, leaderPort, binDirectory };
    pg1 = new InstanceProcess({ ...options, server: 'pg1' });
    pg2 = new InstanceProcess({ ...options, server: 'pg2' });
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await pg1.start();
    const { report } = await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    if (report.volume.kind === 'tagged') systemIdentifier = report.volume.tag.systemIdentifier;
    leader.assign('pg1', primaryWith({ slots: [slotName('pg2')] }));
    await leader.until('pg1', isPrimary);
    const from = { server: 'pg1', host: '127.0.0.1', port: pg1.port, slot: slotName('pg2') };
    leader.assign('pg2', { kind: 'clone', volumeId: 'v2', from: { ...from, systemIdentifier } });
    await pg2.start();
    await leader.until('pg2', ({ volume }) => volume.kind === 'tagged');
    tell(SMALL);
    await leader.until('pg2', isStreaming);
  });

  after(async () => {
    if (!isAble) return;
    for (const each of [pg1, pg2]) await each.die();
    leader.close();
    if (process.env['KEEP'] === undefined) rmSync(root, { recursive: true, force: true });
  });

  it('agrees with PostgreSQL on which parameters need a restart', async () => {
    const known = await pg1.sql(
      "select string_agg(name, ' ' order by name) from pg_settings where context = 'postmaster'",
    );
    const version = await detectPostgresMajorVersion(binDirectory ?? '');
    const missing = known.split(' ').filter((name) => !parameterRequiresRestart(name, version));
    expect(missing).to.deep.equal([]);
    const others = await pg1.sql(
      "select string_agg(name, ' ') from pg_settings where context not in ('postmaster', 'internal')",
    );
    const wrong = others.split(' ').filter((name) => parameterRequiresRestart(name, version));
    expect(wrong).to.deep.equal([]);
  });

  it('does not let ALTER SYSTEM override the settings', async () => {
    for (const server of [pg1, pg2]) {
      const outcome = await server
        .sql("alter system set synchronous_standby_names = ''")
        .catch(String);
      expect(outcome).to.match(/ALTER SYSTEM is not allowed|could not open file "postgresql.auto/);
    }
  });

  const refused: Readonly<Record<string, Readonly<Record<string, string>>>> = {
    'could not access file "no_such_library"': { shared_preload_libraries: 'no_such_library' },
    'could not access file "no_such_hints"': {
      session_preload_libraries: 'auto_explain, no_such_hints',
    },
    'could not access file "$libdir/plugins/no_such_plugin"': {
      local_preload_libraries: 'no_such_plugin',
    },
    'must be less than': { superuser_reserved_connections: '100' },
    'invalid value for parameter "lock_timeout"': { lock_timeout: 'soon' },
    'MB of shared memory, but the node has only': { shared_buffers: '4TB' },
  };
  for (const [words, parameters] of Object.entries(refused)) {
    it(`rejects settings that would prevent startup: ${words}`, async () => {
      tell({ ...SMALL, ...parameters });
      await leader.until(
        'pg1',
        ({ problem }) => problem?.reason === 'ParameterRefused' && problem.message.includes(words),
      );
      const postmaster = pg1.postmasterPid;
      process.kill(postmaster, 'SIGKILL');
      await leader.until('pg1', (each) => isPrimary(each) && pg1.postmasterPid !== postmaster);
      tell(SMALL);
      for (const server of ['pg1', 'pg2']) {
        await leader.until(server, ({ problem }) => problem === null);
      }
      await leader.until('pg2', isStreaming);
    });
  }

  it('raises a limit on the standby first', async () => {
    const more = { ...SMALL, max_connections: '60' };
    tell(more);
    for (const server of ['pg1', 'pg2']) {
      const isTold = ({ settings }: Report): boolean => settings?.generation === generation;
      const { report } = await leader.until(server, isTold);
      expect(
        pendingOf(report),
        'the pending restart is reported together with the generation',
      ).to.include('max_connections');
    }
    await restart('pg2', more);
    await restart('pg1', more);
    expect([await connections(pg1), await connections(pg2)]).to.deep.equal(['60', '60']);
  });

  it('lowers a limit on the primary first, even if the standby restarts earlier', async () => {
    await untilReplayed();
    tell(SMALL);
    const { report } = await leader.until('pg2', (each) => each.settings?.heldBack.length === 1);
    expect(report.settings?.heldBack).to.deep.equal(['max_connections']);
    await restart('pg2', SMALL);
    expect(await connections(pg2)).to.equal('60');
    await restart('pg1', SMALL);
    expect(await connections(pg1)).to.equal('40');
    await leader.until('pg2', (each) => pendingOf(each).includes('max_connections'));
    await untilReplayed();
    const after = await restart('pg2', SMALL);
    expect(await connections(pg2)).to.equal('40');
    expect(after.settings).to.deep.include({ heldBack: [], refused: null });
  });

  it('rolls back to the previous settings if PostgreSQL fails to start', async () => {
    // No huge pages are reserved, which only an actual startup detects.
    const huge = { ...SMALL, huge_pages: 'on', work_mem: '7MB' };
    tell(huge);
    await leader.until('pg1', (each) => pendingOf(each).includes('huge_pages'));
    const id = tell(huge, 'pg2');
    await leader.until('pg2', (each) => each.settings?.refused != null);
    // The leader withdraws the restart request while the server is starting.
    tell(huge);
    const { settings } = (await leader.until('pg2', isDone(id))).report;
    expect(settings?.refused?.reason).to.equal('SettingsRolledBack');
    expect(settings?.refused?.message).to.match(/could not map anonymous shared memory/);
    expect(await pg2.sql('show huge_pages')).to.equal('try');

    const postmaster = pg1.postmasterPid;
    process.kill(postmaster, 'SIGKILL');
    const { report } = await leader.until(
      'pg1',
      (each) => isPrimary(each) && pg1.postmasterPid !== postmaster,
    );
    expect(report.settings?.refused?.reason).to.equal('SettingsRolledBack');

    tell({ ...SMALL, work_mem: '7MB' });
    for (const server of ['pg1', 'pg2']) {
      const isTold = ({ settings }: Report): boolean =>
        settings?.refused === null && settings.generation === generation;
      await leader.until(server, isTold);
    }
    await leader.until('pg2', isStreaming);
    expect(await pg1.sql('show work_mem')).to.equal('7MB');
  });

  // Regression: after a rollback, the standby had a lower limit than its primary and stayed down.
  it("keeps the primary's higher limit when rolling back a standby's settings", async () => {
    const more = { ...SMALL, max_connections: '60' };
    await restart('pg1', more);
    // The standby pauses replay when it reaches the parameter change.
    const pause = 'select pg_get_wal_replay_pause_state()';
    await eventually(async () => expect(await pg2.sql(pause)).to.equal('paused'));
    const { settings } = await restart('pg2', { ...more, huge_pages: 'on' });
    expect(settings?.refused?.reason).to.equal('SettingsRolledBack');
    expect(await connections(pg2)).to.equal('60');
    expect(await pg2.sql('show huge_pages')).to.equal('try');
  });

  it('replays the limits that the primary had while the standby was stopped', async () => {
    const random = new Random(Number(process.env['SEED'] ?? 1));
    await pg1.sql('create table edits (n integer)');
    await pg2.die();
    for (let edit = 0; edit < 3; edit += 1) {
      const name = random.pick(HOT_STANDBY_LIMIT_NAMES);
      await restart('pg1', { ...SMALL, [name]: String(random.integer(20, 140)) });
      await pg1.sql(`insert into edits values (${edit})`);
    }
    await restart('pg1', SMALL);
    await pg2.start();
    await untilReplayed();
    expect(await pg2.sql('select count(*) from edits')).to.equal('3');
  });

  it('replays such limits again after a crash, without blaming the assigned settings', async () => {
    const edits = [{ max_connections: '70' }, { max_worker_processes: '20' }];
    await restart('pg2', { ...SMALL, ...edits[0], ...edits[1] });
    for (const edit of [...edits, {}]) {
      await restart('pg1', { ...SMALL, ...edit });
      await pg1.sql('insert into edits values (9)');
      await untilReplayed();
    }
    const postmaster = pg2.postmasterPid;
    process.kill(postmaster, 'SIGKILL');
    const { report } = await leader.until(
      'pg2',
      (each) =>
        isStreaming(each) &&
        pg2.postmasterPid !== postmaster &&
        (each.settings?.refused != null || pendingOf(each).includes('max_connections')),
    );
    expect(report.settings?.refused).to.equal(null);
    expect(await pg2.sql('select count(*) from edits')).to.equal('6');
    await leader.until('pg2', ({ settings }) => settings?.heldBack.length === 0);
    await restart('pg2', SMALL);
    expect([await connections(pg2), await pg2.sql('show max_worker_processes')]).to.deep.equal([
      '40',
      '8',
    ]);
  });

  it('does not return to an earlier durability when rolling back the settings', async () => {
    const names = ['synchronous_commit', 'fsync', 'full_page_writes'];
    await restart('pg1', { ...SMALL, ...Object.fromEntries(names.map((name) => [name, 'off'])) });
    tell(SMALL);
    await leader.until('pg1', ({ settings }) => settings?.generation === generation);
    const { settings } = await restart('pg1', { ...SMALL, huge_pages: 'on' });
    expect(settings?.refused?.reason).to.equal('SettingsRolledBack');
    for (const name of names) expect(await pg1.sql(`show ${name}`), name).to.equal('on');
  });

  it('keeps reloaded settings through random reloads, restarts and failed starts', async () => {
    const random = new Random(Number(process.env['SEED'] ?? 1)).fork('rollbacks');
    const steps: string[] = [];
    for (let step = 0; step < Number(process.env['STEPS'] ?? 12); step += 1) {
      const reloadable = Object.fromEntries(
        Object.entries(RELOADABLE)
          .filter(() => random.chance(0.7))
          .map(([name, values]) => [name, random.pick(values)]),
      );
      const canStart = random.chance(0.5);
      const parameters = { ...SMALL, ...reloadable, ...(canStart ? {} : { huge_pages: 'on' }) };
      const name = random.pick(['pg1', 'pg2'] as const);
      const server = { pg1, pg2 }[name];
      const event = random.pick(['reload', 'restart', 'crash']);
      steps.push(`${event} ${name}${canStart ? '' : ' with huge pages'}`);
      tell(parameters);
      await leader.until(name, ({ settings }) => settings?.generation === generation);
      if (event === 'restart') await restart(name, parameters);
      if (event === 'crash') {
        const postmaster = server.postmasterPid;
        process.kill(postmaster, 'SIGQUIT');
        await eventually(async () => {
          await server.sql('select');
          expect(server.postmasterPid).not.to.equal(postmaster);
        });
      }
      const shown = await server.sql(
        `select json_object_agg(name, current_setting(name))
           from unnest('{${Object.keys(RELOADABLE).join()}}'::text[]) name`,
      );
      const defaults = Object.entries(RELOADABLE).map(([each, [value]]) => [each, value] as const);
      expect(JSON.parse(shown), steps.join(', ')).to.deep.equal({
        ...Object.fromEntries(defaults),
        ...reloadable,
      });
    }
  });

  it('rolls back a reloaded setting that prevents the next start', async () => {
    await restart('pg1', SMALL);
    // The file disappears after the settings have passed their check.
    const [key, certificate] = [join(root, 'tls', 'key'), join(root, 'tls', 'ca')];
    mkdirSync(join(root, 'tls'));
    const request = 'req -x509 -newkey rsa:2048 -nodes -subj /CN=ca'.split(' ');
    execFileSync('openssl', [...request, '-keyout', key, '-out', certificate], { stdio: 'pipe' });
    const parameters = { ...SMALL, ssl_ca_file: certificate, max_connections: '39' };
    tell(parameters);
    await leader.until('pg1', ({ settings }) => settings?.generation === generation);
    rmSync(certificate);
    process.kill(pg1.postmasterPid, 'SIGQUIT');
    // The postmaster removes postmaster.pid as it exits, possibly before a report says so.
    await leader.until(
      'pg1',
      (each) => isPrimary(each) && each.settings?.refused?.reason === 'SettingsRolledBack',
    );
    expect(await pg1.sql('show ssl_ca_file')).to.equal('');
  });
});
