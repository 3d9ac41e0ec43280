/**
 * Chooses the actions that make a server a streaming standby, with a rewind or reclone if needed.
 */
import { sourceOf } from '../../core/postgres/settings';
import { type Task, type Upstream } from '../../core/protocol';
import { isStreaming } from '../postgres/stream-failures';
import { nextRung, rejoinOf, type Standing } from '../rejoin/ladder';
import { type Action } from './action';
import { type LocalFacts } from './facts';
import {
  advance,
  awaited,
  outdatedSlots,
  readiness,
  releaseRows,
  restart,
  settings,
  slots,
  sync,
  unasked,
} from './upkeep';

export function asStandby(
  facts: LocalFacts,
  task: Extract<Task, { kind: 'standby' }>,
): readonly Action[] {
  const { upstream: told } = task;
  const upstream = sourceOf(told).address === facts.misledBy ? byName(told) : told;
  return [...recloning(facts, task, upstream), ...asItIs(facts, task, upstream)];
}

/** A requested reclone applies in any state, even if PostgreSQL cannot start. */
export function recloning(
  { marks, isToLeave }: LocalFacts,
  { recloneFor: requestId }: Extract<Task, { kind: 'standby' }>,
  upstream: Upstream,
): readonly Action[] {
  if (requestId === undefined || requestId === marks.reclonedFor || isToLeave) return [];
  // The data to be replaced is currently set aside by a restore.
  if (marks.restored !== null) return [];
  return [{ kind: 'reclone', upstream, because: 'a user requested a reclone', requestId }];
}

function asItIs(
  facts: LocalFacts,
  task: Extract<Task, { kind: 'standby' }>,
  upstream: Upstream,
): readonly Action[] {
  switch (facts.postgres.state) {
    case 'stopped':
      return [isAligned(facts, task) ? alignedStart(upstream) : wayBack(facts, upstream)];
    case 'primary':
      return [{ kind: 'stop' }];
    case 'standby':
      if (facts.marks.strayLsn !== undefined && !facts.isToLeave) return [wayBack(facts, upstream)];
      return [
        // Switchover preparation is time-critical, so it comes first.
        ...readiness(facts, task.isRoleChanging),
        ...(facts.isToLeave
          ? leavingUpstream(facts)
          : [...following(facts, upstream), ...suspecting(facts, upstream)]),
        ...(facts.postgres.isWarm === true ? [] : asking(facts, task)),
        ...settings(facts),
        ...restart(facts, task.restartFor),
        ...settle(facts, upstream),
      ];
    case 'starting':
      return facts.isToLeave ? [] : [...following(facts, upstream), ...suspecting(facts, upstream)];
    case 'unknown':
      return unasked(facts, task);
    case 'stopping':
      return [];
  }
}

/** Actions that need a database connection. */
const asking = (facts: LocalFacts, task: Extract<Task, { kind: 'standby' }>): readonly Action[] => [
  ...sync(facts, task.sync),
  ...outdatedSlots(facts, task),
  ...awaited(facts, task),
  ...slots(facts, task.slots),
  ...advance(facts),
  ...releaseRows(facts),
];

const leavingUpstream = ({ hasLeft }: LocalFacts): readonly Action[] =>
  hasLeft ? [] : [{ kind: 'leave-upstream' }];

const alignedStart = (upstream: Upstream): Action => ({
  kind: 'start-standby',
  upstream,
  isAligned: true,
});

/**
 * Whether the upstream takes over exactly where this former primary stopped, so that no comparison
 * is needed.
 */
const isAligned = (
  { postgres, marks, rejoin }: LocalFacts,
  { endsAt, upstream }: Extract<Task, { kind: 'standby' }>,
): boolean =>
  endsAt !== undefined &&
  postgres.state === 'stopped' &&
  postgres.control?.clusterState === 'shut down' &&
  postgres.control.endLsn === endsAt &&
  !marks.isHalfRewound &&
  marks.strayLsn === undefined &&
  rejoinOf(rejoin, upstream).suspicion === null;

/**
 * A standby starts directly, and any divergence shows up afterwards. A former primary is compared
 * with the upstream first.
 */
function wayBack({ postgres, marks, rejoin, isToLeave }: LocalFacts, upstream: Upstream): Action {
  const { strayLsn } = marks;
  const { suspicion, failed, ...known } = rejoinOf(rejoin, upstream);
  const standing: Standing | null =
    strayLsn === undefined ? known.standing : { kind: 'stray', fromLsn: strayLsn };
  const isStandby = postgres.state === 'stopped' && postgres.standbySignal;
  if (standing === null && !marks.isHalfRewound) {
    if (isStandby && suspicion === null) {
      // A restart must not reattach a standby that has to stay detached.
      return { kind: 'start-standby', upstream: isToLeave ? null : upstream };
    }
    return { kind: 'compare', upstream, suspicion };
  }
  const { name, because } = nextRung({
    upstream: upstream.server,
    isHalfRewound: marks.isHalfRewound,
    standing: standing ?? { kind: 'aligned' },
    failed,
  });
  return name === 'start' ? { kind: 'start-standby', upstream } : { kind: name, upstream, because };
}

/** Streaming failures that do not resolve on their own. */
export const SUSPICIOUS: readonly string[] = [
  'TimelineDiverged',
  'WalRemoved',
  'RecoveryImpossible',
];

/**
 * Skips cascaded standbys: if their source cannot serve them, the operator points them to the
 * primary.
 */
function suspecting({ streamProblem }: LocalFacts, upstream: Upstream): readonly Action[] {
  if (upstream.through !== undefined) return [];
  if (streamProblem === null || !SUSPICIOUS.includes(streamProblem.reason)) return [];
  return [{ kind: 'compare', upstream, suspicion: streamProblem.message }];
}

/**
 * An archive-fed standby never streams. It has rejoined once it is running, and therefore
 * consistent.
 */
function settle(
  { postgres, marks, rejoin, streamProblem }: LocalFacts,
  { slot }: Upstream,
): readonly Action[] {
  if (postgres.state !== 'standby' || streamProblem !== null) return [];
  return (isStreaming(postgres) || slot === null) && (marks.hasOldCopy || rejoin !== null)
    ? [{ kind: 'settle' }]
    : [];
}

function following(
  { upstream: known, isOutOfReach }: LocalFacts,
  upstream: Upstream,
): readonly Action[] {
  if (known === null || !isSamePlace(known, upstream)) return [{ kind: 'follow', upstream }];
  const [from, to] = [sourceOf(known), sourceOf(upstream)];
  if (isOutOfReach && from.address !== undefined && from.address === to.address) {
    return [{ kind: 'follow', upstream: byName(upstream), misledBy: from.address }];
  }
  const isThere = to.address === undefined || to.address === from.address;
  return isThere ? [] : [{ kind: 'follow', upstream }];
}

/**
 * Also compares the primary's address, because a cascaded standby verifies its WAL against the
 * primary.
 */
function isSamePlace(known: Upstream, upstream: Upstream): boolean {
  const [from, to] = [sourceOf(known), sourceOf(upstream)];
  const isSource = from.host === to.host && from.port === to.port && known.slot === upstream.slot;
  const isPrimary =
    known.host === upstream.host &&
    (upstream.through === undefined || (upstream.address ?? known.address) === known.address);
  return isSource && isPrimary;
}

/** Drops the fixed address, so that the host name is resolved for each connection. */
function byName(upstream: Upstream): Upstream {
  if (upstream.through !== undefined) {
    const { address: _, ...source } = upstream.through;
    return { ...upstream, through: source };
  }
  const { address: _, ...primary } = upstream;
  return primary;
}
