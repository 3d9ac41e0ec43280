/** Saves and reports WAL that exists only on this server. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { positionAt } from '../../core/postgres/position';
import { type ForkPoint, type TimelineHistory } from '../../core/postgres/timelines';
import { type ActionDependencies } from '../action-context';
import { readManualPromotion } from '../manual-runs/manual-timeline';
import { refillEmptiedWal } from '../archive/remaining-wal';
import { readLocalWalState, createWalDumpSource } from './compare';
import { saveDivergedWal } from './diverged-wal';
import { recordLosslessRejoin } from './lossless';
import { findLostWal } from './lost-wal';

/**
 * Durably saves the WAL written after the timeline fork. The data directory must not be overwritten
 * until this function returns. `lineage` replaces the timeline that the control file names.
 */
export async function preserveDivergedWal(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  fork: ForkPoint,
  signal: AbortSignal,
  lineage?: TimelineHistory,
): Promise<void> {
  const { environment, state } = context;
  const own = { ...(await readLocalWalState(context)), ...lineage };
  const source = await createWalDumpSource(context, own, signal);
  const hasLostWal =
    own.hasLostWal === true ||
    (await findLostWal(context, { own, source, after: positionAt(fork, fork.endLsn) })) !== null;
  // The archive deletes its copy of the open segment once this server follows the new timeline.
  const store = {
    directory: join(environment.archiveVolume, own.control.systemIdentifier),
    has: () => false,
  };
  const borrowed =
    own.hasLostWal === true
      ? await refillEmptiedWal({ ...source, store }, ({ timeline }) => timeline === own.timeline)
      : null;
  const { syncOverride, primaryTerm } = state.values.markers;
  const divergence = await saveDivergedWal({
    volume: environment.dataVolume,
    own: { ...own, hasLostWal },
    fork,
    source,
    term: getDivergedTerm(context),
    // A clone inherits the marker, but has acknowledged nothing.
    syncOverride: syncOverride?.term === primaryTerm ? syncOverride : undefined,
    manualTimeline: findManualTimeline(context),
    now: new Date(),
  }).finally(async () => {
    // pg_rewind must not take this segment for all WAL since the fork.
    if (borrowed !== null) await rm(borrowed);
  });
  if (divergence === null) await recordLosslessRejoin(context);
  else state.set({ divergence });
}

/** Saves the commits of a former primary whose timeline ID the upstream uses too. */
export async function preserveOwnTimeline(
  context: ActionDependencies<'archive' | 'environment' | 'log' | 'postgres' | 'state'>,
  signal: AbortSignal,
): Promise<void> {
  const { report } = context.postgres;
  if (report.state !== 'stopped' || report.standbySignal || report.control === null) return;
  const { timeline, history, walDirectory } = await readLocalWalState(context);
  const { timeline: written = timeline, fromLsn: endLsn } =
    (await readManualPromotion(walDirectory)) ?? {};
  // A promotion that has not reached the control file has accepted no commits.
  if (written > timeline) return;
  const start = endLsn === undefined ? history.at(-1) : { timeline, endLsn };
  if (start !== undefined) await preserveDivergedWal(context, start, signal);
}

const findManualTimeline = ({
  postgres: { report },
}: ActionDependencies<'postgres'>): number | undefined =>
  report.state === 'stopped' ? report.manualTimeline : undefined;

/**
 * Returns the term in which the diverged WAL was written. For a former primary, this is its last
 * term as primary. For a standby, it is the term before the current one.
 */
function getDivergedTerm({ postgres, state }: ActionDependencies<'postgres' | 'state'>): number {
  const { assignment, markers } = state.values;
  const before = (assignment?.term ?? 1) - 1;
  if (findManualTimeline({ postgres }) !== undefined) return before;
  const wasPrimary = postgres.report.state === 'stopped' && !postgres.report.standbySignal;
  return wasPrimary ? (markers.primaryTerm ?? before) : before;
}
