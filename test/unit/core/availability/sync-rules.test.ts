/**
 * Checks that the synchronous set adapts to the spec and the standbys, and stays unchanged without
 * fresh reports. Each case modifies a healthy three-server cluster and names the rule that must
 * decide. sync.test.ts covers the safety of the transitions.
 */
import { expect } from 'chai';
import { simulateInstances } from '../../../../src/core/reconcile/plan/model';
import { type PrimaryReport, type SyncStandbySet } from '../../../../src/core/model/protocol';
import {
  synchronousReplicationRules,
  syncOverrideRules,
} from '../../../../src/core/reconcile/rules/synchronous';
import {
  SYNC_CANDIDATE_MAX_LAG_BYTES,
  RECONNECT_GRACE_MS,
  syncStateForNewPrimary,
} from '../../../../src/core/availability/replication/sync-candidates';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type SyncReplicationSpec } from '../../../../src/core/model/spec/spec';
import { type ClusterState, type SyncReplicationState } from '../../../../src/core/model/state';
import {
  running,
  settle,
  spec,
  withDurability,
  stoppedReport,
  withReport,
  withSpec,
  withState,
} from '../../../support/world';
import { renderSynchronousStandbyNames } from '../../../../src/core/model/sync-sets';

const RULES = [...syncOverrideRules, ...synchronousReplicationRules];

const LSN = '0/3000000';
const SERVERS = ['pg1', 'pg2', 'pg3'].map((name, index) => ({
  name,
  node: { hostname: `n${index + 1}` },
  port: 5432,
}));
const ANY: SyncReplicationSpec = { mode: 'any', number: 1, durability: 'preferred' };
const REQUIRED: SyncReplicationSpec = { ...ANY, durability: 'required' };
const BOTH: SyncStandbySet = { number: 1, names: ['pg2', 'pg3'] };
const ONE: SyncStandbySet = { number: 1, names: ['pg2'] };

const asynchronous = laterBy(60_000, running({ servers: SERVERS }));
const asked = withSynchronous(asynchronous, ANY);
const on = inForce(asked, { wanted: BOTH, guaranteed: BOTH, barrier: null });

function withSynchronous(
  situation: ClusterSnapshot,
  synchronous: SyncReplicationSpec | null,
): ClusterSnapshot {
  return withDurability(situation, synchronous);
}

function laterBy(milliseconds: number, situation: ClusterSnapshot): ClusterSnapshot {
  return {
    ...situation,
    now: new Date(Date.parse(situation.now) + milliseconds).toISOString(),
  };
}

const stateOf = ({ state }: ClusterSnapshot): ClusterState => state!;

function withPrimary(situation: ClusterSnapshot, changes: Partial<PrimaryReport>): ClusterSnapshot {
  const { postgres } = situation.observation.reports['pg1']!.report;
  return withReport(situation, 'pg1', { postgres: { ...(postgres as PrimaryReport), ...changes } });
}

/** Applies the synchronous state to both the state record and PostgreSQL. */
function inForce(situation: ClusterSnapshot, sync: SyncReplicationState): ClusterSnapshot {
  return withPrimary(withState(situation, { sync }), {
    syncNames: renderSynchronousStandbyNames(sync.wanted),
  });
}

/** Returns a two-server cluster with synchronous replication. */
function pairOn(synchronous: SyncReplicationSpec): ClusterSnapshot {
  const pair = withSynchronous(laterBy(60_000, running()), synchronous);
  return inForce(pair, { wanted: ONE, guaranteed: ONE, barrier: null });
}

/** Sets the primary's streaming standbys and their flush LSNs. */
function streaming(situation: ClusterSnapshot, flushed: Record<string, string>): ClusterSnapshot {
  return withPrimary(situation, {
    standbys: Object.entries(flushed).map(([server, lsn]) => ({
      server,
      state: 'streaming',
      sentLsn: lsn,
      flushedLsn: lsn,
      replayedLsn: lsn,
    })),
  });
}

interface Found {
  readonly rule: string | null;
  readonly because: string;
  readonly next: ClusterState | null;
  /** The condition reasons of the waiting rules that precede the deciding rule. */
  readonly reasons: readonly string[];
}

/** Like `decide`, returns the first rule with steps, or else the first waiting rule. */
function decided(situation: ClusterSnapshot): Found {
  const view = buildClusterView(situation, stateOf(situation));
  const waiting: { rule: string; because: string }[] = [];
  const reasons: string[] = [];
  for (const { id, evaluate } of RULES) {
    const outcome = evaluate(view);
    if (outcome === null) continue;
    const [step] = outcome.steps;
    const next = step?.kind === 'record' ? step.next : null;
    if (next !== null) return { rule: id, because: outcome.because, next, reasons };
    waiting.push({ rule: id, because: outcome.because });
    if (outcome.condition !== null) reasons.push(outcome.condition.reason);
  }
  return { rule: null, because: '', ...waiting[0], next: null, reasons };
}

interface Case {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string | null;
  readonly because?: RegExp;
  readonly sync?: SyncReplicationState;
  readonly reasons?: readonly string[];
}

const begun: SyncReplicationState = { wanted: BOTH, guaranteed: null, barrier: null };
const leaving: SyncReplicationState = { wanted: ONE, guaranteed: BOTH, barrier: null };

const CASES: readonly Case[] = [
  { name: 'asynchronous, as declared', situation: asynchronous, rule: null, reasons: [] },
  { name: 'synchronous, as declared', situation: on, rule: null, reasons: [] },

  ...['', '*', 'ANY 1 ("pg2", "pg4")'].map((syncNames) => ({
    name: `the setting was overridden with '${syncNames}'`,
    situation: withPrimary(on, { syncNames }),
    rule: 'sync-overridden',
    sync: begun,
  })),
  {
    name: 'the primary has restored the setting and stopped before the standbys caught up',
    situation: withReport(on, 'pg1', {
      syncOverride: { term: stateOf(on).term, syncNames: '' },
      postgres: stoppedReport('in production'),
    }),
    rule: 'sync-overridden',
    sync: begun,
  },
  ...(
    [
      ['a standby passes on the notice of an override', {}, 'sync-overridden'],
      [
        'the guarantee was withdrawn for an earlier notice',
        { lsn: '0/2000000' },
        'sync-overridden',
      ],
      ['the guarantee was withdrawn for this notice, and is in force again', { lsn: LSN }, null],
    ] as const
  ).map(([name, known, rule]) => {
    const notice = { term: stateOf(on).term, timeline: 1, lsn: LSN };
    const situation =
      'lsn' in known
        ? withState(on, { overrideNotice: { ...notice, ...known, afterRevision: 0 } })
        : on;
    return {
      name,
      situation: withReport(situation, 'pg3', { primaryOverrideNotice: notice }),
      rule,
      ...(rule && { sync: begun }),
    };
  }),
  ...(
    [
      ['no barrier is recorded from a report that may predate a notice', 7, 'sync-changing'],
      ['the barrier is recorded once the primary has seen the withdrawal', 8, 'sync-barrier'],
    ] as const
  ).map(([name, revision, rule]) => {
    const overrideNotice = { term: stateOf(on).term, timeline: 1, lsn: LSN, afterRevision: 7 };
    const ledger = { lineage: { recordId: 'a', revision, terms: [] }, written: [] };
    const situation = withState(inForce(asked, begun), { overrideNotice });
    const recorded = rule === 'sync-barrier' && { sync: { ...begun, barrier: LSN } };
    return { name, situation: withReport(situation, 'pg1', { ledger }), rule, ...recorded };
  }),
  {
    name: 'a standby passes on the notice of an earlier term',
    situation: withReport(on, 'pg3', {
      primaryOverrideNotice: { term: stateOf(on).term - 1, timeline: 1, lsn: LSN },
    }),
    rule: null,
  },
  {
    name: 'no barrier is recorded while the primary reports an override',
    situation: withReport(inForce(asked, begun), 'pg1', {
      syncOverride: { term: stateOf(on).term, syncNames: '' },
    }),
    rule: 'sync-changing',
  },
  {
    name: 'the setting was overridden in an earlier term',
    situation: withReport(on, 'pg1', {
      syncOverride: { term: stateOf(on).term - 1, syncNames: '' },
    }),
    rule: null,
  },
  {
    name: 'the setting was overridden after the barrier',
    situation: withState(asked, { sync: { ...begun, barrier: LSN } }),
    rule: 'sync-overridden',
    sync: begun,
  },
  {
    name: 'a new primary can be replaced before its first guarantee',
    situation: withPrimary(inForce(asked, { ...begun, isInitial: true }), { syncNames: null }),
    rule: 'sync-changing',
    because: /has applied the new synchronous_standby_names$/,
  },

  // From asynchronous to synchronous.
  {
    name: 'enabling updates the state record first',
    situation: asked,
    rule: 'sync-change',
    because: /from no standby to 1 of pg2, pg3/,
    sync: begun,
  },
  {
    name: 'PostgreSQL has not reloaded yet',
    situation: withState(asked, { sync: begun }),
    rule: 'sync-changing',
    because:
      /once pg1 has applied the new synchronous_standby_names; until then, failover requires manual intervention/,
    reasons: ['SyncChanging'],
  },
  {
    name: 'PostgreSQL has just reloaded',
    situation: withPrimary(inForce(asked, begun), { syncNames: null }),
    rule: 'sync-changing',
  },
  {
    name: 'a checkpoint is in progress',
    situation: withPrimary(inForce(asked, begun), { isSyncInForce: false }),
    rule: 'sync-changing',
  },
  {
    name: 'the new set is in effect',
    situation: inForce(asked, begun),
    rule: 'sync-barrier',
    because: /after LSN 0\/3000000/,
    sync: { ...begun, barrier: LSN },
  },
  {
    name: 'no standby has flushed the barrier',
    situation: streaming(inForce(asked, { ...begun, barrier: LSN }), {
      pg2: '0/2FFFFFF',
      pg3: '0/2FFFFFF',
    }),
    rule: 'sync-changing',
    because: /as soon as pg2 or pg3 has caught up/,
    reasons: ['SyncChanging'],
  },
  {
    name: 'enough standbys have flushed the barrier',
    situation: streaming(inForce(asked, { ...begun, barrier: LSN }), {
      pg2: LSN,
      pg3: '0/2FFFFFF',
    }),
    rule: 'sync-guarantee',
    because: /every acknowledged commit is replicated to 1 of pg2, pg3/,
    sync: { wanted: BOTH, guaranteed: BOTH, barrier: null },
  },
  {
    name: 'a standby with stray WAL is excluded',
    situation: withReport(on, 'pg3', { strayLsn: '0/2000000' }),
    rule: 'sync-change',
    sync: leaving,
  },
  {
    name: 'required, and the only standby has stray WAL',
    situation: withReport(pairOn(REQUIRED), 'pg2', { strayLsn: '0/2000000' }),
    rule: null,
  },
  {
    name: 'preferred, and the only standby has stray WAL',
    situation: withReport(pairOn(ANY), 'pg2', { strayLsn: '0/2000000' }),
    rule: 'sync-change',
    sync: { wanted: null, guaranteed: null, barrier: null },
  },
  {
    name: 'a lagging standby does not join',
    situation: streaming(
      withPrimary(asked, { lsn: `0/${(0x3000000 + SYNC_CANDIDATE_MAX_LAG_BYTES).toString(16)}` }),
      { pg2: '0/3000001', pg3: LSN },
    ),
    rule: 'sync-change',
    sync: { ...begun, wanted: ONE },
  },
  {
    name: 'preferred, and no standby is streaming',
    situation: streaming(asked, {}),
    rule: 'sync-reduced',
    because: /^new commits have only one copy, on pg1\. No standby is promoted automatically/,
    reasons: ['SyncReduced'],
  },
  {
    name: 'required, and no standby is streaming',
    situation: streaming(withSynchronous(asynchronous, REQUIRED), {}),
    rule: 'sync-change',
    sync: begun,
  },
  {
    name: 'an edit has declared required, and no standby is streaming',
    situation: streaming(withSpec(asynchronous, { replication: { synchronous: REQUIRED } }), {}),
    rule: 'sync-raise-waits',
    because: /takes effect once 1 standby has caught up; until then, commits wait for no standby/,
    reasons: ['SyncChanging'],
  },

  // Standbys come and go.
  {
    name: 'one standby disconnects briefly while the other streams',
    situation: streaming(on, { pg2: LSN }),
    rule: null,
    reasons: [],
  },
  {
    name: 'a standby is gone',
    situation: withReport(streaming(on, { pg2: LSN }), 'pg3', null),
    rule: 'sync-change',
    sync: leaving,
  },
  {
    name: 'a standby returns before the smaller set is guaranteed',
    situation: inForce(asked, leaving),
    rule: 'sync-change',
    sync: { wanted: BOTH, guaranteed: BOTH, barrier: null },
  },
  {
    name: 'a standby that blocks commits is removed immediately',
    situation: streaming(inForce(asked, { wanted: ONE, guaranteed: ONE, barrier: null }), {
      pg3: LSN,
    }),
    rule: 'sync-change',
    sync: { wanted: { number: 1, names: ['pg3'] }, guaranteed: BOTH, barrier: null },
  },
  {
    name: 'preferred, and the last standby disconnects',
    situation: streaming(on, {}),
    rule: 'sync-change',
    because: /to no standby/,
    sync: { wanted: null, guaranteed: null, barrier: null },
  },
  {
    name: 'required, and the last standby disconnects',
    situation: streaming(withSynchronous(on, REQUIRED), {}),
    rule: 'sync-standby-missing',
    because:
      /writes are blocked: each commit must reach 1 of pg2, pg3, but pg2 and pg3 are not streaming/,
    reasons: ['SyncStandbyMissing'],
  },
  {
    name: 'preferred, fewer than declared',
    situation: withSynchronous(
      streaming(inForce(asked, { wanted: ONE, guaranteed: ONE, barrier: null }), { pg2: LSN }),
      { ...ANY, number: 2 },
    ),
    rule: 'sync-reduced',
    because: /wait for pg2, but the spec requires 2/,
    reasons: ['SyncReduced'],
  },

  // The spec changes.
  {
    name: 'synchronous replication is disabled',
    situation: withSynchronous(on, null),
    rule: 'sync-change',
    sync: { wanted: null, guaranteed: null, barrier: null },
  },
  {
    name: 'mode first selects the highest priority',
    situation: withSpec(withSynchronous(on, { ...ANY, mode: 'first' }), {
      failover: { ...spec().failover, priorities: { pg3: 200 } },
    }),
    rule: 'sync-change',
    sync: { wanted: { number: 1, names: ['pg3'] }, guaranteed: BOTH, barrier: null },
  },
  {
    name: 'the number changes',
    situation: withSynchronous(on, { ...ANY, number: 2 }),
    rule: 'sync-change',
    sync: { wanted: { ...BOTH, number: 2 }, guaranteed: BOTH, barrier: null },
  },
  {
    name: 'a streaming server is removed',
    situation: withSpec(on, { servers: SERVERS.slice(0, 2) }),
    rule: 'sync-change',
    sync: leaving,
  },

  // In these cases, the set must not change.
  {
    name: 'the last change has not reached PostgreSQL',
    situation: withPrimary(withReport(streaming(on, {}), 'pg3', null), {
      syncNames: renderSynchronousStandbyNames(ONE),
    }),
    rule: 'sync-standby-missing',
  },
  {
    name: 'the primary is not reporting',
    situation: withReport(asked, 'pg1', null),
    rule: null,
  },
  {
    name: 'the primary is still in an earlier term',
    situation: withState(asked, { term: stateOf(asked).term + 1 }),
    rule: 'sync-reduced',
  },
  {
    name: 'the primary has been told to stop',
    situation: withReport(asked, 'pg1', {
      currentAssignment: {
        ...asked.observation.reports['pg1']!.report.currentAssignment!,
        task: 'stop',
      },
    }),
    rule: 'sync-reduced',
  },
  {
    name: 'a cluster from before 0.6.0 names the setting',
    situation: { ...on, state: { ...stateOf(on), usesDefaultDurability: false } },
    rule: 'sync-default-adopt',
    sync: stateOf(on).sync,
  },
  {
    name: 'the only synchronous standby does not keep up',
    situation: withPrimary(pairOn(ANY), { slowStandbys: ['pg2'] }),
    rule: 'sync-change',
    sync: { wanted: null, guaranteed: null, barrier: null },
  },
  {
    name: 'a role change is in progress',
    situation: withState(streaming(on, {}), {
      change: {
        id: '1.1',
        kind: 'switchover',
        from: 'pg1',
        to: 'pg2',
        phase: 'checkpointing',
        reason: 'test',
        stopEvidence: null,
        knownLsn: null,
        generation: 1,
        startedAt: on.now,
        shutdownLsn: null,
      },
    }),
    rule: null,
  },
];

describe('the rules of synchronous replication', () => {
  for (const { name, situation, rule, because, sync, reasons } of CASES) {
    it(`${name}: ${rule ?? 'nothing'}`, () => {
      const found = decided(situation);
      expect(found.rule).to.equal(rule);
      if (because !== undefined) expect(found.because).to.match(because);
      expect(found.next?.sync).to.deep.equal(sync);
      if (reasons !== undefined) expect(found.reasons).to.deep.equal(reasons);
    });
  }

  it('never produce an empty set if durability is required', () => {
    const stray = withReport(pairOn(REQUIRED), 'pg2', { strayLsn: '0/2000000' });
    const { wanted } = syncStateForNewPrimary(buildClusterView(stray, stateOf(stray)), 'pg1');
    expect(renderSynchronousStandbyNames(wanted)).to.equal('ANY 1 ("pg2")');
  });

  it('are all covered', () => {
    const reached = new Set(CASES.map(({ rule }) => rule));
    for (const { id } of RULES) expect(reached, id).to.include(id);
  });

  it('record events for changes and guarantees, but not for barriers', () => {
    const messages = (situation: ClusterSnapshot): readonly string[] =>
      decided(situation)
        .next!.events.slice(stateOf(situation).events.length)
        .map(({ message }) => message);
    expect(messages(asked)).to.deep.equal([
      'changing the synchronous standbys from no standby to 1 of pg2, pg3',
    ]);
    expect(messages(inForce(asked, begun))).to.deep.equal([]);
    expect(messages(inForce(asked, { ...begun, barrier: LSN }))).to.deep.equal([
      'every acknowledged commit is replicated to 1 of pg2, pg3',
    ]);
  });

  it('converge to a guaranteed set for every configuration', () => {
    for (const synchronous of [ANY, REQUIRED, { ...ANY, number: 2 }, null]) {
      const { situation } = settle(withSynchronous(on, synchronous));
      const { wanted, guaranteed, barrier } = stateOf(situation).sync;
      expect(wanted?.number ?? null).to.equal(synchronous?.number ?? null);
      expect(guaranteed).to.deep.equal(wanted);
      expect(barrier).to.equal(null);
      expect(decided(situation)).to.deep.include({ rule: null, reasons: [] });
    }
  });
});

describe('after a change of primary', () => {
  const since = (milliseconds: number): ClusterSnapshot => {
    const at = new Date(Date.parse(on.now) - milliseconds).toISOString();
    const { lastChange } = stateOf(on);
    return streaming(withState(on, { lastChange: { ...lastChange!, at } }), {});
  };

  it('the standbys are given time to connect to the new one', () => {
    expect(decided(since(0)).rule).to.equal('sync-standby-missing');
    expect(decided(since(RECONNECT_GRACE_MS - 1)).rule).to.equal('sync-standby-missing');
    expect(decided(since(RECONNECT_GRACE_MS)).rule).to.equal('sync-change');
  });

  it('a backward clock step does not extend the grace period', () => {
    expect(decided(since(-60_000)).rule).to.equal('sync-change');
  });
});

describe('the initial synchronous set of a new primary', () => {
  const change = (kind: 'switchover' | 'failover', situation = on): SyncReplicationState => {
    const stopped = withReport(situation, 'pg1', {
      postgres: { state: 'stopped', control: null, standbySignal: false },
    });
    const under = withState(stopped, {
      change: {
        id: '1.1',
        kind,
        from: 'pg1',
        to: 'pg2',
        phase: kind === 'switchover' ? 'stopping' : 'electing',
        reason: 'test',
        stopEvidence: null,
        knownLsn: null,
        generation: 1,
        startedAt: on.now,
        shutdownLsn: null,
      },
    });
    return syncStateForNewPrimary(buildClusterView(under, stateOf(under)), 'pg2');
  };
  const begins = (...names: string[]): SyncReplicationState => ({
    wanted: { number: 1, names },
    guaranteed: null,
    barrier: null,
  });

  it('includes the old primary after a switchover', () => {
    expect(change('switchover')).to.deep.equal(begins('pg1', 'pg3'));
  });

  it('excludes the old primary after a failover', () => {
    expect(change('failover')).to.deep.equal(begins('pg3'));
  });

  it('is empty if no standby remains and durability is preferred', () => {
    expect(change('failover', withReport(on, 'pg3', null)).wanted).to.equal(null);
  });

  it('includes all standbys if none is running and durability is required', () => {
    const situation = withReport(withSynchronous(on, REQUIRED), 'pg3', null);
    expect(change('failover', situation)).to.deep.equal(begins('pg1', 'pg3'));
  });
});

describe('a plan while the primary reports an override', () => {
  it('expects the primary to clear the marker', () => {
    const syncOverride = { term: stateOf(on).term, syncNames: '' };
    const { situation } = simulateInstances(withReport(on, 'pg1', { syncOverride }));
    const { primary } = buildClusterView(situation, stateOf(situation));
    expect(primary?.report).to.include({ server: 'pg1' }).and.not.to.have.property('syncOverride');
  });
});
