/**
 * An exhaustive model checker for synchronous replication. The model has one commit, a few
 * standbys, the state record, and PostgreSQL processes that reload their settings independently.
 * The primary can fail in any state, so every quorum that a failover would accept must always
 * include a standby that has the acknowledged commit.
 */
import { type SyncStandbySet } from '../../src/core/model/protocol';
import { type SyncReplicationState } from '../../src/core/model/state';
import {
  checkFailoverQuorum,
  nextSyncStep,
  type SyncObservation,
} from '../../src/core/availability/replication/sync';
import { isSameSyncSet, renderSynchronousStandbyNames } from '../../src/core/model/sync-sets';

export type Configuration = SyncStandbySet | null;

/** The protocol under test. Mutation tests replace one of the production functions. */
export interface Protocol {
  readonly next: typeof nextSyncStep;
  readonly quorum: typeof checkFailoverQuorum;
  /** Returns the configuration that is assigned to the primary. */
  readonly told: (sync: SyncReplicationState, target: Configuration) => Configuration;
  /** Builds the primary's report, given which processes have loaded the configuration file. */
  readonly report: (
    file: Configuration,
    all: { readonly walsenders: boolean; readonly checkpointer: boolean },
  ) => Pick<SyncObservation, 'syncNames' | 'isSyncInForce'>;
}

export const PROTOCOL: Protocol = {
  next: nextSyncStep,
  quorum: checkFailoverQuorum,
  told: ({ wanted }) => wanted,
  report: (file, { walsenders, checkpointer }) => ({
    syncNames: walsenders ? renderSynchronousStandbyNames(file) : null,
    isSyncInForce: checkpointer,
  }),
};

export interface Question {
  readonly standbys: readonly string[];
  readonly from: SyncReplicationState;
  /** Any of these configurations can become the target at any time. */
  readonly targets: readonly Configuration[];
  /** Lets the operator leader act on stale reports, which greatly enlarges the state space. */
  readonly areReportsLate?: boolean;
  readonly protocol?: Partial<Protocol>;
}

export interface Exploration {
  readonly states: number;
  /** All reachable state records. */
  readonly records: readonly SyncReplicationState[];
  /** The distinct sets of standbys that had the commit when it was acknowledged. */
  readonly holders: readonly (readonly string[])[];
  /** An acknowledged commit that a failover would lose. */
  readonly loss: string | null;
}

interface State {
  readonly sync: SyncReplicationState;
  /** The configuration last sent. The next fields track it through the file and the processes. */
  readonly sent: Configuration;
  readonly file: Configuration;
  readonly walsenders: readonly Configuration[];
  readonly checkpointer: Configuration;
  readonly commit: 'none' | 'written' | 'acknowledged';
  /** A bit mask of the standbys that have flushed the commit. */
  readonly holders: number;
  /** The last report that the operator leader received, or null if reports are never stale. */
  readonly report: SyncObservation | null;
}

/** The end LSNs before and after the commit. */
const BEFORE = '0/1';
const AFTER = '0/2';

export function explore(question: Question): Exploration {
  const { standbys, from, areReportsLate = false } = question;
  const world = { ...PROTOCOL, ...question.protocol, ...question };
  const keyOf = keys();
  const lossOf = remembered(findLoss);
  const set = from.wanted;
  const present: State = {
    sync: from,
    sent: set,
    file: set,
    walsenders: standbys.map(() => set),
    checkpointer: set,
    commit: 'none',
    holders: 0,
    report: null,
  };
  const first = areReportsLate ? { ...present, report: seenBy(present, world) } : present;
  const seen = new Set([keyOf(first)]);
  const open = [first];
  const records = new Map<string, SyncReplicationState>();
  const holders = new Set<number>();
  for (let state = open.pop(); state !== undefined; state = open.pop()) {
    records.set(JSON.stringify(state.sync), state.sync);
    const loss = state.commit === 'acknowledged' ? lossOf(state, world) : null;
    if (loss !== null) return { states: seen.size, records: [], holders: [], loss };
    for (const next of successors(state, world)) {
      if (next.commit === 'acknowledged' && state.commit === 'written') holders.add(next.holders);
      const key = keyOf(next);
      if (seen.has(key)) continue;
      seen.add(key);
      open.push(next);
    }
  }
  const namesOf = (mask: number): readonly string[] => standbys.filter((_, i) => has(mask, i));
  return {
    states: seen.size,
    records: [...records.values()],
    holders: [...holders].map(namesOf),
    loss: null,
  };
}

type World = Protocol & Pick<Question, 'standbys' | 'targets'>;

const has = (mask: number, index: number): boolean => (mask & (1 << index)) !== 0;

/** Yields all possible next states. Each results from a single action of one process. */
function* successors(state: State, world: World): Generator<State> {
  yield* ofTheLeader(state, world);
  yield* ofTheSettings(state);
  yield* ofTheCommit(state, world);
}

/** The operator leader can receive a report, write the state record or answer a heartbeat. */
function* ofTheLeader(state: State, world: World): Generator<State> {
  if (state.report !== null) yield { ...state, report: seenBy(state, world) };
  for (const target of world.targets) {
    const step = world.next(state.sync, target, state.report ?? seenBy(state, world));
    if ('next' in step) yield { ...state, sync: step.next };
    const told = world.told(state.sync, target);
    if (told !== state.sent) yield { ...state, sent: told };
  }
}

function* ofTheSettings(state: State): Generator<State> {
  const { sent, file, walsenders, checkpointer } = state;
  if (file !== sent) yield { ...state, file: sent };
  for (const [index, loaded] of walsenders.entries()) {
    if (loaded !== file) yield { ...state, walsenders: walsenders.with(index, file) };
  }
  if (checkpointer !== file) yield { ...state, checkpointer: file };
}

function* ofTheCommit(state: State, world: World): Generator<State> {
  const { commit, holders } = state;
  if (commit === 'none') {
    yield { ...state, commit: 'written' };
    return;
  }
  for (const index of world.standbys.keys()) {
    if (!has(holders, index)) yield { ...state, holders: holders | (1 << index) };
  }
  if (commit === 'written' && mayAcknowledge(state, world)) {
    yield { ...state, commit: 'acknowledged' };
  }
}

/**
 * Mirrors syncrep.c. The checkpointer determines whether commits wait at all. Each synchronous
 * walsender counts the confirmations of all synchronous standbys against its own required number.
 */
function mayAcknowledge(
  { walsenders, checkpointer, holders }: State,
  { standbys }: World,
): boolean {
  if (checkpointer === null) return true;
  const isCandidate = (name: string, index: number): boolean =>
    walsenders[index]?.names.includes(name) ?? false;
  const confirmed = standbys.filter((name, i) => isCandidate(name, i) && has(holders, i)).length;
  return standbys.some(
    (name, index) => isCandidate(name, index) && confirmed >= (walsenders[index]?.number ?? 0),
  );
}

function seenBy(
  { file, walsenders, checkpointer, commit, holders }: State,
  world: World,
): SyncObservation {
  return {
    timeline: 1,
    ...world.report(file, {
      walsenders: walsenders.every((each) => each === file),
      checkpointer: checkpointer === file,
    }),
    lsn: commit === 'none' ? BEFORE : AFTER,
    standbys: world.standbys.map((server, index) => {
      const lsn = has(holders, index) ? AFTER : BEFORE;
      return { server, state: 'streaming', sentLsn: lsn, flushedLsn: lsn, replayedLsn: lsn };
    }),
  };
}

/** Checks every subset of standbys that might respond during a failover. */
function findLoss({ sync, holders }: State, { standbys, quorum }: World): string | null {
  if (sync.guaranteed === null) return null;
  for (let answering = 0; answering < 1 << standbys.length; answering += 1) {
    if ((answering & holders) !== 0) continue;
    const answered = standbys.filter((_, index) => has(answering, index));
    if (!quorum(sync.guaranteed, answered).isMet) continue;
    const having = standbys.filter((_, index) => has(holders, index)).join(', ');
    return `acknowledged on [${having}], promoted among [${answered.join(', ')}], guaranteed was ${renderSynchronousStandbyNames(sync.guaranteed)}`;
  }
  return null;
}

/** Caches safe results, which depend only on the guaranteed set and the commit's holders. */
function remembered(find: typeof findLoss): typeof findLoss {
  const harmless = new Set<string>();
  return (state, world) => {
    const key = `${renderSynchronousStandbyNames(state.sync.guaranteed)} ${state.holders}`;
    if (harmless.has(key)) return null;
    const loss = find(state, world);
    if (loss === null) harmless.add(key);
    return loss;
  };
}

/** Returns a function that encodes a state as a short key, with one character per component. */
function keys(): (state: State) => string {
  const numbers = new Map<object | null, number>();
  const texts = new Map<string, number>();
  const numberOf = (part: object | null): number => {
    const known = numbers.get(part);
    if (known !== undefined) return known;
    const text = JSON.stringify(part);
    const number = texts.get(text) ?? texts.size;
    texts.set(text, number);
    numbers.set(part, number);
    return number;
  };
  return ({ sync, sent, file, walsenders, checkpointer, commit, holders, report }) =>
    String.fromCharCode(
      ...[sync, sent, file, ...walsenders, checkpointer, report].map(numberOf),
      commit.charCodeAt(0),
      holders,
    );
}

/** Lists all synchronous configurations of these standbys, plus asynchronous replication. */
export function allSets(standbys: readonly string[]): readonly Configuration[] {
  const sets: Configuration[] = [null];
  for (let mask = 1; mask < 1 << standbys.length; mask += 1) {
    const names = standbys.filter((_, index) => has(mask, index));
    for (let number = 1; number <= names.length; number += 1) sets.push({ number, names });
  }
  return sets;
}

/** Returns the steady state for this configuration. */
export const settledOn = (set: Configuration): SyncReplicationState => ({
  wanted: set,
  guaranteed: set,
  barrier: null,
});

/** Lists all transitions between configurations of up to `max` standbys, ignoring renamings. */
export function allPairs(
  max: number,
): { standbys: string[]; a: Configuration; b: Configuration }[] {
  const pairs: { standbys: string[]; a: Configuration; b: Configuration }[] = [];
  for (let size = 1; size <= max; size += 1) {
    const standbys = Array.from({ length: size }, (_, index) => `pg${index + 2}`);
    for (let endOfA = 0; endOfA <= size; endOfA += 1) {
      for (let startOfB = 0; startOfB <= endOfA; startOfB += 1) {
        const a = standbys.slice(0, endOfA);
        const b = standbys.slice(startOfB);
        for (const from of ofNames(a)) {
          for (const to of ofNames(b)) pairs.push({ standbys, a: from, b: to });
        }
      }
    }
  }
  return pairs.filter(({ a, b }) => !isSameSyncSet(a, b));
}

function ofNames(names: readonly string[]): readonly Configuration[] {
  if (names.length === 0) return [null];
  return names.map((_, index) => ({ number: index + 1, names }));
}
