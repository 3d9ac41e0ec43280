import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { decide } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { buildCreateDatabaseStatement } from '../../../../src/core/migration/import/database-statements';
import {
  findCopyObstacles,
  findVersionObstacle,
} from '../../../../src/core/migration/import/obstacles';
import { buildImportedRoleStatements } from '../../../../src/core/migration/import/role-statements';
import {
  type InspectedSource,
  type SourceDatabase,
  type SourceRole,
} from '../../../../src/core/migration/import/source';
import { parseSourceAddress } from '../../../../src/core/migration/import/source-address';
import {
  buildImportStatus,
  describeClosedImport,
} from '../../../../src/core/migration/import/status';
import { setImportPhase } from '../../../../src/core/model/import-task';
import { type ImportReport, type ImportTask } from '../../../../src/core/model/types/import';
import { admitMd5Passwords } from '../../../../src/core/databases/access/hba-file';
import { type Assignment } from '../../../../src/core/model/protocol';
import { isRecoverySourceMissing } from '../../../../src/core/availability/recovery-files/identity';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { IDENTITY_DEFAULTS, type RoleChange } from '../../../../src/core/model/state';
import { diffServiceSpec } from '../../../../src/core/swarm/services/diff';
import { findServiceDrifts } from '../../../../src/core/swarm/services/drift';
import { mergeUserSettings } from '../../../../src/core/swarm/services/user-settings';
import { createClosureTracker } from '../../../../src/instance/endpoint-report';
import {
  afterRecord,
  empty,
  round,
  running,
  spec as defaultSpec,
  settle,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';
import { finishRoleChange } from '../../../../src/core/reconcile/transitions/role-changes';

const bootstrap = { import: { secret: 'old', follow: true, jobs: 2 } };
const copied = running({ bootstrap, failover: { ...defaultSpec().failover, mode: 'automatic' } });

function assignmentOf(situation: ClusterSnapshot, server = 'pg1'): Assignment {
  const view = buildClusterView(situation, situation.state!);
  return buildAssignment(
    view,
    view.servers.find(({ name }) => name === server)!,
  );
}

/** Makes the primary answer its current order. */
const answer = (situation: ClusterSnapshot, report: Partial<ImportReport>): ClusterSnapshot =>
  withReport(situation, 'pg1', {
    import: {
      notes: ['a note'],
      state: 'working',
      message: 'busy',
      order: assignmentOf(situation).import!,
      ...report,
    },
  });

const withTask = (situation: ClusterSnapshot, changes: Partial<ImportTask>): ClusterSnapshot =>
  withState(situation, { import: { ...situation.state!.import!, ...changes } });

function readiness(situation: ClusterSnapshot): string {
  const { conditions } = buildClusterStatus(
    buildClusterView(situation, situation.state!),
    decide(situation),
  );
  const { status, reason } = conditions.find(({ type }) => type === 'Ready')!;
  return status === 'True' ? 'ready' : reason;
}

const describeAccess = (situation: ClusterSnapshot): string =>
  ['pg1', 'pg2']
    .map((name) => (assignmentOf(situation, name).settings.isClosed ? 'closed' : 'open'))
    .join(' ');

describe("an import's rules", () => {
  const isFollowing = afterRecord(answer(copied, { state: 'following', lagBytes: 0 }));
  const isDrained = answer(
    afterRecord(withTask(isFollowing, { cutover: { id: 'c1', timeoutMs: 30_000 } })),
    { state: 'drained' },
  );

  it('open the cluster if its data shows a cutover that a rolled-back record lacks', () => {
    for (const phase of ['following', 'cancelling'] as const) {
      const stale = answer(withTask(isFollowing, { phase }), {
        state: 'complete',
        isCutOver: true,
      });
      expect(describeAccess(afterRecord(stale)), phase).to.equal('open open');
    }
  });

  it('return to following if the source was reopened before the primary admitted clients', () => {
    const opened = afterRecord(isDrained);
    const reverted = afterRecord(answer(opened, { state: 'failed', isSourceOpen: true }));
    expect(describeAccess(reverted)).to.equal('closed closed');
    expect(assignmentOf(reverted).import).to.deep.equal({ kind: 'follow', reopensAfter: 'c1' });
    expect(reverted.state!.import!.lastCutover!.problem).to.include('the cutover failed');
  });

  it('reopen the source if an older CLI pauses the cluster during a cutover', () => {
    const paused = withState(isDrained, { paused: { by: 'ann', since: isDrained.now } });
    expect(assignmentOf(afterRecord(paused)).import).to.deep.equal({
      kind: 'follow',
      reopensAfter: 'c1',
    });
  });

  const following = afterRecord(answer(copied, { state: 'following', lagBytes: 0 }));
  const cuttingOver = afterRecord(withTask(following, { cutover: { id: 'c1', timeoutMs: 9 } }));
  const drained = answer(cuttingOver, { state: 'drained' });

  it('report the search values of an earlier version once the import is complete', () => {
    const outdatedColumns = { count: 1, names: ['shop: film.fulltext'] };
    const isReported = (state: 'following' | 'complete'): boolean =>
      afterRecord(answer(copied, { state, lagBytes: 0, outdatedColumns })).state?.loadedColumns !=
      null;
    expect([isReported('following'), isReported('complete')]).to.deep.equal([false, true]);
  });

  it('keep the cluster closed until the primary reports that nothing is followed', () => {
    expect([describeAccess(copied), readiness(copied)]).to.deep.equal([
      'closed closed',
      'Importing',
    ]);
    const done = afterRecord(answer(copied, { state: 'complete' }));
    expect(done.state?.import).to.deep.include({ phase: 'done', notes: ['a note'] });
    expect([describeAccess(done), readiness(done)]).to.deep.equal(['open open', 'ready']);
    expect(assignmentOf(done)).not.to.have.property('import');
    expect(done.state?.inheritedPasswords).not.to.equal(null);
  });

  it('keep a plain import closed after writes to its source, until the loss is accepted', () => {
    const held = answer(copied, { state: 'failed' });
    expect(decide(held).steps).to.deep.equal([]);
    expect([describeAccess(held), readiness(held)]).to.deep.equal([
      'closed closed',
      'ImportFailed',
    ]);
    expect(buildImportStatus(buildClusterView(held, held.state!)).import?.phase).to.equal('failed');
    const cutover = { id: 'c1', timeoutMs: 9, isForced: true } as const;
    const forced = afterRecord(withTask(held, { phase: 'following', cutover }));
    const opened = afterRecord(answer(forced, { state: 'drained', missing: ['some rows'] }));
    expect(describeAccess(opened)).to.equal('open open');
    const { import: status } = buildImportStatus(buildClusterView(opened, opened.state!));
    expect(status?.notes).to.deep.equal(['a note', 'some rows']);
  });

  it("keep pg_cron's jobs off until the cluster opens", () => {
    const parameters = { shared_preload_libraries: 'pg_cron' };
    const closed = withSpec(copied, { postgres: { ...copied.record.spec.postgres, parameters } });
    const launchesJobs = (situation: ClusterSnapshot): string | undefined =>
      assignmentOf(situation).settings.parameters['cron.launch_active_jobs'];
    expect(launchesJobs(closed)).to.equal('off');
    expect(launchesJobs(withTask(closed, { phase: 'done' }))).to.equal(undefined);
  });

  it('keep the secret mounted if the import is removed from the file', () => {
    const { bootstrap: _, ...spec } = following.record.spec;
    const edited = { ...following, record: { ...following.record, spec } };
    const { desired } = buildClusterView(edited, edited.state!);
    expect(
      desired?.services.filter((each) => JSON.stringify(each).includes('"SecretName":"old"')),
    ).to.have.length(2);
    expect(describeAccess(edited)).to.equal('closed closed');
  });

  it("keep replication off the source's network", () => {
    expect(assignmentOf(withTask(following, { network: 'apps' }), 'pg2').task).to.nested.include({
      'upstream.server': 'pg1',
      'upstream.host': 'pg1.pgswarm-orders',
    });
  });

  it('report a cluster that follows, or fails to', () => {
    expect(readiness(answer(following, { state: 'following' }))).to.equal('AwaitingCutover');
    expect(readiness(answer(following, { state: 'failed' }))).to.equal('ImportFailed');
  });

  it('report the cluster as degraded only if the import or a server fails', () => {
    const phase = (situation: ClusterSnapshot): string =>
      buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation)).phase;
    const healthy = answer(following, { state: 'following' });
    expect(phase(healthy)).to.equal('Creating');
    expect(phase(answer(following, { state: 'failed' }))).to.equal('Degraded');
    expect(phase(withState(healthy, { fenced: ['pg2'] }))).to.equal('Degraded');
  });

  it('open the cluster only after the source has been drained', () => {
    expect(assignmentOf(cuttingOver).import).to.deep.equal({
      kind: 'cutover',
      id: 'c1',
      timeoutMs: 9,
    });
    expect(decide(answer(cuttingOver, {})).steps).to.deep.equal([]);
    expect(describeAccess(drained)).to.equal('closed closed');
    const opened = afterRecord(drained);
    expect(opened.state?.import?.lastCutover).to.deep.equal({ id: 'c1', problem: null });
    expect([describeAccess(opened), assignmentOf(opened).import]).to.deep.equal([
      'open open',
      { kind: 'finish' },
    ]);
    const done = afterRecord(afterRecord(answer(opened, { state: 'complete' })));
    expect(done.state?.import?.phase).to.equal('done');
  });

  it('request one backup after a cutover, once the primary admits clients', () => {
    const opened = afterRecord(drained);
    expect(decide(withReport(opened, 'pg1', { isClosedToClients: true })).steps).to.deep.equal([]);
    const { backup, import: task } = afterRecord(opened).state!;
    expect(backup?.request).to.include({ method: 'base', by: 'the cutover' });
    expect(task).not.to.have.property('isBackupDue');
  });

  it('clear the losses of earlier failovers, unless the cutover was forced', () => {
    const loss = { term: 0, server: 'pg2', at: drained.now, estimatedBytes: 9, measured: null };
    const doubtful = withState(cuttingOver, { losses: [loss] });
    const verified = afterRecord(answer(doubtful, { state: 'drained' })).state!;
    expect([verified.losses, verified.synchronousTerms]).to.deep.equal([[], [0]]);
    const forced = afterRecord(answer(doubtful, { state: 'drained', missing: ['some rows'] }));
    expect(forced.state?.losses).to.deep.equal([loss]);
    expect(assignmentOf(forced).import).to.deep.equal({ kind: 'finish', isForced: true });
    const { import: status } = buildImportStatus(buildClusterView(forced, forced.state!));
    expect(status?.notes).to.deep.equal(['a note', 'some rows']);
  });

  it("detach the source's network together with its secret, but not later", () => {
    const [during, after] = [following, withTask(following, { phase: 'done' })].map(
      (situation) => buildClusterView(situation, situation.state!).desired!.services[0]!.spec,
    );
    const withNetworks = (spec = during!) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, Networks: [{ Target: 'apps' }, { Target: 'own' }] },
    });
    const networks = (actual: unknown): unknown =>
      mergeUserSettings(after!, actual, 'apps')
        .TaskTemplate.Networks.map(({ Target }) => Target)
        .filter((name) => !name.startsWith('pgswarm'));
    expect(diffServiceSpec(after!, during)).to.deep.equal(['secret import not in the spec']);
    expect([networks(withNetworks()), networks(withNetworks(after))]).to.deep.equal([
      ['own'],
      ['apps', 'own'],
    ]);
  });

  const { services } = buildClusterView(following, following.state!).desired!;
  const attached = withSwarm(withTask(following, { phase: 'done' }), {
    services: following.observation.swarm!.services.map((each) => ({
      ...each,
      spec: services.find(({ spec }) => spec.Name === each.name)?.spec ?? each.spec,
    })),
  });
  const listDrifted = (situation: ClusterSnapshot): readonly string[] =>
    findServiceDrifts(buildClusterView(situation, situation.state!)).map(
      ({ server }) => server.name,
    );
  const { bootstrap: _, ...withoutImport } = attached.record.spec;
  const edited = { ...attached, record: { ...attached.record, spec: withoutImport } };

  it('restart no server until the import is removed from the file', () => {
    expect([listDrifted(attached), listDrifted(edited)]).to.deep.equal([[], ['pg2', 'pg1']]);
  });

  describe('for a file that names no database', () => {
    const lacking = (only: object | undefined, situation = attached): ClusterSnapshot =>
      withReport(withState(situation, { inheritedPasswords: 'recorded' }), 'pg1', {
        declared: {
          ...{ isDone: true, problem: null, passwordsChanged: [] },
          missingDatabases: [{ name: 'app', existing: { count: 1, names: ['wiki'] }, ...only }],
        },
      });
    const wiki = { only: { database: 'wiki', owner: 'editor' } };
    const reasons = (situation: ClusterSnapshot) =>
      decide(situation).findings.map(({ condition }) => condition?.reason);

    it('make the only imported database and its owner the defaults', () => {
      const adopted = afterRecord(lacking(wiki));
      expect(assignmentOf(adopted).settings).to.include(wiki.only);
      expect([...reasons(lacking(wiki)), ...reasons(adopted)]).not.to.include('DatabaseNotFound');
      const databases = [{ name: 'wiki', owner: 'app', extensions: [], connectionLimit: -1 }];
      expect(assignmentOf(withSpec(adopted, { databases })).settings.databases).to.deep.equal([
        { ...databases[0], owner: 'editor' },
      ]);
    });

    it('never log in as postgres', () => {
      const adopted = afterRecord(lacking({ only: { database: 'wiki', owner: 'postgres' } }));
      expect(assignmentOf(adopted).settings).to.include({ database: 'wiki', owner: 'app' });
    });

    it('leave the choice to the user if there are several, or the data is a copy', () => {
      expect(reasons(lacking(undefined))).to.include('DatabaseNotFound');
      const copy = withState(lacking(wiki), { inheritedPasswords: null });
      expect(reasons(copy)).to.include('DatabaseNotFound');
    });
  });

  it('detach a primary that has unlogged tables in place', () => {
    const unlogged = withReport(edited, 'pg1', {
      contents: { collations: [], slots: [], unlogged: { count: 1, names: [] } },
    });
    const { situation } = settle(unlogged);
    expect(listDrifted(situation)).to.deep.equal([]);
    expect(situation.state?.term).to.equal(attached.state?.term);
  });

  it('do not promote a standby that lacks the cutover, however small its lag', () => {
    const rejection = (drainedLsn: string): string | undefined => {
      const opened = afterRecord(answer(cuttingOver, { state: 'drained', drainedLsn }));
      const done = withReport(afterRecord(answer(opened, { state: 'complete' })), 'pg1', null);
      return evaluateFailoverCandidates(buildClusterView(done, done.state!)).rejected[0]?.because;
    };
    // pg2 has received the WAL up to 0/3000000.
    expect(rejection('0/3000008')).to.include("has not received the import's cutover");
    expect(rejection('0/3000000')).to.equal(undefined);
  });

  it('are not ready until the primary admits clients', () => {
    const opening = withReport(afterRecord(drained), 'pg1', { isClosedToClients: true });
    expect([readiness(opening), readiness(afterRecord(drained))]).to.deep.equal([
      'Importing',
      'ready',
    ]);
  });

  it('report no lag while replication fails', () => {
    const lag = (state: ImportReport['state']): unknown => {
      const situation = answer(following, { state, lagBytes: 0 });
      return buildImportStatus(buildClusterView(situation, situation.state!)).import?.lagBytes;
    };
    expect([lag('following'), lag('failed')]).to.deep.equal([0, undefined]);
  });

  it('warn in a source cluster whose database was closed', () => {
    const source = withReport(running(), 'pg1', {
      closedDatabases: [running().record.spec.postgres.database],
    });
    const [warning] = collectWarnings(buildClusterView(source, source.state!));
    expect(warning?.message).to.include('does not allow connections');
  });

  it('keep showing why the last cutover failed', () => {
    const failed = afterRecord(answer(cuttingOver, { state: 'failed', message: 'rows differ' }));
    const situation = answer(failed, { state: 'following' });
    expect(describeClosedImport(buildClusterView(situation, situation.state!)).message).to.equal(
      'the cluster follows the source, but the cutover failed: rows differ. To retry, run: pgswarm cutover orders',
    );
  });

  const describeFollowing = (situation: ClusterSnapshot): readonly unknown[] => {
    const current = answer(situation, { state: 'following', lagBytes: 0 });
    const status = buildImportStatus(buildClusterView(current, current.state!));
    return [readiness(current), status.import?.phase, status.import?.lagBytes];
  };

  it('report a failure for as long as the last cutover found a difference', () => {
    const failed = afterRecord(answer(cuttingOver, { state: 'failed', isDifferent: true }));
    expect(describeFollowing(failed)).to.deep.equal(['ImportFailed', 'failed', undefined]);
  });

  it('report an unknown phase while the importing server does not respond', () => {
    let copying = empty({ bootstrap });
    while (decide(copying).rule !== 'initialise') copying = round(copying).situation;
    for (const situation of [afterRecord(copying), following]) {
      const view = buildClusterView(withReport(situation, 'pg1', null), situation.state!);
      expect(buildImportStatus(view).import?.phase).to.equal('unknown');
    }
  });

  it('distrust the copy after a failover, until a cutover has verified it', () => {
    const after = (kind: RoleChange['kind'], situation: ClusterSnapshot): ClusterSnapshot => {
      const change = {
        kind,
        phase: 'promoting',
        from: 'pg2',
        to: 'pg1',
        shutdownLsn: null,
      } as RoleChange;
      const result = { timeline: 1, writeGapMs: null, at: situation.now };
      return withState(
        situation,
        finishRoleChange({ ...situation.state!, change }, change, result),
      );
    };
    expect(describeFollowing(after('switchover', following))).to.deep.equal([
      'AwaitingCutover',
      'following',
      0,
    ]);
    const doubtful = after('switchover', after('failover', following));
    expect(describeFollowing(doubtful)).to.deep.equal([
      'ImportUnverified',
      'unverified',
      undefined,
    ]);
    const begun = afterRecord(withTask(doubtful, { cutover: { id: 'c1', timeoutMs: 9 } }));
    expect(readiness(afterRecord(answer(begun, { state: 'drained' })))).to.equal('ready');
  });

  it('do not call a failover lossless until a cutover has verified the copy', () => {
    const lastChange = { ...following.state!.lastChange!, kind: 'failover', loss: 'none' } as const;
    const losses = [following, afterRecord(drained)].map((situation) => {
      const current = withState(withTask(situation, { mayLackRows: true }), { lastChange });
      const view = buildClusterView(current, current.state!);
      return buildClusterStatus(view, decide(current)).lastChange?.loss;
    });
    expect(losses).to.deep.equal(['unknown', 'none']);
  });

  it('ignore the result of an earlier cutover', () => {
    const order = { kind: 'cutover', id: 'c0', timeoutMs: 9 } as const;
    expect(decide(answer(cuttingOver, { state: 'drained', order })).steps).to.deep.equal([]);
  });

  const abandoned: Readonly<Record<string, ClusterSnapshot>> = {
    fails: answer(cuttingOver, { state: 'failed' }),
    'loses its instance manager': withReport(drained, 'pg1', { bootId: 'another' }),
    'has its primary fenced': withState(drained, { fenced: ['pg1'] }),
    'outlasts its term': withState(drained, { term: drained.state!.term + 1 }),
  };
  for (const [name, situation] of Object.entries(abandoned)) {
    it(`reopen the source if the cutover ${name}`, () => {
      const after = afterRecord(situation);
      expect(after.state?.import?.lastCutover?.problem).to.match(
        /^the cutover (failed|was interrupted)/,
      );
      expect(assignmentOf(after).import).to.deep.equal({ kind: 'follow', reopensAfter: 'c1' });
      expect(describeAccess(after)).to.equal('closed closed');
    });
  }

  it('never open a cancelled import, even if it had been drained', () => {
    const cancelling = withState(drained, {
      import: setImportPhase(drained.state!.import!, 'cancelling', drained.now),
    });
    expect(decide(cancelling).steps).to.deep.equal([]);
    const cancelled = afterRecord(answer(cancelling, { state: 'complete' }));
    expect([describeAccess(cancelled), readiness(cancelled)]).to.deep.equal([
      'closed closed',
      'ImportCancelled',
    ]);
  });

  it('give up cleaning a source that has been shut down', () => {
    const opened = answer(afterRecord(afterRecord(drained)), { state: 'failed' });
    expect(readiness(opened)).to.equal('ready');
    const { notes, phase } = afterRecord(withTask(opened, { since: '2020-01-01T00:00:00Z' })).state!
      .import!;
    expect([phase, notes.at(-1)]).to.match(/^done,The source could not be cleaned up/);
  });

  it('keep the order to finish until the primary has admitted clients and tried the source', () => {
    const late = withTask(afterRecord(afterRecord(drained)), { since: '2020-01-01T00:00:00Z' });
    const situations = [late, answer(late, { state: 'working' })].flatMap((each) => [
      each,
      withReport(each, 'pg1', { isClosedToClients: true }),
    ]);
    const failing = withReport(answer(late, { state: 'failed' }), 'pg1', {
      isClosedToClients: true,
    });
    for (const each of [failing, ...situations]) {
      expect(decide(each).rule).not.to.equal('import-end');
    }
  });

  it('do not let an older server create an empty database instead', () => {
    let situation = empty({ bootstrap });
    while (decide(situation).rule !== 'initialise') situation = round(situation).situation;
    situation = afterRecord(situation);
    expect(assignmentOf(situation).task).to.deep.include(bootstrap);
    const older = withReport(situation, 'pg1', { protocol: 13 });
    expect(assignmentOf(older).task.kind).to.equal('wait');
  });

  it('do not repeat an import when the cluster is recovered', () => {
    const predecessor = {
      ...IDENTITY_DEFAULTS,
      uid: 'u',
      systemIdentifier: '1',
      recovery: { formerBootstrap: bootstrap },
    };
    const { spec } = withSpec(copied, { bootstrap }).record;
    expect(isRecoverySourceMissing(spec, { ...copied.state!, predecessor })).to.equal(true);
  });

  it('hold clients at the endpoint until PostgreSQL has loaded the open rules', () => {
    const isClosed = createClosureTracker();
    const closed = assignmentOf(copied).settings;
    const open = assignmentOf(running()).settings;
    const steps = [
      isClosed(null, closed),
      isClosed(closed, open),
      isClosed(null, open),
      isClosed(open, open),
      isClosed(null, open),
    ];
    expect(steps).to.deep.equal([true, true, true, false, false]);
  });
});

describe("an import's source", () => {
  it('is read from a URI, with or without a certificate', () => {
    expect(parseSourceAddress('postgres://a%40b:p%23%2F@shop_db?schema=public\r\n')).to.deep.equal({
      ...{ host: 'shop_db', port: 5432, user: 'a@b', password: 'p#/', database: 'postgres' },
      ...{ sslMode: 'prefer', rootCertificate: null },
    });
    expect(
      parseSourceAddress('postgresql://u@[::1]:6000/my%20db?sslmode=verify-ca\n-----BEGIN X'),
    ).to.include({
      ...{ host: '::1', port: 6000, database: 'my db', rootCertificate: '-----BEGIN X\n' },
    });
  });

  for (const secret of [
    '',
    'hunter2',
    'postgres://u:hunter2#x@db/app',
    'postgres://u:hunter2%@db/app',
    'postgres://u:hunter2@one,two/app',
    'postgres://u:hunter2@db/app?sslmode=verify-full',
    'postgres://u:hunter2@db/app?sslmode=require\n-----BEGIN X',
    'postgres://u@db/app?password=hunter2',
  ]) {
    it(`is refused without revealing the password: ${JSON.stringify(secret)}`, () => {
      expect(() => parseSourceAddress(secret)).to.throw(/^invalid import secret: (?!.*hunter2)/);
    });
  }

  it('must be between version 10 and the version of the cluster', () => {
    const isAccepted = [90_624, 100_023, 170_006, 180_000].map(
      (each) => findVersionObstacle(each, 17) === null,
    );
    expect(isAccepted).to.deep.equal([false, true, true, false]);
  });

  it('refuses only the databases that use TimescaleDB', () => {
    const databases = [
      { name: 'maps', tables: [], extensions: ['postgis'] },
      { name: 'metrics', tables: [], extensions: ['timescaledb'] },
    ];
    const obstacles = findCopyObstacles({ server: {}, databases } as unknown as InspectedSource);
    expect(obstacles).to.have.lengthOf(1);
    expect(obstacles[0]).to.match(/^database metrics uses TimescaleDB.*pgswarm load$/);
  });

  it('has its MD5 passwords admitted by changing only the method of a rule', () => {
    const rules = {
      'host all all all scram-sha-256': 'host all all all md5',
      'local all all scram-sha-256': 'local all all md5',
      'host a, b, c d, e, f all "scram-sha-256"': 'host a, b, c d, e, f all md5',
      ' hostssl "a b" scram-sha-256 10.0.0.0 255.0.0.0 scram-sha-256 clientcert=verify-ca # scram-sha-256':
        ' hostssl "a b" scram-sha-256 10.0.0.0 255.0.0.0 md5 clientcert=verify-ca # scram-sha-256',
      'host all all all reject # scram-sha-256': 'host all all all reject # scram-sha-256',
    };
    for (const [rule, admitting] of Object.entries(rules)) {
      expect([admitMd5Passwords(rule, undefined), admitMd5Passwords(rule, true)]).to.deep.equal([
        rule,
        admitting,
      ]);
    }
  });

  it('keeps the sort order of an Alpine database', () => {
    const database = {
      name: 'a',
      owner: 'o',
      encoding: 'UTF8',
      provider: 'c',
      collate: 'en_US.utf8',
      ctype: 'en_US.utf8',
    } as SourceDatabase;
    const create = (usesMusl: boolean): string =>
      buildCreateDatabaseStatement(database, { usesMusl, locale: undefined });
    expect(create(true)).to.include("lc_collate 'C' lc_ctype 'C.UTF-8'");
    expect(create(false)).to.include("lc_collate 'en_US.utf8' lc_ctype 'en_US.utf8'");
  });

  it('gives no role a way to become a superuser, unless the file allows it', () => {
    const role = {
      name: 'a',
      isSuperuser: true,
      createsRoles: true,
      connectionLimit: -1,
      validUntil: null,
      comment: null,
    } as SourceRole;
    const memberships = [
      'postgres',
      'pg_execute_server_program',
      'pg_monitor',
      'pgswarm_endpoint',
    ].map((name) => ({
      ...{ role: name, member: 'a', isAdmin: false, inherits: null, canSet: null },
    }));
    const privileges = (allowsSuperusers: boolean): unknown =>
      buildImportedRoleStatements(
        { roles: [role], memberships },
        { allowsSuperusers, allowsMd5Passwords: false, majorVersion: 15, parameters: {} },
      )
        .join(' ')
        .match(/\b(superuser|createrole|postgres|pg\w+)\b/g);
    expect(privileges(false)).to.deep.equal(['pg_monitor']);
    expect(privileges(true)).to.deep.equal([
      'superuser',
      'createrole',
      'postgres',
      'pg_execute_server_program',
      'pg_monitor',
    ]);
  });
});
