import { expect } from 'chai';
import { describeRehearsedObjects } from '../../../../src/core/migration/major-upgrade/release-steps';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { collectRuleFindings, decide } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import {
  checkOldDataHolders,
  checkVersionChange,
} from '../../../../src/core/migration/major-upgrade/checks';
import { hasRetiredArchiveExpired } from '../../../../src/core/backups/earlier-systems/expiry';
import { type MajorUpgradeReport } from '../../../../src/core/model/protocol/major-upgrade';
import {
  chooseUndoTarget,
  findAcceptanceBlocker,
  findUpgradeBlocker,
  hasPhysicalBackup,
} from '../../../../src/core/migration/major-upgrade/readiness';
import { buildInitdbOptions } from '../../../../src/core/migration/major-upgrade/settings';
import { findRefusal } from '../../../../src/core/availability/operations/conflicts';
import { listRecordedOperations } from '../../../../src/core/availability/operations/recorded';
import { selectUpgradeMemory } from '../../../../src/core/availability/recovery-files/identity';
import { type Assignment, type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { recordBackupResult } from '../../../../src/core/reconcile/transitions/backups';
import {
  acceptMajorUpgrade,
  commitUpgradeUndo,
  requestUpgradeBackup,
  requestUpgradeUndo,
  updateMajorUpgrade,
} from '../../../../src/core/reconcile/transitions/major-upgrade';
import { ARCHIVE, BACKUP, healthy, SPACE, withReports, WORKERS } from '../../../support/healthy';
import {
  afterRecord,
  running,
  stoppedReport,
  withReport,
  withSpec,
  withState,
} from '../../../support/world';
import { findServerWithNewestData } from '../../../../src/core/availability/outdated-state/evidence';
import {
  findRollbackResolutionBlocker,
  resolveRollback,
} from '../../../../src/core/reconcile/transitions/resolution';

const OLD = '7000000000000000001';
const NEW = '7000000000000000002';
const BOTH: MajorUpgradeReport = { version: 17, installed: [17, 18] };
const REQUIRED: Partial<Spec> = {
  replication: { synchronous: { mode: 'any', number: 1, durability: 'required' } },
};
const WINDOW: Partial<Spec> = {
  update: { primary: 'automatic', window: { schedule: '0 0 * * *', timeZone: 'UTC', forMs: 36e5 } },
};

const viewOf = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);
const assignmentOf = (situation: ClusterSnapshot, server: string): Assignment =>
  findAssignment(viewOf(situation), server)!;
const reportOf = ({ observation }: ClusterSnapshot, server: string): Report =>
  observation.reports[server]!.report;
const change = (
  situation: ClusterSnapshot,
  changes: Parameters<typeof updateMajorUpgrade>[1],
): ClusterSnapshot => withState(situation, updateMajorUpgrade(situation.state!, changes));
const later = (situation: ClusterSnapshot, ms: number): ClusterSnapshot => ({
  ...situation,
  now: new Date(Date.parse(situation.now) + ms).toISOString(),
});

function declared(changes: Partial<Spec> = {}): ClusterSnapshot {
  const evidence = { workers: WORKERS, archive: ARCHIVE, backups: [BACKUP], majorUpgrade: BOTH };
  const pair = withReports(running(changes), { ...evidence, dataVolume: SPACE });
  const edited = withSpec(pair, { postgres: { ...pair.record.spec.postgres, version: 18 } });
  return afterRecord({ ...edited, record: { ...edited.record, dataVersion: 17 } });
}

const rehearsed = (changes: Partial<Spec> = {}): ClusterSnapshot =>
  change(declared(changes), {
    rehearsal: { problem: null, downtimeMs: 4200, dataBytes: 1e9, warnings: [] },
  });

/** An attempt without undo copies, after which the standby is cloned. */
function converting(changes: Partial<Spec> = {}): ClusterSnapshot {
  const begun = afterRecord(change(rehearsed(changes), { confirmedBy: 'ann' }));
  const { linked: _, ...unlinked } = begun.state!.majorUpgrade!.attempt!;
  const preparing = change(begun, { attempt: unlinked });
  const attempt = { id: preparing.state!.majorUpgrade!.attempt!.id, problem: null };
  return afterRecord(withReport(preparing, 'pg1', { majorUpgrade: { ...BOTH, attempt } }));
}

/** pg1 has run pg_upgrade on data that ended at `endLsn`. pg2 has received WAL up to 0/3000000. */
function converted(endLsn = '0/3000000', changes: Partial<Spec> = {}): ClusterSnapshot {
  const situation = converting(changes);
  const conversion = { id: situation.state!.majorUpgrade!.attempt!.id, endLsn };
  const kept = { systemIdentifier: OLD, canRevert: true, hasRun: false, conversion };
  const { volumeId } = situation.state!.volumes['pg1']!;
  const tag = { cluster: 'orders', server: 'pg1', systemIdentifier: NEW, volumeId };
  return withReport(situation, 'pg1', {
    postgres: stoppedReport('shut down'),
    volume: { kind: 'tagged', tag },
    backups: [],
    majorUpgrade: { ...BOTH, version: 18, kept },
  });
}

/** pg1 runs the new version, and has no standby yet. */
function started(changes: Partial<Spec> = {}): ClusterSnapshot {
  const starting = afterRecord(converted(undefined, changes));
  const { postgres, currentAssignment } = reportOf(running(), 'pg1');
  const kept = { systemIdentifier: OLD, canRevert: false, hasRun: true };
  return withReport(starting, 'pg1', {
    postgres: { ...postgres, systemIdentifier: NEW, standbys: [] } as Report['postgres'],
    currentAssignment: { ...currentAssignment!, term: starting.state!.term },
    majorUpgrade: { ...BOTH, version: 18, kept },
  });
}

const upgraded = (): ClusterSnapshot => afterRecord(started());

function undoing(primaryIsDead = false): ClusterSnapshot {
  const situation = upgraded();
  const begun = afterRecord(
    withState(situation, requestUpgradeUndo(situation.state!, { by: 'ann', primaryIsDead })),
  );
  const { rollCall } = assignmentOf(begun, 'pg2');
  return withReport(begun, 'pg2', {
    currentAssignment: { ...reportOf(begun, 'pg2').currentAssignment!, rollCall },
  });
}

describe('a declared major upgrade', () => {
  it('keeps assigning the old version, and is rehearsed first', () => {
    const situation = declared();
    expect(assignmentOf(situation, 'pg2').settings.version).to.equal(17);
    expect(afterRecord(situation).state!.scratchRestore!.request.upgrade).to.deep.equal({
      to: 18,
      method: 'link',
    });
  });

  it('is refused on shared storage', () => {
    const spec = {
      postgres: { version: 18 as const },
      image: 'both',
      sharedStorage: { path: '/mnt' },
    };
    expect(checkVersionChange(spec, 17).map(({ message }) => message)).to.deep.equal([
      'a cluster on shared storage cannot be upgraded in place',
    ]);
  });

  it('waits for a confirmation outside the update window', () => {
    expect(decide(rehearsed())).to.deep.include({ rule: 'major-upgrade-pending', steps: [] });
  });

  it('begins in the update window, but not after a failure', () => {
    expect(decide(rehearsed(WINDOW)).rule).to.equal('major-upgrade-begin');
    expect(decide(change(rehearsed(WINDOW), { failure: 'ann undid it' })).steps).to.deep.equal([]);
  });

  it('waits for a confirmation in the update window if searches would miss rows', () => {
    const none = { count: 0, names: [] };
    const some = { count: 1, names: ['app: public.notes'] };
    for (const found of [
      { indexes: some, columns: none },
      { indexes: none, columns: some },
    ]) {
      const warnings = describeRehearsedObjects(found);
      const rehearsal = { problem: null, downtimeMs: 1000, dataBytes: 1, warnings };
      const warned = change(rehearsed(WINDOW), { rehearsal });
      expect(decide(warned).steps).to.deep.equal([]);
      expect(decide(warned).because).to.match(
        /will not begin in the update window.*can miss rows.*public\.notes.*pgswarm major-upgrade/,
      );
      expect(decide(change(warned, { confirmedBy: 'ann' })).rule).to.equal('major-upgrade-begin');
    }
  });

  it('does not begin after a failed rehearsal', () => {
    const failed = change(declared(WINDOW), { rehearsal: { problem: 'no' }, confirmedBy: 'ann' });
    expect(decide(failed).steps).to.deep.equal([]);
  });

  it('drops a confirmation if a standby lacks the new version', () => {
    const confirmed = change(rehearsed(), { confirmedBy: 'ann' });
    const lacking = withReport(confirmed, 'pg2', { majorUpgrade: { ...BOTH, installed: [17] } });
    const task = afterRecord(lacking).state!.majorUpgrade!;
    expect(task).to.include({ phase: 'pending' }).and.not.have.property('confirmedBy');
    expect(task.failure).to.include('pg2 needs an image with PostgreSQL 17 and 18');
  });

  it('does not begin if a standby has no space for a second copy', () => {
    const full = withReport(rehearsed(WINDOW), 'pg2', { dataVolume: { ...SPACE, freeBytes: 1e9 } });
    expect(decide(full).steps).to.deep.equal([]);
    expect(decide(full).because).to.include(
      'for a second copy of the data, but its data volume has 954 MB free',
    );
  });

  it('does not begin while older backups are waiting for their upload', () => {
    const situation = rehearsed(WINDOW);
    const remote = { waiting: 2, waitingBackups: 2, behindMs: null, backups: 1, problem: null };
    const view = viewOf(withReport(situation, 'pg2', { remote }));
    expect(findUpgradeBlocker(view, situation.state!.majorUpgrade!)?.because).to.equal(
      'backups or older WAL are still being uploaded to the off-site store',
    );
  });

  it('is not abandoned for a backup that is requested during the preparation', () => {
    const preparing = afterRecord(rehearsed(WINDOW));
    const requested = withState(preparing, requestUpgradeBackup(preparing.state!, null, ''));
    expect(decide(requested).steps).to.deep.equal([]);
  });

  it('waits for a silent standby during the preparation, but only for a few minutes', () => {
    const silent = withReport(afterRecord(rehearsed(WINDOW)), 'pg2', null);
    expect(decide(later(silent, 170_000)).rule).not.to.equal('major-upgrade-abort');
    const task = afterRecord(later(silent, 190_000)).state!.majorUpgrade;
    expect(task).to.include({ phase: 'pending', failure: 'pg2 is not responding' });
  });

  it('retries its backup twice, unless a user cancels it', () => {
    const failure = { id: 'b', server: 'pg1', at: '', problem: 'the lease expired' };
    const states = [requestUpgradeBackup(declared().state!, null, '')];
    for (let n = 0; n < 3; n += 1) states.push(recordBackupResult(states[n]!, failure));
    expect(states.map(({ backup }) => backup !== null)).to.deep.equal([true, true, true, false]);
    expect(recordBackupResult(states[0]!, { ...failure, isCancelled: true }).backup).to.equal(null);
    expect(recordBackupResult(states[0]!, { ...failure, problem: null }).backup).to.equal(null);
  });
});

describe('the conversion of the primary', () => {
  it('stops only the primary, and prevents other changes', () => {
    const situation = converting();
    expect(assignmentOf(situation, 'pg1').task).to.nested.include({ 'upgrade.step': 'convert' });
    expect(assignmentOf(situation, 'pg2').task.kind).to.equal('standby');
    expect(decide(withReport(situation, 'pg2', { isLeaving: true })).steps).to.deep.equal([]);
  });

  it('is committed in a new term, without weakening required durability', () => {
    const before = converted('0/3000000', REQUIRED);
    const state = afterRecord(before).state!;
    expect(state).to.include({ systemIdentifier: NEW, term: before.state!.term + 1, timeline: 1 });
    expect(state.majorUpgrade!.original!.holders).to.deep.equal(['pg2']);
    expect(state.sync).to.deep.include({ wanted: { number: 1, names: ['pg2'] }, guaranteed: null });
  });

  it('refuses a deletion, and is remembered by a later one', () => {
    const operations = listRecordedOperations(converting().state!);
    expect(findRefusal({ kind: 'deletion' }, operations)).to.not.equal(null);
    const { majorUpgrade } = selectUpgradeMemory(started().state!);
    expect([majorUpgrade?.phase, majorUpgrade?.original?.systemIdentifier]).to.eql([
      'upgraded',
      OLD,
    ]);
  });

  it('is reverted if no standby has the last WAL', () => {
    const behind = converted('0/3000100');
    expect(decide(behind).steps).to.deep.equal([]);
    const aborted = afterRecord(later(behind, 31_000));
    expect(aborted.state!.systemIdentifier).to.equal(OLD);
    expect(assignmentOf(aborted, 'pg1').task).to.deep.include({
      upgrade: { step: 'revert', systemIdentifier: OLD },
    });
  });

  it('gives way to the failover rules if the primary loses its volume', () => {
    const emptied = withReport(converting(), 'pg1', {
      volume: { kind: 'empty' },
      postgres: { state: 'stopped', control: null, standbySignal: false },
    });
    expect(afterRecord(afterRecord(emptied)).state!.majorUpgrade!.phase).to.equal('pending');
  });

  it('is abandoned after a restart, unless pg_upgrade had finished', () => {
    const restart = { bootId: 'another' };
    expect(decide(withReport(converting(), 'pg1', restart)).rule).to.equal('major-upgrade-abort');
    expect(decide(withReport(converted(), 'pg1', restart)).rule).to.equal('major-upgrade-commit');
  });
});

describe('an upgrade that links the standbys', () => {
  const contents = { collations: [], slots: [], unlogged: { count: 0, names: [] } };
  const HOURS = 5 * 36e5;
  const begin = (situation: ClusterSnapshot): ClusterSnapshot =>
    afterRecord(withReports(situation, { majorUpgrade: BOTH, contents }));
  const copying = begin(change(rehearsed(), { confirmedBy: 'ann' }));
  const { id } = copying.state!.majorUpgrade!.attempt!;
  const copied = (problem: string | null = null): Partial<Report> => ({
    majorUpgrade: { ...BOTH, hasUndoCopy: true, undoCopy: { id, problem, progress: null } },
    dataVolume: { ...SPACE, freeBytes: 1e9 },
  });

  it('waits for every undo copy, however long that takes', () => {
    const half = later(withReport(copying, 'pg1', copied()), HOURS);
    expect(decide(half)).to.deep.include({ rule: 'major-upgrade-waits', steps: [] });
    expect(assignmentOf(half, 'pg1').task).to.not.have.property('upgrade');
    const all = afterRecord(withReports(half, copied()));
    expect(assignmentOf(all, 'pg1').task).to.nested.include({ 'upgrade.step': 'prepare' });
  });

  it('is abandoned if a copy fails, and then deletes the copies', () => {
    const failed = afterRecord(withReport(copying, 'pg2', copied('no space')));
    expect(failed.state!.majorUpgrade!.failure).to.equal(
      'pg2 could not copy its data for an undo: no space',
    );
    expect(assignmentOf(failed, 'pg2').upgradeFollowUp).to.deep.equal({ discardsUndoCopy: true });
  });

  it('is abandoned before a copy fills its volume', () => {
    const full = withReport(copying, 'pg1', { dataVolume: { ...SPACE, freeBytes: 2e8 } });
    expect(afterRecord(full).state!.majorUpgrade!.failure).to.include('nearly full');
  });

  it('stops waiting for a standby that needs repair, without recording a downtime', () => {
    const failing = withReport(started(REQUIRED), 'pg2', {
      problem: { reason: 'NoRoomToReclone', message: 'no space' },
    });
    expect(decide(failing).rule).to.not.equal('major-upgrade-started');
    expect(afterRecord(later(failing, 31_000)).state!.majorUpgrade)
      .to.include({ phase: 'upgraded' })
      .and.not.have.property('downtimeMs');
  });

  it('does not stop the primary after the update window has closed', () => {
    expect(
      afterRecord(later(begin(rehearsed(WINDOW)), HOURS)).state!.majorUpgrade!.failure,
    ).to.include('window closed');
  });

  it('clones a standby that could not link its files', () => {
    const attempt = { ...upgraded().state!.majorUpgrade!.attempt!, linked: ['pg1', 'pg2'] };
    const situation = withReport(change(upgraded(), { attempt }), 'pg2', copied());
    expect(assignmentOf(situation, 'pg2').task).to.nested.include({ 'upgrade.step': 'link' });
    const majorUpgrade = { ...copied().majorUpgrade!, attempt: { id, problem: 'behind' } };
    expect(
      assignmentOf(withReport(situation, 'pg2', { majorUpgrade }), 'pg2').task,
    ).to.nested.include({ 'upgrade.step': 'replace' });
  });

  it('counts the wait for a synchronous standby as downtime', () => {
    const waiting = later(started(REQUIRED), 9000);
    expect(decide(waiting).rule).to.not.equal('major-upgrade-started');
    const postgres = { ...reportOf(running(), 'pg1').postgres, systemIdentifier: NEW };
    expect(afterRecord(withReport(waiting, 'pg1', { postgres })).state!.majorUpgrade).to.include({
      phase: 'upgraded',
      downtimeMs: 9000,
    });
  });
});

describe('an upgrade that has not been accepted', () => {
  it('does not report the indexes as current before the primary has inspected them', () => {
    const isReported = (contents: NonNullable<Report['contents']> | undefined): boolean =>
      collectRuleFindings(
        viewOf(withReport(upgraded(), 'pg1', { contents } as Partial<Report>)),
        null,
      ).some(({ condition }) => condition?.reason === 'IndexesOutdated');
    expect(isReported(undefined)).to.equal(true);
    expect(isReported({ collations: [], slots: [], unlogged: { count: 0, names: [] } })).to.equal(
      false,
    );
  });

  it('never promotes a standby with the old data', () => {
    const { eligible, rejected } = evaluateFailoverCandidates(viewOf(upgraded()));
    expect(eligible).to.deep.equal([]);
    expect(rejected.map(({ isTransient }) => isTransient)).to.deep.equal([false]);
  });

  it('clones the standby only while the primary is running', () => {
    expect(assignmentOf(upgraded(), 'pg2').task).to.nested.include({ 'upgrade.step': 'replace' });
    expect(assignmentOf(afterRecord(converted()), 'pg2').task).to.not.have.property('upgrade');
  });

  it("does not count the old version's backups", () => {
    const finished = withState(change(upgraded(), { warnings: [] }), { backup: null });
    expect(reportOf(finished, 'pg2').backups).to.have.length(1);
    expect(hasPhysicalBackup(viewOf(finished))).to.equal(false);
    expect(findAcceptanceBlocker(viewOf(finished))).to.include('no backup of PostgreSQL 18');
  });

  it('does not invent a timeline in later plans', () => {
    const situation = withState(running(), { term: 7 });
    const plan = JSON.stringify(planReconciliation(withSpec(situation, { image: 'other' })));
    expect(plan).to.include('other').and.not.include('record timeline 7');
  });

  it('does not recommend a backup while its own is in progress', () => {
    const { record, state } = healthy();
    const scheduled = withSpec(withReports(upgraded(), { backups: [] }), {
      backup: record.spec.backup,
    });
    const situation = withState(scheduled, { lastBackup: state!.lastBackup });
    const advice = (each: ClusterSnapshot): string | undefined =>
      buildClusterStatus(viewOf(each), decide(each)).conditions.find(
        ({ type }) => type === 'BackupRecent',
      )?.message;
    expect(advice(situation)).to.include('a backup is in progress');
    const idle = withState(situation, { backup: null });
    expect(advice(idle)).to.include('run pgswarm backup orders');
  });

  it('cannot be undone from a copy that lacks the last WAL of the old version', () => {
    const situation = upgraded();
    expect(situation.state!.majorUpgrade!.original!.end).to.deep.equal({
      timeline: 1,
      lsn: '0/3000000',
    });
    const replaced = (timeline: number, lsn: string): Partial<Report> => ({
      majorUpgrade: {
        ...BOTH,
        version: 18,
        kept: { systemIdentifier: OLD, canRevert: true, hasRun: true, end: { timeline, lsn } },
      },
    });
    const targetWith = (changes: Partial<Report>): string | undefined =>
      chooseUndoTarget(viewOf(withReport(situation, 'pg2', changes)))?.name;
    expect(targetWith(replaced(1, '0/3000000'))).to.equal('pg2');
    expect(targetWith(replaced(1, '0/2FFFFF8'))).to.equal(undefined);
    expect(targetWith(replaced(0, '0/0'))).to.equal(undefined);
    const postgres = stoppedReport('shut down in recovery', '0/2000000');
    expect(targetWith({ postgres })).to.equal(undefined);
    expect(targetWith({ postgres, walEndLsn: '0/3000000' })).to.equal('pg2');
    expect(assignmentOf(situation, 'pg2').task).to.include({ measuresWal: true });
  });

  it('is undone with --primary-is-dead if the primary reports a hung disk', () => {
    const hung = (primaryIsDead: boolean): string =>
      decide(
        withReport(undoing(primaryIsDead), 'pg1', {
          postgres: { state: 'stopping' },
          dataDisk: { state: 'stalled', stateAgeMs: 3_600_000 },
        }),
      ).rule;
    expect([hung(true), hung(false)]).to.deep.equal(['major-upgrade-undo', 'major-upgrade-await']);
  });

  it('keeps the only server with the old data in the spec', () => {
    const servers = ['pg1', 'pg2'].map((name) => ({ name, node: { hostname: name } }));
    const own = { cluster: 'orders', subnet: '', servers, oldDataHolders: ['pg2'] };
    expect(checkOldDataHolders({ servers }, own)).to.deep.equal([]);
    expect(checkOldDataHolders({ servers: servers.slice(0, 1) }, own)[0]?.message).to.include(
      'kept only on pg2',
    );
  });

  it('stops a primary from before the upgrade, and is kept by `resolve`', () => {
    const stale = running();
    const { uid: id, volumes } = stale.state!;
    const terms = [
      { term: 1, id },
      { term: 2, id: 'pg1@later' },
    ];
    const tag = { cluster: 'orders', server: 'pg2', systemIdentifier: NEW, ...volumes['pg2']! };
    const seen = withReport(stale, 'pg2', {
      volume: { kind: 'tagged', tag },
      majorUpgrade: { ...BOTH, version: 18 },
      ledger: { written: [], lineage: { recordId: id, revision: 9, terms } },
    });
    const held = afterRecord(seen);
    expect(assignmentOf(held, 'pg1').task).to.include({ kind: 'stop', isHeld: true });
    const stopped = withReports(held, {
      postgres: stoppedReport('shut down'),
      walEndLsn: '0/3000000',
      currentAssignment: { ...reportOf(stale, 'pg1').currentAssignment!, task: 'stop' },
    });
    const view = viewOf(stopped);
    expect(findServerWithNewestData(view)?.name).to.equal('pg2');
    expect(findRollbackResolutionBlocker(view, view.servers[1]!)).to.equal(null);
    const state = resolveRollback(view, view.servers[1]!, 'ann');
    expect(state).to.include({
      primary: 'pg2',
      systemIdentifier: NEW,
      postgresVersion: 18,
      term: 3,
    });
    expect(state.retiredSystems.map(({ systemIdentifier }) => systemIdentifier)).to.deep.equal([
      OLD,
    ]);
    expect(assignmentOf({ ...stopped, state }, 'pg2').task.kind).to.equal('primary');
  });

  it('lets no retired archive expire', () => {
    const backup = { ...declared().record.spec.backup };
    const retention = { ...backup.retention, keep: 1 };
    const retiredSystems = [{ systemIdentifier: '1', at: '2020-01-01T00:00:00Z', hasDumps: false }];
    const backedUp = withReport(upgraded(), 'pg1', { backups: [BACKUP] });
    const situation = withState(withSpec(backedUp, { backup: { ...backup, retention } }), {
      retiredSystems,
      retention: { local: retention },
    });
    expect(assignmentOf(situation, 'pg1').upgradeFollowUp).to.not.have.property('expired');
    const accepted = { ...situation, state: acceptMajorUpgrade(situation.state!, situation.now) };
    expect(assignmentOf(accepted, 'pg1').upgradeFollowUp!.expired).to.deep.equal(['1', OLD]);
  });

  it('keeps the old data until it is accepted', () => {
    const situation = upgraded();
    expect(assignmentOf(situation, 'pg1').upgradeFollowUp)
      .to.include({ finish: NEW })
      .and.not.have.property('release');
    const accepted = { ...situation, state: acceptMajorUpgrade(situation.state!, situation.now) };
    expect(assignmentOf(accepted, 'pg1').upgradeFollowUp)
      .to.include({ release: OLD })
      .and.not.have.property('finish');
  });
});

describe('undoing an upgrade', () => {
  const stopped = (situation: ClusterSnapshot, rollCall: string | null): ClusterSnapshot =>
    withReport(situation, 'pg1', {
      postgres: stoppedReport('shut down'),
      currentAssignment: {
        ...reportOf(situation, 'pg1').currentAssignment!,
        task: 'stop',
        rollCall,
      },
    });

  it('waits until the primary confirms that it stopped for this request', () => {
    const situation = undoing();
    expect(decide(situation).steps).to.deep.equal([]);
    expect(decide(stopped(situation, null)).steps).to.deep.equal([]);
    const undone = afterRecord(stopped(situation, assignmentOf(situation, 'pg1').rollCall));
    expect(undone.state).to.include({ primary: 'pg2', systemIdentifier: OLD, postgresVersion: 17 });
    // The new data is not touched until the old version accepts writes.
    expect(assignmentOf(undone, 'pg1').task).to.not.have.property('upgrade');
  });

  it('waits until the server with the old data has answered this request', () => {
    const situation = withReport(undoing(true), 'pg1', null);
    const currentAssignment = { ...reportOf(situation, 'pg2').currentAssignment!, rollCall: null };
    expect(decide(withReport(situation, 'pg2', { currentAssignment })).steps).to.deep.equal([]);
  });

  it('requires --primary-is-dead for an unreachable primary', () => {
    expect(decide(withReport(undoing(), 'pg1', null)).steps).to.deep.equal([]);
    expect(decide(withReport(undoing(true), 'pg1', null)).rule).to.equal('major-upgrade-undo');
  });

  it('names the new primary in an earlier override', () => {
    const override = { number: 1, declared: 'pg3', from: 'pg3', to: 'pg1', reason: 'test', at: '' };
    const state = commitUpgradeUndo(
      { ...undoing().state!, override },
      { primary: 'pg2', contract: null, sync: undoing().state!.sync },
      { at: 'now', hasDumps: false },
    );
    expect(state.override).to.include({ declared: 'pg3', from: 'pg1', to: 'pg2', at: 'now' });
  });

  it('can be repeated without retiring the old data', () => {
    const reverting = afterRecord(withReport(undoing(true), 'pg1', null));
    const request = { by: 'ann', primaryIsDead: false };
    const repeated = afterRecord(
      withState(reverting, requestUpgradeUndo(reverting.state!, request)),
    );
    const confirmed = withReport(repeated, 'pg2', {
      postgres: stoppedReport('shut down in recovery'),
      currentAssignment: {
        ...reportOf(repeated, 'pg2').currentAssignment!,
        rollCall: assignmentOf(repeated, 'pg2').rollCall,
      },
    });
    const state = afterRecord(confirmed).state!;
    expect(state.term).to.equal(reverting.state!.term + 1);
    expect(state.retiredSystems.map((each) => each.systemIdentifier)).to.deep.equal([NEW]);
  });

  it('does not use a standby that lacked the last WAL of the old version', () => {
    const situation = undoing(true);
    const original = { ...situation.state!.majorUpgrade!.original!, holders: [] };
    expect(decide(change(situation, { original })).rule).to.equal('major-upgrade-undo-cancel');
  });

  it('resumes the new version if the old data is gone', () => {
    const emptied = withReport(undoing(), 'pg2', { volume: { kind: 'empty' } });
    const state = afterRecord(emptied).state!;
    expect([state.majorUpgrade!.phase, state.systemIdentifier]).to.deep.equal(['upgraded', NEW]);
  });
});

describe('the expiry of a retired archive', () => {
  it('needs a new backup after an undo', () => {
    const situation = declared();
    const backup = { ...situation.record.spec.backup, retention: { keep: 1, maxAgeMs: null } };
    const expiredIfUndoneAfter = (ms: number): unknown => {
      const at = new Date(Date.parse(BACKUP.stoppedAt) + ms).toISOString();
      const retiredSystems = [{ systemIdentifier: NEW, at, hasDumps: false }];
      const undone = withState(withSpec(situation, { backup }), {
        retiredSystems,
        retention: { local: backup.retention },
      });
      return assignmentOf(undone, 'pg1').upgradeFollowUp?.expired;
    };
    expect([1000, -1000].map(expiredIfUndoneAfter)).to.deep.equal([undefined, [NEW]]);
  });

  const DAY = 86_400_000;
  const retired = { systemIdentifier: OLD, at: '2026-01-01T00:00:00.000Z', hasDumps: false };
  const base = (id: string) => ({ id, method: 'base', stoppedAt: retired.at }) as const;
  const cases = [
    ['no rule', null, null, [base('a')], false, false],
    ['enough backups', 2, null, [base('a'), base('b')], false, true],
    ['two copies of one backup', 2, null, [base('a'), base('a')], false, false],
    ['old dumps without new ones', 1, null, [base('a')], true, false],
    ['a window that reaches back', 1, 3 * DAY, [base('a')], false, false],
    ['an elapsed window', null, DAY, [base('a')], false, true],
    ['an elapsed window without a backup', null, DAY, [], false, false],
  ] as const;
  for (const [name, keep, maxAgeMs, backups, hasDumps, isExpired] of cases) {
    it(`is ${isExpired ? 'due' : 'not due'} with ${name}`, () => {
      const now = '2026-01-03T00:00:00.000Z';
      const system = { ...retired, hasDumps };
      expect(hasRetiredArchiveExpired(system, backups, { keep, maxAgeMs }, now)).to.equal(
        isExpired,
      );
    });
  }
});

describe('the initdb options for an upgrade', () => {
  const control = (checksums: number): string =>
    `Bytes per WAL segment:                67108864\nData page checksum version:           ${checksums}\n`;

  it('match the checksum setting and segment size of the old server', () => {
    expect(buildInitdbOptions(control(1), 18)).to.include.members([
      '--data-checksums',
      '--wal-segsize=64',
    ]);
    expect(buildInitdbOptions(control(0), 18)).to.include('--no-data-checksums');
    expect(buildInitdbOptions(control(0), 17).join()).to.not.include('checksums');
  });
});
