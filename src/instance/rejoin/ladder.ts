/**
 * Pure functions that choose the cheapest safe method for a server to rejoin as a standby.
 *
 * The first method that applies and has not already failed is chosen. The reasons for rejecting
 * cheaper methods are logged and shown to the user. A reclone always applies, because the old copy
 * is deleted only after the new one is streaming.
 */
import { type Lsn } from '../../core/postgres/lsn';
import { type Upstream } from '../../core/protocol';
import { type Fork } from '../../core/replication/timelines';

/** The result of comparing a data directory with its upstream. */
export type Standing =
  /** The upstream has all of the local WAL. */
  | { readonly kind: 'aligned' }
  /** The local WAL continues past the timeline fork. */
  | { readonly kind: 'diverged'; readonly fork: Fork }
  /** The server replayed WAL on the common timeline that the upstream never wrote. */
  | { readonly kind: 'stray'; readonly fromLsn: Lsn }
  /** The server needs WAL that the upstream has already removed. */
  | { readonly kind: 'outrun'; readonly segment: string };

/** The state of an attempt to rejoin one upstream. */
export interface Rejoin {
  readonly upstream: Upstream;
  /** Null if there is no current comparison result. */
  readonly standing: Standing | null;
  /** The error that kept PostgreSQL from following the upstream, or null if there was none. */
  readonly suspicion: string | null;
  /** Whether an earlier comparison found no divergence even though replication had failed. */
  readonly isAcquitted: boolean;
  /** The error of each method that has failed. */
  readonly failed: Readonly<Partial<Record<RungName, string>>>;
}

export type RungName = 'start' | 'rewind' | 'reclone';

export interface Rung {
  readonly name: RungName;
  /** Why the cheaper methods were rejected. */
  readonly because: string;
}

export interface LadderFacts {
  readonly upstream: string;
  readonly isHalfRewound: boolean;
  readonly standing: Standing;
  readonly failed: Rejoin['failed'];
}

/**
 * The rejoin methods, cheapest first. `obstacle` returns the reason why a method does not apply.
 */
const LADDER: readonly {
  readonly name: RungName;
  readonly obstacle: (facts: LadderFacts) => string | null;
}[] = [
  { name: 'start', obstacle: againstStart },
  { name: 'rewind', obstacle: againstRewind },
];

export function nextRung(facts: LadderFacts): Rung {
  const reasons: string[] = [];
  for (const { name, obstacle } of LADDER) {
    const reason = obstacle(facts) ?? facts.failed[name] ?? null;
    if (reason === null) return { name, because: reasons.join('; ') };
    if (!reasons.includes(reason)) reasons.push(reason);
  }
  return { name: 'reclone', because: reasons.join('; ') };
}

/** Returns the rejoin state for this upstream, starting afresh if the upstream has changed. */
export function rejoinOf(known: Rejoin | null, upstream: Upstream): Rejoin {
  if (known !== null && isSamePlace(known.upstream, upstream)) return known;
  return { upstream, standing: null, suspicion: null, isAcquitted: false, failed: {} };
}

/** Clears earlier findings, because the start itself shows whether the server can follow. */
export const beforeStart = (known: Rejoin): Rejoin => ({
  ...known,
  standing: null,
  suspicion: null,
});

/** Whether the state differs from the initial one, and so could affect a decision. */
export const isOfNote = ({ standing, suspicion, isAcquitted, failed }: Rejoin): boolean =>
  standing !== null || suspicion !== null || isAcquitted || Object.keys(failed).length > 0;

/**
 * Records a comparison result. If replication has failed twice although no divergence was found, a
 * plain start is not attempted again.
 */
export function afterComparison(before: Rejoin, standing: Standing): Rejoin {
  const { suspicion } = before;
  if (suspicion === null || standing.kind !== 'aligned') return { ...before, standing };
  const failed = before.isAcquitted ? { ...before.failed, start: suspicion } : before.failed;
  return { ...before, standing, suspicion: null, isAcquitted: true, failed };
}

function againstStart({ upstream, isHalfRewound, standing }: LadderFacts): string | null {
  if (isHalfRewound) return 'an interrupted rewind left the data directory unusable';
  switch (standing.kind) {
    case 'aligned':
      return null;
    case 'diverged': {
      const { timeline, endLsn } = standing.fork;
      return `the local WAL extends past ${endLsn}, where ${upstream} forked from timeline ${timeline}`;
    }
    case 'stray':
      return `this server has replayed WAL that ${upstream} never wrote, starting at ${standing.fromLsn}`;
    case 'outrun':
      return `${upstream} has already removed WAL segment ${standing.segment}`;
  }
}

function againstRewind({ isHalfRewound, standing }: LadderFacts): string | null {
  if (isHalfRewound) return 'an interrupted rewind cannot be retried';
  return standing.kind === 'diverged' ? null : 'pg_rewind cannot fix this problem';
}

/** Ignores the slot, which belongs to this server and does not identify the upstream. */
function isSamePlace(a: Upstream, b: Upstream): boolean {
  return a.server === b.server && a.host === b.host && a.port === b.port;
}
