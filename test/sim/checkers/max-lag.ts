/**
 * S13: an automatic failover respects `failover.maxLag`. The lag is measured from the highest
 * position that the primary reported to the deciding operator leader, or to an earlier leader that
 * had 30 seconds to store it.
 */
import { lsnToBytes } from '../../../src/core/postgres/lsn';
import { type ClusterState } from '../../../src/core/model/state';
import { type WorldEvent } from '../world/journal';
import { type Checker, type Truth } from './checker';

/** The interval that the manual states, plus a margin for clock drift. */
const STORED_WITHIN_MS = 31_000;

type Decided = Extract<WorldEvent, { kind: 'decided' }>;

export class MaxLag implements Checker {
  readonly invariant = 'S13';
  readonly #truth: Truth;
  /** The increasing positions that each leader has seen, keyed by term and leader epoch. */
  readonly #seen = new Map<string, { lsn: number; atMs: number }[]>();
  /** The position that all later leaders must respect, keyed by term. */
  readonly #binding = new Map<number, number>();

  constructor(truth: Truth) {
    this.#truth = truth;
  }

  see(event: WorldEvent): string | null {
    if (event.kind !== 'decided') return null;
    const { state, record } = event.situation;
    if (state?.sync.guaranteed !== null || record.spec.sharedStorage !== undefined) return null;
    return this.#check(event, state, this.#track(event, state));
  }

  #check(event: Decided, state: ClusterState, knownLsn: number): string | null {
    const [step] = event.decision.steps;
    if (event.decision.rule !== 'failover-promote' || step?.kind !== 'record') return null;
    const chosen = this.#truth.servers().find(({ name }) => name === step.next.primary);
    if (chosen?.end == null || state.request?.acceptsLoss === true) return null;
    const lag = knownLsn - chosen.end.lsn;
    const limit = event.situation.record.spec.failover.lagBytesMax;
    return lag > limit
      ? `${chosen.name} is promoted ${lag} bytes behind, but maxLag is ${limit}`
      : null;
  }

  /** Returns the position that this decision must respect. */
  #track(event: Decided, state: ClusterState): number {
    const { leaderEpoch, nowMs } = event.situation;
    const key = `${state.term} ${leaderEpoch}`;
    const seen = this.#seen.get(key) ?? [{ lsn: 0, atMs: -Infinity }];
    this.#seen.set(key, seen);
    const before = seen.at(-1)?.lsn ?? 0;
    const lsn = reportedLsn(event, state);
    if (lsn > before) seen.push({ lsn, atMs: nowMs });
    const isIdle =
      event.decision.steps.length === 0 && state.paused === null && state.change === null;
    const due = isIdle ? seen.findLast(({ atMs }) => nowMs - atMs > STORED_WITHIN_MS) : undefined;
    const binding = Math.max(this.#binding.get(state.term) ?? 0, due?.lsn ?? 0);
    this.#binding.set(state.term, binding);
    return Math.max(binding, before, lsn);
  }
}

function reportedLsn({ situation }: Decided, { primary, term }: ClusterState): number {
  const report = situation.observation.reports[primary ?? '']?.report;
  return report?.postgres.state === 'primary' && report.currentAssignment?.term === term
    ? Number(lsnToBytes(report.postgres.lsn))
    : 0;
}
