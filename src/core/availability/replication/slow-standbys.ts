/**
 * Recognizes the standbys that hold up commits, from the primary's own samples of
 * `pg_stat_replication`. PostgreSQL disconnects only a standby that is silent for much longer.
 */
import { type Lsn } from '../../postgres/lsn';
import { hasMoved, hasReached, positionAt, type Position } from '../../postgres/position';
import { type PrimaryReport, type StreamingStandby } from '../../model/protocol';

/** The sampling interval while a standby is overdue. */
export const OVERDUE_POLL_MS = 500;
/** More frequent samples are ignored, so that a standby always has this long to flush. */
const SAMPLE_MIN_MS = 400;
/** A longer gap means that the primary itself was stalled, which is not the standby's fault. */
const SAMPLE_MAX_MS = 1000;
/** Two samples without progress. The silence began up to a second before they did. */
const SILENT_MAX_MS = 1400;
const BEHIND_MAX_MS = 10_000;
/** How long a slow standby must keep up before commits wait for it again, which prevents flapping. */
const PROBATION_MS = 10_000;

interface Pace {
  /** Null while the standby is not streaming. */
  readonly flushedLsn: Lsn | null;
  /** How long it has failed to flush, by each sample, the WAL that existed at the previous one. */
  readonly behindMs: number;
  /** The part of that time since it last made progress. */
  readonly silentMs: number;
  readonly slowUntilMs: number;
}

export interface StandbyPaces {
  readonly atMs: number;
  readonly primaryEnd: Position | null;
  readonly standbys: ReadonlyMap<string, Pace>;
}

export const NO_PACES: StandbyPaces = { atMs: -Infinity, primaryEnd: null, standbys: new Map() };
const NOT_STREAMING: Pace = { flushedLsn: null, behindMs: 0, silentMs: 0, slowUntilMs: -Infinity };

/** Adds a sample. All samples must come from one run of the primary. */
export function trackPaces(
  before: StandbyPaces,
  sample: PrimaryReport,
  atMs: number,
): StandbyPaces {
  if (atMs - before.atMs < SAMPLE_MIN_MS) return before;
  const elapsedMs = Math.min(atMs - before.atMs, SAMPLE_MAX_MS);
  const advance = (pace: Pace, row: StreamingStandby | undefined): Pace => {
    const flushedLsn = row?.state === 'streaming' ? row.flushedLsn : null;
    const isBehind =
      flushedLsn !== null &&
      pace.flushedLsn !== null &&
      !hasReached(positionAt(sample, flushedLsn), before.primaryEnd, {
        diverged: true,
        unknown: true,
      });
    const behindMs = isBehind ? pace.behindMs + elapsedMs : 0;
    const isSilent = isBehind && !hasMoved(pace, { ...pace, flushedLsn }, 'flushedLsn');
    const silentMs = isSilent ? pace.silentMs + elapsedMs : 0;
    const isSlow = silentMs >= SILENT_MAX_MS || behindMs >= BEHIND_MAX_MS;
    const slowUntilMs = isSlow ? atMs + PROBATION_MS : pace.slowUntilMs;
    return { flushedLsn, behindMs, silentMs, slowUntilMs };
  };
  const rows = new Map(sample.standbys.map((row) => [row.server, row]));
  const standbys = [...before.standbys.keys(), ...rows.keys()].map(
    (name) => [name, advance(before.standbys.get(name) ?? NOT_STREAMING, rows.get(name))] as const,
  );
  return { atMs, primaryEnd: positionAt(sample, sample.lsn), standbys: new Map(standbys) };
}

export const isAnyOverdue = ({ standbys }: StandbyPaces): boolean =>
  [...standbys.values()].some(({ silentMs }) => silentMs > 0 && silentMs < SILENT_MAX_MS);

export function reportSlowStandbys(paces: StandbyPaces): Pick<PrimaryReport, 'slowStandbys'> {
  const slow = [...paces.standbys].filter(([, { slowUntilMs }]) => slowUntilMs > paces.atMs);
  return slow.length === 0 ? {} : { slowStandbys: slow.map(([name]) => name) };
}
