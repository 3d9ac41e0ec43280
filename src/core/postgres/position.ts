/**
 * Orders and subtracts WAL positions. After a timeline fork, one LSN names different WAL on each
 * branch, so two LSNs are comparable only within one timeline history. See
 * docs/development/decisions/024.
 */
import { findForkPoint } from './timelines';
import { type TimelineHistoryEntry } from './replication-types';
import { compareLsn, type Lsn, lsnToBytes } from './lsn';

/** Anything that names a timeline, such as a report, a backup or a timeline history. */
export interface WalSource {
  readonly timeline: number;
  /** The ancestors of `timeline`, oldest first, if they are known. */
  readonly history?: readonly TimelineHistoryEntry[] | undefined;
}

/** An LSN in the history of a timeline. An LSN before the timeline's start lies on an ancestor. */
export interface Position extends WalSource {
  readonly lsn: Lsn;
}

/** The results that a caller chooses for two positions that have no order. */
export interface Unordered<T> {
  /** Each position includes WAL that the other does not. */
  readonly diverged: T;
  /** A position is null, or the timelines differ and no given history relates them. */
  readonly unknown: T;
}

/** Pairs an LSN with the timeline of its source. */
export const positionAt = ({ timeline, history }: WalSource, lsn: Lsn): Position =>
  history === undefined ? { timeline, lsn } : { timeline, history, lsn };

/** Returns `a` minus `b` in bytes, which is negative if `a` precedes `b`. */
export function comparePositions<const T>(
  a: Position | null,
  b: Position | null,
  otherwise: Unordered<T>,
): number | T {
  if (a === null || b === null) return otherwise.unknown;
  const fork = findFork(a, b);
  if (fork === 'unknown') return otherwise.unknown;
  const isDiverged =
    fork === 'unrelated' ||
    (fork !== 'endless' && [a, b].every(({ lsn }) => compareLsn(lsn, fork.endLsn) > 0));
  return isDiverged ? otherwise.diverged : subtract(a.lsn, b.lsn);
}

const UNORDERED = { diverged: 'diverged', unknown: 'unknown' } as const;

/** Whether the WAL up to `position` includes all WAL up to `target`. */
export function hasReached<const T>(
  position: Position | null,
  target: Position | null,
  otherwise: Unordered<T>,
): boolean | T {
  const bytes = comparePositions(position, target, UNORDERED);
  return typeof bytes === 'number' ? bytes >= 0 : otherwise[bytes];
}

/** Whether `a` comes before `b`. Both LSNs must lie in the history of `source`. */
export const precedes = (source: WalSource, a: Lsn, b: Lsn): boolean =>
  along(source).compare(a, b) < 0;

/** The amount of WAL between `position` and `target`, or 0 if the target has been reached. */
export function bytesBehind<const T>(
  position: Position | null,
  target: Position | null,
  otherwise: Unordered<T>,
): number | T {
  const bytes = comparePositions(target, position, UNORDERED);
  return typeof bytes === 'number' ? Math.max(0, bytes) : otherwise[bytes];
}

/**
 * Sorts by timeline, then by LSN, to prefer the most recent branch. A position that sorts later
 * need not include the WAL of an earlier one.
 */
export const byTimelineThenLsn = (a: Position, b: Position): number =>
  a.timeline - b.timeline || compareLsn(a.lsn, b.lsn);

/** The last position in the order of `byTimelineThenLsn`. */
export const latestPosition = (first: Position, ...others: readonly Position[]): Position =>
  others.reduce((latest, each) => (byTimelineThenLsn(each, latest) > 0 ? each : latest), first);

/** Identifies one history. The primary of a term writes only one. */
export type HistoryOwner = WalSource | { readonly term: number };

/** Arithmetic on the LSNs of one history. */
export interface HistoryArithmetic {
  /** Returns `a` minus `b` in bytes. */
  readonly compare: (a: Lsn, b: Lsn) => number;
  /** Returns 0 if `to` precedes `from`. */
  readonly bytesBetween: (from: Lsn, to: Lsn) => number;
  readonly earliest: (a: Lsn, b: Lsn) => Lsn;
  /** Ignores absent LSNs. */
  readonly furthest: <T extends Lsn | null>(
    first: T,
    ...others: readonly (Lsn | null | undefined)[]
  ) => Lsn | T;
}

const ARITHMETIC: HistoryArithmetic = {
  compare: (a, b) => subtract(a, b),
  bytesBetween: (from, to) => Math.max(0, subtract(to, from)),
  earliest: (a, b) => (compareLsn(a, b) <= 0 ? a : b),
  furthest: (first, ...others) =>
    others.reduce<Lsn | typeof first>(
      (far, lsn) => (lsn != null && (far === null || compareLsn(lsn, far) > 0) ? lsn : far),
      first,
    ),
};

/**
 * Computes with LSNs that all belong to one source: a server's own WAL, the path of one recovery,
 * or the primary of one term. Only the linter uses the source. It rejects an LSN that is taken from
 * any other object, which must be compared as a position.
 */
export const along = (_source: HistoryOwner): HistoryArithmetic => ARITHMETIC;

/**
 * Returns `to` minus `from` in bytes, for two fields of a sample that names no timeline, such as a
 * row of a statistics view. Returns null if either is absent.
 */
export function spanOf<K extends string>(
  sample: Readonly<Partial<Record<NoInfer<K>, Lsn | null | undefined>>>,
  from: K,
  to: K,
): number | null {
  const [fromLsn, toLsn] = [sample[from], sample[to]];
  return fromLsn == null || toLsn == null ? null : subtract(toLsn, fromLsn);
}

/** Whether an LSN differs between two samples of one process. This detects stalls. */
export const hasMoved = <T>(before: T, now: T, field: keyof T): boolean =>
  before[field] !== now[field];

const subtract = (a: Lsn, b: Lsn): number => (a === b ? 0 : Number(lsnToBytes(a) - lsnToBytes(b)));

/** Two promotions can choose the same timeline ID. Only both histories together reveal that. */
function findFork(a: WalSource, b: WalSource): ReturnType<typeof findForkPoint> | 'unknown' {
  if (a.timeline === b.timeline && a.history === b.history) return 'endless';
  if (a.history !== undefined && b.history !== undefined) {
    return findForkPoint(
      { timeline: a.timeline, history: a.history },
      { timeline: b.timeline, history: b.history },
    );
  }
  if (a.timeline === b.timeline) return 'endless';
  const [older, newer] = a.timeline < b.timeline ? [a, b] : [b, a];
  return newer.history?.find(({ timeline }) => timeline === older.timeline) ?? 'unknown';
}
