/**
 * Checks that a failover loses no acknowledged commit at any point during a change of the
 * synchronous set (S3). The tests explore every state of a small model (support/sync-model-checker.ts) with
 * two to five servers. Mutants verify that the exploration detects protocol errors.
 */
import { expect } from 'chai';
import { type SyncStandbySet } from '../../../../src/core/model/protocol';
import { type SyncReplicationSpec } from '../../../../src/core/model/spec/spec';
import { createInitialClusterState } from '../../../../src/core/model/state';
import {
  ASYNC_REPLICATION_STATE,
  checkFailoverQuorum,
  initialSyncSet,
  nextSyncStep,
  initialSyncState,
  targetSyncSet,
  type SyncCandidate,
  type SyncObservation,
} from '../../../../src/core/availability/replication/sync';
import {
  allPairs,
  allSets,
  explore,
  PROTOCOL,
  settledOn,
  type Protocol,
} from '../../../support/sync-model-checker';
import {
  describeSyncSet,
  isInSyncSet,
  isSameSyncSet,
  renderSynchronousStandbyNames,
} from '../../../../src/core/model/sync-sets';

/** Parses a set such as `1 of pg2 pg3`. */
function set(text: string): SyncStandbySet {
  const [number, names] = text.split(' of ') as [string, string];
  return { number: Number(number), names: names.split(' ') };
}

describe('synchronous_standby_names', () => {
  it('is empty for an asynchronous cluster, and quotes every name', () => {
    expect(renderSynchronousStandbyNames(null)).to.equal('');
    expect(renderSynchronousStandbyNames(set('1 of any pg-2'))).to.equal('ANY 1 ("any", "pg-2")');
  });

  it('has a readable description', () => {
    expect(describeSyncSet(null)).to.equal('no standby');
    expect(describeSyncSet(set('1 of pg2'))).to.equal('pg2');
    expect(describeSyncSet(set('2 of pg2 pg3'))).to.equal('pg2 and pg3');
    expect(describeSyncSet(set('1 of pg2 pg3'))).to.equal('1 of pg2, pg3');
  });
});

describe('a server that is removed', () => {
  const state = (wanted: SyncStandbySet | null, guaranteed: SyncStandbySet | null) => ({
    ...createInitialClusterState('orders', 'uid', 1),
    sync: { wanted, guaranteed, barrier: null },
  });

  it('is relied on until it has left both sets', () => {
    expect(isInSyncSet(state(null, null), 'pg2')).to.equal(false);
    expect(isInSyncSet(state(set('1 of pg2'), null), 'pg2')).to.equal(true);
    expect(isInSyncSet(state(set('1 of pg3'), set('1 of pg2 pg3')), 'pg2')).to.equal(true);
    expect(isInSyncSet(state(set('1 of pg3'), set('1 of pg3')), 'pg2')).to.equal(false);
  });
});

describe('the quorum of a failover', () => {
  const CASES: { guaranteed: SyncStandbySet; answered: string[]; missing: string }[] = [
    { guaranteed: set('1 of pg2'), answered: ['pg2'], missing: '' },
    { guaranteed: set('1 of pg2 pg3'), answered: ['pg2', 'pg3', 'pg4'], missing: '' },
    { guaranteed: set('2 of pg2 pg3'), answered: ['pg3'], missing: '' },
    { guaranteed: set('2 of pg2 pg3 pg4'), answered: ['pg4', 'pg2'], missing: '' },
    {
      guaranteed: set('1 of pg2'),
      answered: ['pg3'],
      missing:
        'every commit is replicated to pg2, so failover requires a response from pg2 (no usable WAL position from pg2)',
    },
    {
      guaranteed: set('1 of pg2 pg3'),
      answered: ['pg3'],
      missing:
        'commits are only guaranteed to reach 1 of pg2, pg3, so failover requires a response from pg2 and pg3 (no usable WAL position from pg2)',
    },
    {
      guaranteed: set('2 of pg2 pg3 pg4'),
      answered: ['pg3', 'pg5'],
      missing:
        'commits are only guaranteed to reach 2 of pg2, pg3, pg4, so failover requires a response from 2 of pg2, pg3, pg4 (no usable WAL position from pg2, pg4)',
    },
    {
      guaranteed: set('2 of pg2 pg3'),
      answered: [],
      missing:
        'every commit is replicated to pg2 and pg3, so failover requires a response from 1 of pg2, pg3 (no usable WAL position from pg2, pg3)',
    },
  ];
  for (const { guaranteed, answered, missing } of CASES) {
    const name = `${describeSyncSet(guaranteed)}, with responses from ${answered.join(', ') || 'no standby'}`;
    it(`${name}: ${missing || 'enough'}`, () => {
      expect(checkFailoverQuorum(guaranteed, answered)).to.deep.equal({
        isMet: missing === '',
        missing,
      });
    });
  }

  it('requires at least one response, even for an unsatisfiable set', () => {
    expect(checkFailoverQuorum(set('3 of pg2'), []).isMet).to.equal(false);
  });
});

/**
 * Parses standbys. A plain name is streaming; the suffix `~` means lagging, `?` not streaming and
 * `-` down. `*N` sets the priority.
 */
function candidates(text: string): SyncCandidate[] {
  return text.split(' ').map((word) => {
    const [, name = '', mark = '', priority = '100'] = /^(\w+)([~?-]?)(?:\*(\d+))?$/.exec(word)!;
    const isStreaming = mark === '' || mark === '~';
    return {
      name,
      priority: Number(priority),
      isStreaming,
      isCaughtUp: mark === '',
      isRunning: mark !== '-',
    };
  });
}

describe('the target synchronous set', () => {
  const any = (number: number): SyncReplicationSpec => ({
    mode: 'any',
    number,
    durability: 'preferred',
  });
  const first = (number: number): SyncReplicationSpec => ({ ...any(number), mode: 'first' });
  const required = (spec: SyncReplicationSpec): SyncReplicationSpec => ({
    ...spec,
    durability: 'required',
  });

  interface Case {
    readonly name: string;
    readonly spec: SyncReplicationSpec | null;
    readonly standbys: string;
    readonly now?: string;
    readonly wants: string | null;
  }

  const CASES: readonly Case[] = [
    { name: 'asynchronous', spec: null, standbys: 'pg2', now: '1 of pg2', wants: null },
    {
      name: 'any: includes all streaming standbys',
      spec: any(1),
      standbys: 'pg2 pg3',
      wants: '1 of pg2 pg3',
    },
    { name: 'sorted', spec: any(1), standbys: 'pg3 pg2', wants: '1 of pg2 pg3' },
    {
      name: 'any: excludes a lagging standby',
      spec: any(1),
      standbys: 'pg2 pg3~',
      wants: '1 of pg2',
    },
    {
      name: 'any: a member may lag',
      spec: any(1),
      standbys: 'pg2 pg3~',
      now: '1 of pg2 pg3',
      wants: '1 of pg2 pg3',
    },
    {
      name: 'any: keeps a disconnected member that does not block commits',
      spec: any(1),
      standbys: 'pg2 pg3?',
      now: '1 of pg2 pg3',
      wants: '1 of pg2 pg3',
    },
    {
      name: 'any: a member that would not answer a roll call leaves',
      spec: any(1),
      standbys: 'pg2 pg3-',
      now: '1 of pg2 pg3',
      wants: '1 of pg2',
    },
    {
      name: 'any: removes a disconnected member that blocks commits',
      spec: any(2),
      standbys: 'pg2 pg3? pg4',
      now: '2 of pg2 pg3',
      wants: '2 of pg2 pg4',
    },
    {
      name: 'any, preferred: shrinks when a standby fails',
      spec: any(2),
      standbys: 'pg2 pg3-',
      now: '2 of pg2 pg3',
      wants: '1 of pg2',
    },
    {
      name: 'any, preferred: grows when a standby returns',
      spec: any(2),
      standbys: 'pg2 pg3',
      now: '1 of pg2',
      wants: '2 of pg2 pg3',
    },
    {
      name: 'preferred: none is left',
      spec: any(1),
      standbys: 'pg2? pg3-',
      now: '1 of pg2 pg3',
      wants: null,
    },
    {
      name: 'a standby that runs without streaming does not join',
      spec: any(1),
      standbys: 'pg2 pg3?',
      wants: '1 of pg2',
    },
    {
      name: 'excludes a standby with priority 0',
      spec: any(1),
      standbys: 'pg2 pg3*0',
      wants: '1 of pg2',
    },
    {
      name: 'includes a standby with priority 0 if there are too few others',
      spec: any(2),
      standbys: 'pg2 pg3*0',
      wants: '2 of pg2 pg3',
    },
    {
      name: 'first: highest priority',
      spec: first(1),
      standbys: 'pg2 pg3*200 pg4',
      wants: '1 of pg3',
    },
    {
      name: 'first: breaks ties by name',
      spec: first(2),
      standbys: 'pg4 pg3 pg2',
      wants: '2 of pg2 pg3',
    },
    {
      name: 'first: falls back to the next standby',
      spec: first(1),
      standbys: 'pg2? pg3',
      now: '1 of pg2',
      wants: '1 of pg3',
    },
    {
      name: 'first: returns to the preferred standby once it has caught up',
      spec: first(1),
      standbys: 'pg2 pg3',
      now: '1 of pg3',
      wants: '1 of pg2',
    },
    {
      name: 'first: does not return to a lagging standby',
      spec: first(1),
      standbys: 'pg2~ pg3',
      now: '1 of pg3',
      wants: '1 of pg3',
    },
    {
      name: 'required: lists all standbys if none is streaming',
      spec: required(any(1)),
      standbys: 'pg2? pg3-',
      wants: '1 of pg2 pg3',
    },
    {
      name: 'required: the names stay when too few stream',
      spec: required(any(2)),
      standbys: 'pg2 pg3- pg4-',
      now: '2 of pg2 pg3',
      wants: '2 of pg2 pg3',
    },
    {
      name: 'required: replaces a failed standby',
      spec: required(any(1)),
      standbys: 'pg2- pg3',
      now: '1 of pg2',
      wants: '1 of pg3',
    },
    {
      name: 'required: never fewer than declared',
      spec: required(any(2)),
      standbys: 'pg2 pg3-',
      now: '1 of pg2',
      wants: '2 of pg2 pg3',
    },
    {
      name: 'required: drops a server that is no longer in the spec',
      spec: required(any(1)),
      standbys: 'pg2- pg3-',
      now: '1 of pg9',
      wants: '1 of pg2 pg3',
    },
    {
      name: 'required, first: prefers running standbys',
      spec: required(first(1)),
      standbys: 'pg2- pg3?',
      wants: '1 of pg3',
    },
    {
      name: 'required: changes from any to first even if no standby is streaming',
      spec: required(first(1)),
      standbys: 'pg2- pg3-',
      now: '1 of pg2 pg3',
      wants: '1 of pg2',
    },
  ];

  for (const { name, spec, standbys, now, wants } of CASES) {
    it(`${name}: ${standbys}${now === undefined ? '' : `, now ${now}`}`, () => {
      const target = targetSyncSet(spec, candidates(standbys), now === undefined ? null : set(now));
      expect(target).to.deep.equal(wants === null ? null : set(wants));
    });
  }

  it('is stable once reached', () => {
    for (const { spec, standbys, now } of CASES) {
      const all = candidates(standbys);
      const once = targetSyncSet(spec, all, now === undefined ? null : set(now));
      expect(targetSyncSet(spec, all, once), standbys).to.deep.equal(once);
    }
  });

  it('includes running standbys for a new primary before they stream', () => {
    expect(initialSyncSet(any(1), candidates('pg1- pg3?'))).to.deep.equal(set('1 of pg3'));
    expect(initialSyncSet(any(1), candidates('pg1- pg3-'))).to.equal(null);
    expect(initialSyncSet(required(any(1)), candidates('pg1- pg3-'))).to.deep.equal(
      set('1 of pg1 pg3'),
    );
    expect(initialSyncSet(required(first(1)), candidates('pg1- pg3?'))).to.deep.equal(
      set('1 of pg3'),
    );
    expect(initialSyncSet(null, candidates('pg3?'))).to.equal(null);
  });
});

describe('changing the synchronous set', () => {
  const A = set('1 of pg2');
  const B = set('1 of pg3 pg4');
  const seen = (
    inForce: SyncStandbySet | null,
    flushed: Record<string, string> = {},
  ): SyncObservation => ({
    syncNames: renderSynchronousStandbyNames(inForce),
    isSyncInForce: true,
    timeline: 1,
    lsn: '0/50',
    standbys: Object.entries(flushed).map(([server, lsn]) => ({
      server,
      state: 'streaming',
      sentLsn: lsn,
      flushedLsn: lsn,
      replayedLsn: lsn,
    })),
  });
  const on = settledOn(A);
  const changed = { wanted: B, guaranteed: set('1 of pg2 pg3 pg4'), barrier: null };
  const barred = { ...changed, barrier: '0/50' };

  it('records the union, the barrier and the new guarantee in order', () => {
    expect(nextSyncStep(on, B, seen(A))).to.deep.equal({ kind: 'change', next: changed });
    expect(nextSyncStep(changed, B, seen(A))).to.deep.equal({ kind: 'await-reload' });
    expect(nextSyncStep(changed, B, seen(B))).to.deep.equal({ kind: 'barrier', next: barred });
    expect(nextSyncStep(barred, B, seen(B, { pg3: '0/4F' }))).to.deep.equal({
      kind: 'await-flush',
      behind: ['pg3', 'pg4'],
    });
    expect(nextSyncStep(barred, B, seen(B, { pg4: '0/50' }))).to.deep.equal({
      kind: 'guarantee',
      next: settledOn(B),
    });
    expect(nextSyncStep(settledOn(B), B, seen(B))).to.deep.equal({ kind: 'steady' });
  });

  it('guarantees the smaller number during the transition', () => {
    const { next } = nextSyncStep(settledOn(set('2 of pg2 pg3')), A, seen(set('2 of pg2 pg3'))) as {
      next: unknown;
    };
    expect(next).to.deep.include({ guaranteed: set('1 of pg2 pg3') });
  });

  it('drops the guarantee immediately when switching to asynchronous replication', () => {
    expect(nextSyncStep(on, null, seen(A))).to.deep.equal({
      kind: 'change',
      next: ASYNC_REPLICATION_STATE,
    });
  });

  it('starts without a guarantee when enabled or in a new term', () => {
    const begun = initialSyncState(B);
    expect(begun).to.deep.equal({ wanted: B, guaranteed: null, barrier: null });
    expect(nextSyncStep(ASYNC_REPLICATION_STATE, B, seen(null))).to.deep.equal({
      kind: 'change',
      next: begun,
    });
    expect(nextSyncStep(begun, B, seen(B))).to.deep.include({ kind: 'barrier' });
  });

  it('waits while processes of PostgreSQL may still have the old settings', () => {
    const reloading = { ...seen(B), syncNames: null };
    const checkpointing = { ...seen(B), isSyncInForce: false };
    expect(nextSyncStep(changed, B, reloading)).to.deep.equal({ kind: 'await-reload' });
    expect(nextSyncStep(changed, B, checkpointing)).to.deep.equal({ kind: 'await-reload' });
  });

  it('waits for PostgreSQL to apply one change before starting another', () => {
    expect(nextSyncStep(changed, A, seen(A))).to.deep.equal({ kind: 'await-reload' });
  });

  it('widens the guaranteed set if the target changes before the barrier is reached', () => {
    const C = set('2 of pg3 pg5');
    expect(nextSyncStep(barred, C, seen(B))).to.deep.equal({
      kind: 'change',
      next: { wanted: C, guaranteed: set('1 of pg2 pg3 pg4 pg5'), barrier: null },
    });
  });

  it('does not count a standby that is not streaming', () => {
    const catchingUp = seen(B, { pg3: '0/60' });
    const standbys = catchingUp.standbys.map((row) => ({ ...row, state: 'catchup' as const }));
    expect(nextSyncStep(barred, B, { ...catchingUp, standbys }).kind).to.equal('await-flush');
  });
});

describe('the transition protocol', () => {
  /** Returns the first data loss found in any transition between two sets. */
  const lossWith = (protocol: Partial<Protocol>, max = 3): string | null => {
    for (const { standbys, a, b } of allPairs(max)) {
      const { loss } = explore({ standbys, from: settledOn(a), targets: [b], protocol });
      if (loss !== null) return `${describeSyncSet(a)} → ${describeSyncSet(b)}: ${loss}`;
    }
    return null;
  };

  it('keeps every acknowledged commit, for two to five servers and all pairs of sets', () => {
    for (const { standbys, a, b } of allPairs(4)) {
      const way = `${describeSyncSet(a)} → ${describeSyncSet(b)}`;
      const found = explore({ standbys, from: settledOn(a), targets: [b] });
      expect(found.loss, way).to.equal(null);
      expect(found.records, `${way} converges`).to.deep.include(settledOn(b));
    }
  });

  it('loses no commit in a new term, when earlier commits exist only on the new primary', () => {
    for (const { standbys, a, b } of allPairs(3)) {
      if (a !== null || b === null) continue;
      const found = explore({ standbys, from: initialSyncState(b), targets: [b] });
      expect(found.loss).to.equal(null);
      expect(found.records).to.deep.include(settledOn(b));
    }
  });

  it('loses no commit when the target changes arbitrarily and reports are delayed', () => {
    const standbys = ['pg2', 'pg3'];
    const targets = allSets(standbys);
    const found = explore({
      standbys,
      from: ASYNC_REPLICATION_STATE,
      targets,
      areReportsLate: true,
    });
    expect(found.loss).to.equal(null);
    for (const each of targets) {
      expect(found.records, describeSyncSet(each)).to.deep.include(settledOn(each));
    }
  });

  it('needs the whole union, because any minimal subset may hold the only copies of a commit', () => {
    for (const { standbys, a, b } of allPairs(3)) {
      if (a === null || b === null) continue;
      const number = Math.min(a.number, b.number);
      const { holders } = explore({ standbys, from: settledOn(a), targets: [b] });
      const fewest = holders.filter(({ length }) => length === number);
      const combinations = allSubsets(standbys).filter(({ length }) => length === number);
      expect(fewest, `${describeSyncSet(a)} → ${describeSyncSet(b)}`).to.have.deep.members(
        combinations,
      );
    }
  });

  const MUTANTS: Record<string, Partial<Protocol>> = {
    'PostgreSQL is reconfigured before the record is written': {
      told: (_, target) => target,
      next: (sync, target, seen) => {
        const isBehind = !isSameSyncSet(target, sync.wanted);
        if (isBehind && seen.syncNames !== renderSynchronousStandbyNames(target)) {
          return { kind: 'await-reload' };
        }
        return nextSyncStep(sync, target, {
          ...seen,
          syncNames: isBehind ? renderSynchronousStandbyNames(sync.wanted) : seen.syncNames,
        });
      },
    },
    'the new set is guaranteed with the first write': {
      next: (sync, target, seen) => {
        const step = nextSyncStep(sync, target, seen);
        return step.kind === 'change' ? { ...step, next: settledOn(target) } : step;
      },
    },
    'the larger number is guaranteed during the transition': {
      next: (sync, target, seen) => {
        const step = nextSyncStep(sync, target, seen);
        if (step.kind !== 'change' || step.next.guaranteed === null) return step;
        const number = Math.max(sync.guaranteed?.number ?? 0, target?.number ?? 0);
        return { ...step, next: { ...step.next, guaranteed: { ...step.next.guaranteed, number } } };
      },
    },
    'the weaker of two sets is guaranteed instead of their union': {
      next: (sync, target, seen) => {
        const step = nextSyncStep(sync, target, seen);
        if (step.kind !== 'change' || step.next.guaranteed === null) return step;
        const [a, b] = [sync.guaranteed!, target!];
        const guaranteed = implies(a, b) ? b : implies(b, a) ? a : step.next.guaranteed;
        return { ...step, next: { ...step.next, guaranteed } };
      },
    },
    'the new set is guaranteed without a barrier': {
      next: (sync, target, seen) => {
        const step = nextSyncStep(sync, target, seen);
        return step.kind === 'barrier' ? { kind: 'guarantee', next: settledOn(target) } : step;
      },
    },
    'too few standbys have to reach the barrier': {
      next: (sync, target, seen) => {
        const step = nextSyncStep(sync, target, seen);
        return step.kind === 'await-flush' && sync.wanted!.names.length > step.behind.length
          ? { kind: 'guarantee', next: settledOn(sync.wanted) }
          : step;
      },
    },
    'the walsenders are not waited for': {
      report: (file, { checkpointer }) => ({
        syncNames: renderSynchronousStandbyNames(file),
        isSyncInForce: checkpointer,
      }),
    },
    'the checkpointer is not waited for': {
      report: (file, all) => ({ ...PROTOCOL.report(file, all), isSyncInForce: true }),
    },
    'the failover quorum is one server too small': {
      quorum: (guaranteed, answered) =>
        checkFailoverQuorum({ ...guaranteed, number: guaranteed.number + 1 }, answered),
    },
  };

  for (const [name, mutant] of Object.entries(MUTANTS)) {
    it(`loses a commit when ${name}`, () => {
      expect(lossWith(mutant)).to.be.a('string');
    });
  }

  it('loses a commit when a set is changed again before PostgreSQL has applied it', () => {
    const hasty: Partial<Protocol> = {
      next: (sync, target, seen) =>
        isSameSyncSet(sync.wanted, target)
          ? nextSyncStep(sync, target, seen)
          : nextSyncStep(sync, target, {
              ...seen,
              syncNames: renderSynchronousStandbyNames(sync.wanted),
            }),
    };
    expect(lossWith(hasty), 'a single change does not expose the defect').to.equal(null);
    const [from, other] = [set('1 of pg2'), set('1 of pg3')];
    const standbys = ['pg2', 'pg3'];
    const found = explore({
      standbys,
      from: settledOn(from),
      targets: [from, other],
      protocol: hasty,
    });
    expect(found.loss).to.be.a('string');
  });
});

/** Whether every commit that satisfies `a` also satisfies `b`. */
const implies = (a: SyncStandbySet, b: SyncStandbySet): boolean =>
  a.number - a.names.filter((name) => !b.names.includes(name)).length >= b.number;

const allSubsets = (names: readonly string[]): readonly (readonly string[])[] =>
  names.reduce<readonly (readonly string[])[]>(
    (subsets, name) => subsets.flatMap((subset) => [subset, [...subset, name]]),
    [[]],
  );

describe('a change of the synchronous standbys before the first guarantee of a term', () => {
  const [both, one] = [
    { number: 2, names: ['pg2', 'pg3'] },
    { number: 1, names: ['pg3'] },
  ];
  const observed = {
    syncNames: 'ANY 2 ("pg2", "pg3")',
    isSyncInForce: true,
    timeline: 2,
    lsn: '0/3000000',
    standbys: [],
  };
  const fresh = { wanted: both, guaranteed: null, barrier: null };

  it('keeps track of the standbys that have the commits of the term', () => {
    const next = { ...fresh, wanted: one, termHolders: { number: 1, names: ['pg2', 'pg3'] } };
    for (const sync of [
      { ...fresh, isInitial: true as const },
      { ...next, wanted: both },
    ]) {
      expect(nextSyncStep(sync, one, observed)).to.deep.equal({ kind: 'change', next });
      expect(nextSyncStep(sync, null, observed)).to.deep.equal({
        kind: 'change',
        next: { ...fresh, wanted: null },
      });
    }
  });

  it('claims nothing if the term has had asynchronous commits', () => {
    expect(nextSyncStep(fresh, one, observed)).to.deep.equal({
      kind: 'change',
      next: { ...fresh, wanted: one },
    });
  });
});
