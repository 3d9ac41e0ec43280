/**
 * Exhaustively checks invariants S1, S2, S4 and S5 for every combination of two servers' reports in
 * every bootstrap and switchover phase.
 */
import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { compareLsn } from '../../../../src/core/postgres/lsn';
import { type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../../src/core/model/state';
import {
  empty,
  settle,
  stoppedReport,
  switchover,
  withReport,
  withState,
} from '../../../support/world';

const { pair, asked, checkpointing, stopping, promoting } = switchover();

const standby = pair.observation.reports['pg2']!.report.postgres;
const primary = pair.observation.reports['pg1']!.report.postgres;
const foreign = { kind: 'foreign', detail: 'something else' } as const;

const toldToRun = {
  leaderEpoch: 1,
  term: 1,
  task: 'primary',
  contract: null,
  rollCall: null,
} as const;
const toldToStop = {
  leaderEpoch: 1,
  term: 1,
  task: 'stop',
  contract: null,
  rollCall: '1.1',
} as const;

/** The possible reports of one server. Null means that it is not reporting. */
const REPORTS: Record<string, Partial<Report> | null> = {
  silent: null,
  primary: { postgres: primary },
  'primary, checkpointed': { postgres: primary, checkpointedFor: '1.1' },
  'standby, caught up': { postgres: standby },
  'standby, behind': { postgres: { ...standby, replayedLsn: '0/2FFFFF0' } as never },
  'standby, foreign': { postgres: { ...standby, systemIdentifier: '8' } as never },
  stopped: { postgres: stoppedReport('shut down'), currentAssignment: toldToRun },
  'stopped further': {
    postgres: stoppedReport('shut down', '0/4000000'),
    currentAssignment: toldToRun,
  },
  crashed: { postgres: stoppedReport('in production'), currentAssignment: toldToRun },
  'stopped in recovery': { postgres: stoppedReport('shut down in recovery') },
  'volume empty': {
    volume: { kind: 'empty' },
    postgres: { state: 'stopped', control: null, standbySignal: false },
  },
  'volume foreign': {
    volume: foreign,
    postgres: { state: 'stopped', control: null, standbySignal: false },
  },
  'stopped, told to': { postgres: stoppedReport('shut down'), currentAssignment: toldToStop },
  'stopped further, told to': {
    postgres: stoppedReport('shut down', '0/4000000'),
    currentAssignment: toldToStop,
  },
  'crashed, told to stop': {
    postgres: stoppedReport('in production'),
    currentAssignment: toldToStop,
  },
  starting: { postgres: { state: 'starting', recoveryBytes: null } },
};

const PHASES: Record<string, ClusterSnapshot> = {
  steady: pair,
  asked,
  checkpointing,
  stopping,
  promoting,
  'never initialised': withState(pair, {
    systemIdentifier: null,
    primary: null,
    term: 0,
    volumes: {},
  }),
  initializing: withState(pair, {
    systemIdentifier: null,
    primary: null,
    term: 0,
    volumes: {},
    initializingServer: 'pg1',
  }),
  'standby not cloned': withState(pair, { volumes: { pg1: pair.state!.volumes['pg1']! } }),
};

interface World {
  readonly name: string;
  readonly situation: ClusterSnapshot;
}

function* worlds(): Generator<World> {
  for (const [phase, base] of Object.entries(PHASES)) {
    for (const [one, first] of Object.entries(REPORTS)) {
      for (const [two, second] of Object.entries(REPORTS)) {
        for (const aged of [0, 11_000]) {
          const { observation } = base;
          const phaseSinceMs = base.nowMs - aged;
          const situation = withReport(
            withReport({ ...base, observation: { ...observation, phaseSinceMs } }, 'pg1', first),
            'pg2',
            second,
          );
          yield { name: `${phase}: pg1 ${one}, pg2 ${two}, phase ${aged} ms old`, situation };
        }
      }
    }
  }
}

/** The state after each of the decision's writes. */
function written(situation: ClusterSnapshot): ClusterState[] {
  return decide(situation).steps.flatMap((step) => (step.kind === 'record' ? [step.next] : []));
}

function tasks(situation: ClusterSnapshot): string[] {
  const view = buildClusterView(situation, situation.state!);
  return view.servers.map((server) => buildAssignment(view, server).task.kind);
}

describe('safety in all two-server states', () => {
  it('enumerates every state', () => {
    expect([...worlds()]).to.have.length(8 * 16 * 16 * 2);
  });

  it('S1: only the recorded primary is assigned the primary task', () => {
    for (const { name, situation } of worlds()) {
      const view = buildClusterView(situation, situation.state!);
      for (const server of view.servers) {
        const { task } = buildAssignment(view, server);
        if (task.kind === 'primary') expect(server.name, name).to.equal(situation.state!.primary);
      }
    }
  });

  it('S1, S5: a new primary is recorded only when the old one has stopped and all WAL is replayed', () => {
    let named = 0;
    for (const { name, situation } of worlds()) {
      for (const next of written(situation)) {
        const before = situation.state!;
        if (before.primary === null || next.primary === before.primary) continue;
        named += 1;
        const { postgres: from, currentAssignment } =
          situation.observation.reports[before.primary]!.report;
        expect(currentAssignment?.task, `${name}: the old primary may start again`).to.equal(
          'stop',
        );
        const to = situation.observation.reports[next.primary!]!.report.postgres;
        if (from.state !== 'stopped') return expect.fail(name);
        if (to.state !== 'standby') return expect.fail(name);
        expect(from.control!.clusterState, name).to.equal('shut down');
        expect(compareLsn(to.replayedLsn, from.control!.endLsn), name).to.be.at.least(0);
      }
    }
    expect(named, 'states in which a new primary is recorded').to.be.greaterThan(0);
  });

  it('S2: the term increases exactly when the primary changes', () => {
    for (const { name, situation } of worlds()) {
      for (const next of written(situation)) {
        const before = situation.state!;
        expect(next.term - before.term, name).to.equal(next.primary === before.primary ? 0 : 1);
      }
    }
  });

  it('S4: only empty, unregistered volumes are initialized or cloned', () => {
    const filling = new Set<string>();
    for (const { name, situation } of worlds()) {
      const view = buildClusterView(situation, situation.state!);
      for (const server of view.servers) {
        const { task } = buildAssignment(view, server);
        if (task.kind !== 'initialise' && task.kind !== 'clone') continue;
        filling.add(task.kind);
        expect(server.volume?.kind, name).to.equal('empty');
        expect(situation.state!.volumes[server.name], name).to.equal(undefined);
      }
      for (const next of written(situation)) {
        if (next.initializingServer === null || situation.state!.initializingServer !== null) {
          continue;
        }
        for (const server of view.servers) expect(server.volume?.kind, name).to.equal('empty');
      }
    }
    expect([...filling]).to.have.members(['initialise', 'clone']);
  });

  it('always gives a reason for waiting', () => {
    for (const { name, situation } of worlds()) {
      expect(decide(situation).because, name).to.not.equal('');
    }
  });
});

describe('a new operator leader', () => {
  const successor = (situation: ClusterSnapshot, epoch: number): ClusterSnapshot => ({
    ...withState(situation, { leaderEpoch: epoch }),
    leaderEpoch: epoch,
  });

  it('completes a switchover that was interrupted at any step', () => {
    const visited: ClusterSnapshot[] = [];
    settle(asked, (situation) => visited.push(situation));
    expect(visited.map(({ state }) => state?.change?.phase)).to.include.members([
      'checkpointing',
      'stopping',
      'promoting',
    ]);
    for (const [index, situation] of visited.entries()) {
      const { decision, situation: end } = settle(successor(situation, 2 + index));
      expect(decision.rule).to.equal('steady');
      expect(end.state).to.deep.include({ primary: 'pg2', change: null, term: 2 });
      expect(tasks(end)).to.deep.equal(['standby', 'primary']);
    }
  });

  it('continues a bootstrap that was interrupted at any step', () => {
    const visited: ClusterSnapshot[] = [];
    settle(empty(), (each) => visited.push(each));
    const begun = visited.filter(({ state }) => state !== null);
    expect(begun.map(({ state }) => state!.initializingServer)).to.include('pg1');
    for (const situation of begun) {
      const { decision, situation: end } = settle(successor(situation, 9));
      expect(decision.rule).to.equal('steady');
      expect(end.state).to.deep.include({ primary: 'pg1', term: 1 });
      expect(tasks(end)).to.deep.equal(['primary', 'standby']);
    }
  });
});
