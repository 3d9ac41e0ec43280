/**
 * Manages the set of synchronous standbys. `wanted` is the set configured in PostgreSQL, and
 * `guaranteed` is the set known to hold every acknowledged commit. Failover relies on `guaranteed`,
 * so it must remain accurate at all times, regardless of failures.
 *
 * Below, "a of A" means any `a` standbys from the set A. A change from a of A to b of B takes three
 * updates to the state record:
 *
 * 1. Set wanted := b of B and guaranteed := min(a, b) of A ∪ B. Then reconfigure PostgreSQL.
 * 2. Once all PostgreSQL processes use b of B, set barrier := the primary's current LSN.
 * 3. Once b of B have flushed WAL up to the barrier, set guaranteed := b of B.
 *
 * Commits acknowledged before step 2 precede the barrier, so they have reached b of B by step 3.
 * Later commits wait for b of B anyway. Disabling synchronous replication takes one update.
 * Enabling it takes all three, and there is no guarantee until step 3. A new change starts only
 * after PostgreSQL reports the current value of `wanted`. Otherwise, after a change from A to B and
 * back, a report of A could mean that PostgreSQL has applied either both changes or neither.
 *
 * The union in step 1 is required because PostgreSQL processes reload their configuration
 * independently. Each walsender decides whether its own standby is synchronous, using either the
 * old or the new set, and all such standbys count toward the quorum (syncrep.c,
 * `SyncRepGetCandidateStandbys`). A commit may thus briefly exist on only min(a, b) arbitrary
 * members of A ∪ B, even if one set implies the other. During a change from `pg2 and pg3` to `pg2`,
 * PostgreSQL 15 was observed to acknowledge a commit that only pg3 had.
 */
import { hasReached, positionAt } from '../../postgres/position';
import { type ClusterObservation } from '../../model/observation';
import { type PrimaryReport, type Report, type SyncStandbySet } from '../../model/protocol';
import { type SyncReplicationSpec } from '../../model/spec/spec';
import { type ClusterState, type SyncReplicationState } from '../../model/state';
import { isPausedBeforeTimeline } from './paused-replay';
import {
  renderSynchronousStandbyNames,
  isSameSyncSet,
  describeSyncSet,
  getCommitHolders,
} from '../../model/sync-sets';

export const ASYNC_REPLICATION_STATE: SyncReplicationState = {
  wanted: null,
  guaranteed: null,
  barrier: null,
};

/** Whether synchronous standbys are known to have the commits of this term, but not yet the earlier ones. */
export const coversOnlyThisTerm = (sync: SyncReplicationState): boolean =>
  sync.guaranteed === null && getCommitHolders(sync) !== null;

/** Returns the standbys that the record assumes commits to wait for. */
export const getAssumedSyncSet = (sync: SyncReplicationState): SyncStandbySet | null =>
  getCommitHolders(sync) ?? (sync.barrier === null ? null : sync.wanted);

/**
 * Whether the primary's `synchronous_standby_names` lets commits bypass the standbys on which the record
 * relies. No value that the operator assigns does so, even during a change.
 */
export function isSyncOverridden(sync: SyncReplicationState, syncNames: string): boolean {
  const relied = getAssumedSyncSet(sync);
  if (relied === null || syncNames === renderSynchronousStandbyNames(sync.wanted)) return false;
  const [, number = '0', names = ''] = /^ANY (\d+) \("(.*)"\)$/.exec(syncNames) ?? [];
  return (
    Number(number) < relied.number ||
    names.split('", "').some((name) => !relied.names.includes(name))
  );
}

export interface FailoverQuorum {
  readonly isMet: boolean;
  /** Explains which standbys must still answer, and why; empty if the quorum is met. */
  readonly missing: string;
}

/**
 * Checks whether the most advanced of the responding standbys is certain to have every acknowledged
 * commit. A commit may exist on as few as `guaranteed.number` members of the set, so fewer than
 * that many members may be unresponsive.
 */
export function checkFailoverQuorum(
  guaranteed: SyncStandbySet,
  answered: readonly string[],
): FailoverQuorum {
  const { number, names } = guaranteed;
  const unresponsive = names.filter((name) => !answered.includes(name));
  const needed = Math.max(names.length - number + 1, 1);
  if (names.length - unresponsive.length >= needed) return { isMet: true, missing: '' };
  const who =
    needed === names.length ? names.join(' and ') : describeSyncSet({ number: needed, names });
  const where =
    number >= names.length
      ? `every commit is replicated to ${names.join(' and ')}`
      : `commits are only guaranteed to reach ${describeSyncSet(guaranteed)}`;
  return {
    isMet: false,
    missing: `${where}, so failover requires a response from ${who} (no usable WAL position from ${unresponsive.join(', ')})`,
  };
}

/**
 * Whether the current primary has enough streaming synchronous standbys to acknowledge commits. A
 * standby counts as streaming if either the standby or the primary reports it as such.
 */
export function canAcknowledgeCommits(
  { sync: { wanted }, term, primary }: ClusterState,
  reports: ClusterObservation['reports'],
): boolean {
  if (wanted === null) return true;
  const inTerm = (server: string | null): Report['postgres'] | null => {
    const { currentAssignment, postgres, follows } = reports[server ?? '']?.report ?? {};
    // A cascading standby does not acknowledge commits to the primary.
    return currentAssignment?.term === term && follows === undefined ? (postgres ?? null) : null;
  };
  const observed = inTerm(primary);
  const { standbys: rows = [], timeline = 0 } = observed?.state === 'primary' ? observed : {};
  const following = wanted.names.filter((name) => {
    if (isPausedBeforeTimeline(reports[name]?.report.postgres, timeline)) return false;
    const own = inTerm(name);
    // A WAL receiver calls itself streaming even while it fails to fetch the new timeline's history.
    const isStreaming =
      own?.state === 'standby' && own.receiver?.status === 'streaming' && own.timeline >= timeline;
    return isStreaming || rows.some((row) => row.server === name && row.state === 'streaming');
  });
  return following.length >= wanted.number;
}

// ── choosing the set ─────────────────────────────────────────────────────────────────────────

/** A declared server that is not the primary. */
export interface SyncCandidate {
  readonly name: string;
  readonly priority: number;
  readonly isStreaming: boolean;
  /**
   * Whether the lag is low enough for the standby to become synchronous without stalling commits.
   */
  readonly isCaughtUp: boolean;
  /**
   * Whether the server reports that it is running as a standby and can therefore take part in a
   * failover.
   */
  readonly isRunning: boolean;
  /**
   * Set if the standby should be used only when there are too few others: it is about to be removed
   * or delayed, or would fail together with the primary.
   */
  readonly isLastResort?: true;
  /** Whether the standby's container is about to stop. Even a last resort is preferred to it. */
  readonly isBeingReplaced?: boolean;
}

/**
 * Computes the synchronous set that the spec requires. A standby joins the set once it is streaming
 * and nearly caught up. A member that stops streaming is removed immediately if commits are
 * blocked. Otherwise, it stays for as long as it is running as a standby, which avoids changing the
 * set after every brief disconnection.
 */
export function targetSyncSet(
  spec: SyncReplicationSpec | null,
  candidates: readonly SyncCandidate[],
  current: SyncStandbySet | null,
): SyncStandbySet | null {
  if (spec === null) return null;
  const isMember = ({ name }: SyncCandidate): boolean => current?.names.includes(name) ?? false;
  const streaming = candidates.filter((each) => isMember(each) && each.isStreaming);
  const doCommitsWait = current !== null && streaming.length < current.number;
  const usable = candidates.filter((each) =>
    isMember(each)
      ? each.isStreaming || (each.isRunning && !doCommitsWait)
      : each.isStreaming && each.isCaughtUp,
  );
  if (usable.length >= spec.number) return choose(spec, usable);
  if (spec.durability === 'preferred') {
    return usable.length === 0 ? null : choose({ ...spec, number: usable.length }, usable);
  }
  const isCurrentGood =
    current !== null && matchesSpec(current, spec) && current.names.every(isDeclared(candidates));
  return isCurrentGood ? current : choose(spec, candidates);
}

/**
 * Like `targetSyncSet`, for a cluster whose declared durability is not in force yet. Only standbys
 * that have caught up are added to those that the active durability requires.
 */
export function raisedSyncSet(
  { active, declared }: Readonly<Record<'active' | 'declared', SyncReplicationSpec | null>>,
  candidates: readonly SyncCandidate[],
  current: SyncStandbySet | null,
): SyncStandbySet | null {
  const required = targetSyncSet(active, candidates, current);
  if (declared === null || declared === active) return required;
  const available = targetSyncSet({ ...declared, durability: 'preferred' }, candidates, current);
  return (available?.number ?? 0) > (required?.number ?? 0) ? available : required;
}

/**
 * The synchronous set with which a new primary starts. It assumes that all running standbys will
 * begin streaming shortly.
 */
export function initialSyncSet(
  spec: SyncReplicationSpec | null,
  candidates: readonly SyncCandidate[],
): SyncStandbySet | null {
  const soon = candidates.map((each) => ({
    ...each,
    isStreaming: each.isRunning,
    isCaughtUp: true,
  }));
  return targetSyncSet(spec, soon, null);
}

const isDeclared =
  (candidates: readonly SyncCandidate[]) =>
  (name: string): boolean =>
    candidates.some((each) => each.name === name);

const matchesSpec = ({ number, names }: SyncStandbySet, spec: SyncReplicationSpec): boolean =>
  number === spec.number &&
  (spec.mode === 'any' ? names.length >= number : names.length === number);

/** In this order, each preference narrows the candidates as long as enough of them remain. */
const PREFERENCES: readonly ((candidate: SyncCandidate) => boolean)[] = [
  ({ isBeingReplaced }) => isBeingReplaced !== true,
  ({ isLastResort }) => isLastResort !== true,
  ({ priority }) => priority > 0,
];

function choose(
  { mode, number }: SyncReplicationSpec,
  from: readonly SyncCandidate[],
): SyncStandbySet {
  const pool = PREFERENCES.reduce((candidates, isPreferred) => {
    const preferred = candidates.filter(isPreferred);
    return preferred.length >= number ? preferred : candidates;
  }, from);
  const chosen = mode === 'any' ? pool : pool.toSorted(byPreference).slice(0, number);
  return { number, names: chosen.map(({ name }) => name).sort() };
}

const byPreference = (a: SyncCandidate, b: SyncCandidate): number =>
  Number(b.isStreaming) - Number(a.isStreaming) ||
  Number(b.isRunning) - Number(a.isRunning) ||
  b.priority - a.priority ||
  a.name.localeCompare(b.name);

// ── changing the set ─────────────────────────────────────────────────────────────────────────

export type SyncStep =
  /**
   * One of the three state record updates that change the synchronous standbys (see the file
   * header).
   */
  | { readonly kind: 'change' | 'barrier' | 'guarantee'; readonly next: SyncReplicationState }
  /** Not all PostgreSQL processes have applied `wanted` yet. */
  | { readonly kind: 'await-reload' }
  /** Too few standbys have flushed the barrier LSN. `behind` lists those that have not. */
  | { readonly kind: 'await-flush'; readonly behind: readonly string[] }
  | { readonly kind: 'steady' };

/** The relevant fields of the primary's report. They must come from a single observation. */
export type SyncObservation = Pick<
  PrimaryReport,
  'syncNames' | 'isSyncInForce' | 'timeline' | 'lsn' | 'standbys'
>;

/**
 * Returns the next step toward `target`. The function relies only on the state record and the
 * primary's report, because the operator leader may change between steps.
 */
export function nextSyncStep(
  sync: SyncReplicationState,
  target: SyncStandbySet | null,
  observed: SyncObservation,
): SyncStep {
  const { wanted, guaranteed, barrier } = sync;
  if (observed.syncNames !== renderSynchronousStandbyNames(wanted)) return { kind: 'await-reload' };
  if (!isSameSyncSet(target, wanted)) {
    return { kind: 'change', next: transitionalSyncState(target, sync) };
  }
  if (wanted === null || isSameSyncSet(wanted, guaranteed)) return { kind: 'steady' };
  if (barrier === null) {
    return observed.isSyncInForce
      ? { kind: 'barrier', next: { ...sync, barrier: observed.lsn } }
      : { kind: 'await-reload' };
  }

  const behind = wanted.names.filter(
    (name) =>
      !observed.standbys.some(
        ({ server, state, flushedLsn }) =>
          server === name &&
          state === 'streaming' &&
          flushedLsn !== null &&
          // The barrier is a position of this primary, because every term starts without one.
          hasReached(positionAt(observed, flushedLsn), positionAt(observed, barrier), {
            diverged: false,
            unknown: false,
          }),
      ),
  );
  return wanted.names.length - behind.length >= wanted.number
    ? { kind: 'guarantee', next: { wanted, guaranteed: wanted, barrier: null } }
    : { kind: 'await-flush', behind };
}

/**
 * Returns the synchronous replication state for a new term. There is no durability guarantee at
 * first, because earlier commits may exist only on the new primary.
 */
export const initialSyncState = (wanted: SyncStandbySet | null): SyncReplicationState => ({
  ...ASYNC_REPLICATION_STATE,
  wanted,
});

function transitionalSyncState(
  target: SyncStandbySet | null,
  sync: SyncReplicationState,
): SyncReplicationState {
  const holders = getCommitHolders(sync);
  if (target === null || holders === null) return initialSyncState(target);
  const names = [...new Set([...holders.names, ...target.names])].sort();
  const union = { number: Math.min(holders.number, target.number), names };
  return sync.guaranteed === null
    ? { ...initialSyncState(target), termHolders: union }
    : { ...initialSyncState(target), guaranteed: union };
}
