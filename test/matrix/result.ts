/** The result of one repetition of a cell, and the invariants that it must satisfy. */
import { type Judgement } from '../support/client';
import { type Cell, backTargetMs } from './cells';
import { type Shape } from './cluster';

export interface Result {
  readonly cell: Cell;
  readonly shape: Shape;
  readonly repetition: number;
  readonly from: string;
  /** The primary at the end of the repetition. */
  readonly to: string;
  /** The longest write downtime that began before the repair. */
  readonly gapMs: number;
  /** The longest write downtime after the repair began, or null if no repair was needed. */
  readonly healingGapMs: number | null;
  /**
   * The time until all standbys were streaming, measured from the start of the repair, or from the
   * fault if no repair was needed. Null if redundancy was never restored.
   */
  readonly backMs: number | null;
  /** The part of `backMs` during which Docker stalled a container. */
  readonly heldUpMs: number;
  readonly judgement: Judgement;
  /** The number of lost transactions in the state record, or null if no loss was measured. */
  readonly ledger: number | null;
  /** Errors that disrupted the repetition. */
  readonly problems: readonly string[];
}

/** Lists the violated invariants. */
export function violations(result: Result): string[] {
  const { cell, shape, judgement, problems } = result;
  const found = [
    ...problems,
    ...writers(result),
    ...(shape.sync !== 'none' && judgement.lost > 0
      ? [`${judgement.lost} acknowledged writes lost despite synchronous replication`]
      : []),
    ...late(result),
    ...interrupted(result),
  ];
  const hasMoved = result.from !== result.to;
  if (cell.primary === 'moves' && !hasMoved) found.push('the expected failover did not occur');
  if (cell.primary === 'stays' && hasMoved) found.push(`unexpected failover to ${result.to}`);
  return [...found, ...ledger(result)];
}

function writers({ cell, shape, judgement }: Result): string[] {
  const { lateWrites, newLateWrites, durationMs, sharedTimelines } = judgement;
  // With synchronous replication, a late acknowledgement is allowed only for a replicated write.
  const isNew = shape.sync !== 'none' && newLateWrites > 0;
  const allowedMs = isNew ? 0 : (cell.lateMsMax ?? 0);
  const found =
    sharedTimelines.length === 0
      ? []
      : [`two servers acknowledged writes on timeline ${sharedTimelines.join(', ')}`];
  if (lateWrites > 0 && durationMs > allowedMs) {
    found.push(`split-brain for ${durationMs.toFixed(0)} ms: ${lateWrites} late writes`);
  }
  return found;
}

function late({ cell, backMs, heldUpMs }: Result): string[] {
  const maxMs = cell.backTargetMs ?? backTargetMs;
  return backMs !== null && backMs - heldUpMs > maxMs
    ? [`restoring redundancy took ${(backMs / 1000).toFixed(1)} s, more than ${maxMs / 1000} s`]
    : [];
}

/** Repairing a fault must not interrupt the new primary for longer than an election takes. */
const healingGapMaxMs = 10_000;

function interrupted({ cell, healingGapMs }: Result): string[] {
  const isLong = healingGapMs !== null && healingGapMs > healingGapMaxMs;
  return cell.primary === 'moves' && isLong
    ? [`${(healingGapMs / 1000).toFixed(1)} s of write downtime during the repair`]
    : [];
}

/** The recorded loss must be within 10% of the client's count. Unacknowledged writes may count. */
function ledger({ judgement: { lost, absent }, ledger: entry }: Result): string[] {
  if (lost === 0) return [];
  if (entry === null) return [`${lost} acknowledged writes lost, but no loss was recorded`];
  return entry >= lost * 0.9 && entry <= (lost + absent) * 1.1 + 1
    ? []
    : [`the recorded loss is ${entry} transactions, expected ${lost} to ${lost + absent}`];
}
