/** The cluster must not share a timeline ID with a standby that was promoted by hand. */
import { expect } from 'chai';
import { describeExpectedDataLoss } from '../../../src/cli/text/expected-loss';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { hasReceivedAllWal } from '../../../src/core/availability/failover/candidate-wal';
import { evaluateFailoverCandidates } from '../../../src/core/availability/failover/candidates';
import {
  buildPendingPromotion,
  buildTimelineFields,
} from '../../../src/core/availability/failover/pending-promotion';
import { describeForcedPromotion } from '../../../src/core/availability/failover/forced-promotion';
import { type ControlData, type Report } from '../../../src/core/model/protocol';
import { type ClusterView } from '../../../src/core/model/situation';
import { type ClusterState } from '../../../src/core/model/state';
import { findManualFork } from '../../../src/instance/manual-runs/manual-timeline';
import { running, stoppedReport, withReport } from '../../support/world';
import { beginFailover } from '../../../src/core/reconcile/transitions/role-changes';

const LSN = '0/3000000';
const pair = running();
const at = pair.now;

/** pg1 has failed, and a user forces the promotion of pg2, which was promoted by hand to timeline 2. */
function forcing(changes: Partial<ClusterState>): ClusterView {
  const electing = beginFailover(
    { ...pair.state!, ...changes },
    { generation: 1, at, reason: 'lost', stopEvidence: 'exited', knownLsn: LSN },
  );
  const request = {
    to: 'pg2',
    at,
    by: 'ada',
    waitMs: 3_600_000,
    acceptsLoss: true,
    primaryIsDead: true,
  };
  const { currentAssignment } = pair.observation.reports['pg2']!.report;
  const failed = withReport(pair, 'pg1', { postgres: stoppedReport('in production') });
  const situation = withReport(failed, 'pg2', {
    currentAssignment: { ...currentAssignment!, task: 'stop', rollCall: electing.change!.id },
    postgres: { ...stoppedReport('shut down', LSN, 2), manualTimeline: 2 } as Report['postgres'],
    walEndLsn: LSN,
  });
  return buildClusterView(situation, { ...electing, request });
}

const eligibleIn = (view: ClusterView): readonly string[] =>
  evaluateFailoverCandidates(view).eligible.map(({ server }) => server.name);

/** The fields that the assignment gets if pg2 is chosen. */
function fieldsIn(view: ClusterView): ReturnType<typeof buildTimelineFields> {
  const { state } = view;
  const promotion = buildPendingPromotion(
    view,
    { ...state.change!, to: 'pg2' },
    { timeline: 2, lsn: LSN },
  );
  return buildTimelineFields({ ...state, term: promotion.term, promotion });
}

describe('a stopped standby that was promoted by hand', () => {
  it('keeps its WAL while its timeline ID is unused', () => {
    expect(eligibleIn(forcing({ timeline: 1 }))).to.deep.equal(['pg2']);
    expect(fieldsIn(forcing({ timeline: 1 }))).to.deep.equal({ forkAbove: 2 });
  });

  const promotion = { term: pair.state!.term, start: { timeline: 1, lsn: LSN }, fallback: null };
  const REUSES: Readonly<Record<string, Partial<ClusterState>>> = {
    'is on its timeline ID': { timeline: 2 },
    'has passed its timeline ID': { timeline: 3 },
    'has a promotion with an unknown outcome': {
      timeline: 1,
      promotion: { ...promotion, reservedTimeline: 1, isStopped: false },
    },
  };
  for (const [name, changes] of Object.entries(REUSES)) {
    it(`continues after a gap if the cluster ${name}`, () => {
      const view = forcing(changes);
      expect(eligibleIn(view)).to.deep.equal(['pg2']);
      expect(fieldsIn(view)).to.include({ hasAmbiguousWal: true });
      expect(describeExpectedDataLoss(view, view.servers[1]!).at(-1)).to.include('will have a gap');
    });
  }

  it('is rejected unless a user accepts data loss', () => {
    const view = forcing({ timeline: 1 });
    const { eligible, rejected } = evaluateFailoverCandidates({
      ...view,
      state: { ...view.state, request: null },
    });
    expect(eligible).to.deep.equal([]);
    expect(rejected[0]?.because).to.include('has run without pgswarm');
  });

  it("is not assumed to have the primary's WAL because of its LSN", () => {
    const [candidate] = evaluateFailoverCandidates(forcing({ timeline: 2 })).eligible;
    const { control } = stoppedReport('shut down', LSN, 2) as { control: ControlData };
    expect(hasReceivedAllWal(candidate!, control, true)).to.equal(false);
  });

  it('has its timeline ID skipped by the promotion of another server', () => {
    const view = forcing({ timeline: 1 });
    const pending = buildPendingPromotion(view, view.state.change!, { timeline: 1, lsn: LSN });
    expect(pending.reservedTimeline).to.equal(2);
  });
});

describe('the forced promotion of a server that handed over in the last switchover', () => {
  const lastChange = {
    ...pair.state!.lastChange!,
    kind: 'switchover',
    from: 'pg2',
    to: 'pg1',
    endsAt: LSN,
  } as const;
  const byHand = (report: Report['postgres']): Report['postgres'] =>
    ({ ...report, manualTimeline: 1 }) as Report['postgres'];
  const taskOf = (postgres: Report['postgres'], more: Partial<Report> = {}): unknown => {
    const { situation, state } = forcing({ lastChange });
    const view = buildClusterView(withReport(situation, 'pg2', { postgres, ...more }), state);
    return findAssignment(view, 'pg2')?.task;
  };

  it('starts it as a standby if it has not run since', () => {
    expect(taskOf(stoppedReport('shut down', LSN))).to.include({ kind: 'standby', endsAt: LSN });
  });

  it('measures its WAL if that start has failed', () => {
    const task = taskOf(stoppedReport('shut down', LSN), { needsUpstream: true });
    expect(task).to.include({ kind: 'stop', measuresWal: true });
  });

  const CHANGES = {
    'has written more WAL': stoppedReport('shut down', '0/5000000'),
    'has crashed since': stoppedReport('in production', LSN),
    'has run without pgswarm': byHand(stoppedReport('shut down', LSN)),
  };
  for (const [name, postgres] of Object.entries(CHANGES)) {
    it(`measures its WAL if it ${name}, because it cannot start without a primary`, () => {
      expect(taskOf(postgres)).to.include({ kind: 'stop', measuresWal: true });
    });
  }
});

describe('the promotion of a server that was stopped for a rejoin', () => {
  const standby = { ...stoppedReport('shut down in recovery', LSN), standbySignal: true };
  const viewOf = (report: Partial<Report>, changes: Partial<ClusterState> = {}): ClusterView => {
    const { situation, state } = forcing({});
    return buildClusterView(withReport(situation, 'pg2', report), { ...state, ...changes });
  };

  it('can be forced if it cannot start without its upstream', () => {
    const view = viewOf({ postgres: standby, needsUpstream: true });
    expect(findAssignment(view, 'pg2')?.task).to.include({ kind: 'stop', measuresWal: true });
    expect(eligibleIn(view)).to.deep.equal(['pg2']);
  });

  it('waits for a standby that can start, because it may find more WAL', () => {
    expect(findAssignment(viewOf({ postgres: standby }), 'pg2')?.task.kind).to.equal('standby');
  });

  for (const inconsistency of ['rewind-interrupted', 'wal-missing'] as const) {
    it(`is rejected if its data is inconsistent (${inconsistency}), in every state`, () => {
      const starting = { state: 'starting', recoveryBytes: null } as const;
      for (const postgres of [standby, stoppedReport('shut down', LSN), starting]) {
        const view = viewOf({ postgres, needsUpstream: true, inconsistency });
        const { eligible, rejected } = evaluateFailoverCandidates(view);
        expect(eligible).to.deep.equal([]);
        expect(rejected[0]).to.include({ server: 'pg2', isTransient: false });
        expect(rejected[0]?.because).to.include('its data directory');
        // The server must keep trying to rejoin, because the primary may return.
        expect(findAssignment(view, 'pg2')?.task.kind).to.equal('standby');
      }
    });
  }

  it('gives way to a restore into a new cluster only if no reporting server has usable data', () => {
    const advise = (report: Partial<Report>, isPrimaryLost: boolean): string => {
      const view = viewOf({ postgres: standby, ...report }, { request: null });
      const lost = { ...view.primary!, report: null };
      const servers = view.servers.map((each) => (each === view.primary ? lost : each));
      return describeForcedPromotion(isPrimaryLost ? { ...view, primary: lost, servers } : view);
    };
    const restore = /restore the most recent archive .* into a new cluster/;
    expect(advise({ inconsistency: 'wal-missing' }, true)).to.match(restore);
    expect(advise({ strayLsn: LSN }, true)).to.match(restore);
    expect(advise({ volume: { kind: 'empty' } }, true)).to.match(restore);
    expect(advise({ inconsistency: 'wal-missing' }, false)).to.match(/restore \w+ --latest$/);
    expect(advise({}, true)).to.include('--primary-is-dead');
  });

  it('is never automatic', () => {
    const view = viewOf({ postgres: standby, needsUpstream: true }, { request: null });
    expect(eligibleIn(view)).to.deep.equal([]);
  });

  it('can be forced despite a pending reclone, unless the data has been discarded', () => {
    const postgres = stoppedReport('shut down', LSN);
    const request = { id: 'r1', by: 'ada' };
    expect(eligibleIn(viewOf({ postgres }, { reclones: { pg2: request } }))).to.deep.equal(['pg2']);
    const required = { ...request, isRequired: true } as const;
    expect(eligibleIn(viewOf({ postgres }, { reclones: { pg2: required } }))).to.deep.equal([]);
  });
});

describe('the fork point of a manual run', () => {
  const history = [{ timeline: 1, endLsn: '0/5000000' }];
  const control = { timeline: 1, checkpointLsn: '0/4000028' };
  const CASES = [
    ['the noted position', { timeline: 2, fromLsn: '0/6000000' }, history, [2, '0/6000000']],
    ['on the timeline of that position', { timeline: 2, fromLsn: LSN }, history, [1, LSN]],
    ['the switch point of a promotion', { timeline: 2 }, history, [1, '0/5000000']],
    ['the restartpoint before an unfinished promotion', { timeline: 2 }, [], [1, '0/4000028']],
    ["never the manual run's own checkpoint", { timeline: 1 }, [], [1, '0/1']],
  ] as const;
  for (const [title, manual, entries, [timeline, lsn]] of CASES) {
    it(`is ${title}`, () => {
      expect(findManualFork(manual, entries, control)).to.deep.equal({ timeline, lsn });
    });
  }
});
