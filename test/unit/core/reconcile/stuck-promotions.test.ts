/** Searches the states in which no server runs during a promotion for one without a way out. */
import { expect } from 'chai';
import {
  describeRefusal,
  findRefusal,
} from '../../../../src/core/availability/operations/conflicts';
import { listRecordedOperations } from '../../../../src/core/availability/operations/recorded';
import { type Report } from '../../../../src/core/model/protocol/report';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  recordRestoreDecision,
  recordRestoreRequest,
} from '../../../../src/core/reconcile/transitions/restore';
import {
  afterRecord,
  NOW_MS,
  stoppedReport,
  switchover,
  withReport,
  withState,
} from '../../../support/world';

const { promoting: begun, stopping } = switchover();
// The target has received its assignment, but has not been promoted.
const recorded = afterRecord(stopping);
const { change, term, promotion } = recorded.state!;
const { currentAssignment } = begun.observation.reports['pg2']!.report;
const overdue = withReport(
  { ...recorded, observation: { ...recorded.observation, phaseSinceMs: NOW_MS - 60_000 } },
  'pg2',
  { currentAssignment },
);

const problem = { reason: 'StartFailed', message: 'could not start PostgreSQL' } as const;
const crashed = stoppedReport('in production');
type Conditions = Readonly<Record<string, Partial<Report> | null>>;

const UNSTARTABLE: Conditions = {
  'fails to start': { postgres: crashed, problem },
  'fails to start as a standby': {
    postgres: { ...crashed, standbySignal: true } as Report['postgres'],
    problem,
  },
  'has no control data': { postgres: { state: 'unknown', hasExited: true }, problem },
  'has an empty volume': { postgres: { state: 'unknown' }, volume: { kind: 'empty' } },
  'was half rewound': { postgres: crashed, inconsistency: 'rewind-interrupted' },
};
const PROGRESSING: Conditions = {
  'is about to start': { postgres: crashed },
  'is starting again': { postgres: { state: 'starting', recoveryBytes: null }, problem },
  'is replaying WAL': {},
};

/** Requests a restore, which pg2 finds possible. */
function requestRestore(situation: ClusterSnapshot): ClusterSnapshot {
  const target = { point: { kind: 'latest' }, isExclusive: false, timeline: 'latest' } as const;
  const state = recordRestoreRequest(situation.state!, {
    ...{ target: { ...target, action: 'promote' }, backup: null, by: 'ann', at: situation.now },
  });
  const restoreFeasibility = { id: state.restore!.wanted!.id, isPossible: true, words: '' };
  return withReport(withState(situation, state), 'pg2', { restoreFeasibility });
}

const taskOf = (situation: ClusterSnapshot, server: string) =>
  findAssignment(buildClusterView(situation, situation.state!), server)!.task;

describe('a promotion that does not end', () => {
  for (const kind of ['switchover', 'failover'] as const) {
    const promoting = withState(overdue, { change: { ...change!, kind } });

    for (const [name, target] of Object.entries(UNSTARTABLE)) {
      it(`is ended by a restore in a ${kind} whose target ${name}`, () => {
        const others: Conditions = { ...UNSTARTABLE, 'is silent': null };
        for (const [otherName, other] of Object.entries(others)) {
          const stuck = withReport(withReport(promoting, 'pg2', target), 'pg1', other);
          const { because, steps } = decide(stuck);
          // The operator falls back to the former primary if it can.
          if (steps.some((step) => step.kind === 'record')) continue;
          expect(because, otherName).to.include('pgswarm restore orders --latest');
          const operations = listRecordedOperations(stuck.state!);
          expect(findRefusal({ kind: 'restore' }, operations), otherName).to.equal(null);
          const restoring = afterRecord(requestRestore(stuck));
          expect(restoring.state, otherName).to.include({ change: null, primary: 'pg2', term });
          expect(taskOf(restoring, 'pg2').kind, otherName).to.equal('restored');
          expect(taskOf(restoring, 'pg1').kind, otherName).to.be.oneOf(['stop', 'wait']);
          const undone = withState(restoring, recordRestoreDecision(restoring.state!, 'undo'));
          expect(taskOf(undone, 'pg1').kind, otherName).to.not.equal('primary');
        }
      });
    }

    for (const [name, target] of Object.entries(PROGRESSING)) {
      it(`is not ended in a ${kind} whose target ${name}`, () => {
        const asked = requestRestore(withReport(promoting, 'pg2', target));
        expect(decide(asked).rule).to.equal('promotion-await');
      });
    }
  }

  it('names the restore when it refuses another request', () => {
    const request = { kind: 'restart' } as const;
    const conflict = findRefusal(request, listRecordedOperations(overdue.state!))!;
    expect(describeRefusal('orders', request, conflict)).to.include('restore orders --latest');
  });

  it('lets the restore skip the timeline IDs that earlier promotions may have used', () => {
    const reserved = withState(overdue, { promotion: { ...promotion!, reservedTimeline: 3 } });
    const stuck = withReport(reserved, 'pg2', UNSTARTABLE['fails to start']!);
    const task = taskOf(afterRecord(requestRestore(stuck)), 'pg2');
    expect(task).to.include({ kind: 'restored', reservedTimeline: 3 });
  });
});
