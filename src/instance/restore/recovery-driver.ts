/** Runs every recovery of a backup to a target, and checks where it ended. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readHotStandbyLimits } from '../../adapters/postgres/control-data';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import {
  parseWalSegmentName,
  segmentEndLsn,
  segmentNumberBeforeLsn,
} from '../../core/backups/archive/wal-files';
import {
  evaluateRecovery,
  type RecoveryObservation,
  type RecoveryResult,
  TARGET_NOT_REACHED,
} from '../../core/backups/restore/recovery';
import { withLatestRecoveryTarget } from '../../core/backups/restore/target';
import { OperatingError } from '../../core/base/errors';
import { type SegmentInventory } from '../../core/model/types/archive';
import { type RecoveredPosition, type RestoreTarget } from '../../core/model/types/restore';
import { type HotStandbyLimits } from '../../core/postgres/limits';
import { type Lsn } from '../../core/postgres/lsn';
import { parseTimelineHistory, timelineHistoryFileName } from '../../core/postgres/timelines';
import { type RestorePlan } from './plan';
import { RECOVERY_STATUS_SQL, type RecoveryStatusRow } from './recovery-sql';

export interface PlannedRecovery extends Pick<RestorePlan, 'expected' | 'isBehindAll'> {
  readonly target: RestoreTarget;
  readonly wal: Pick<RestorePlan['wal'], 'segmentBytes' | 'endLsn' | 'histories'>;
  /** Returns the archived segments that have failed verification so far. */
  readonly damaged?: () => SegmentInventory;
}

export type RecoveryRun = Pick<RecoveryObservation, 'end' | 'log'>;

/** The server that recovers: a temporary one, or the cluster's own in an in-place restore. */
export interface RecoveringServer {
  readonly directory: string;
  readonly binDirectory: string;
  readonly connection: Pick<LocalConnection, 'query'>;
  /** Starts PostgreSQL without hot standby, and waits until it has been promoted or has exited. */
  readonly run: (target: RestoreTarget, limits: HotStandbyLimits) => Promise<RecoveryRun>;
}

export const RECOVERY_QUERY = { timeoutMs: 10_000 };
const NOTHING_REPLAYED: RecoveredPosition = { lsn: null, at: null, timeline: null };

/**
 * Returns when recovery has succeeded or failed, and throws if it could not be attempted or was
 * aborted. It also resumes an interrupted recovery, and checks one that has already ended.
 */
export async function runRecovery(
  plan: PlannedRecovery,
  server: RecoveringServer,
): Promise<RecoveryResult> {
  const maxLsn = plan.expected.maxLsn ?? (await findEndOfAvailableWal(plan, server.directory));
  const run = await replay(plan, server);
  const result = evaluateRecovery({
    ...plan.wal,
    ...run,
    target: plan.target,
    expected: { ...plan.expected, maxLsn },
    replayed: run.end === 'promoted' ? await readReplayEnd(server) : NOTHING_REPLAYED,
    damaged: plan.damaged?.() ?? [],
  });
  if (result.problem?.reason !== 'RecoveryFailed') return result;
  const { code: reason, message } = explainPostgresFailure(
    new OperatingError('transient', 'ProgramFailed', result.message),
    'could not replay WAL on the restored copy',
    'RecoveryFailed',
  ) as OperatingError;
  return { ...result, message, problem: { reason, message } };
}

/** Restarts PostgreSQL for as long as other settings let it continue. */
export async function replay(
  plan: PlannedRecovery,
  server: Omit<RecoveringServer, 'connection'>,
): Promise<RecoveryRun> {
  const { directory, binDirectory } = server;
  let target = toPostgresTarget(plan);
  let limits = await readHotStandbyLimits(directory, binDirectory);
  // PostgreSQL recognizes these targets only by a later record, and there may be none.
  const mayBeAtEnd = plan.isBehindAll || plan.target.point.kind === 'immediate';
  for (;;) {
    const run = await server.run(target, limits);
    if (run.end === 'promoted') return run;
    // Replay records in the control file that the original server raised a limit after the backup.
    const raised = Object.entries(await readHotStandbyLimits(directory, binDirectory)).filter(
      ([name, value]) => value > (limits[name] ?? 0),
    );
    const isAtEnd = mayBeAtEnd && TARGET_NOT_REACHED.test(run.log.failure ?? '');
    if (isAtEnd && target.point.kind !== 'latest') target = withLatestRecoveryTarget(target);
    else if (raised.length === 0) return run;
    limits = { ...limits, ...Object.fromEntries(raised) };
  }
}

/**
 * The copy is always promoted. If it were only paused, the transactions in progress would keep their
 * locks, and a table that was about to be dropped could not be read.
 *
 * The end of a backup is passed as an LSN. With `immediate`, a standby's backup would stop at the
 * minimum recovery point in its control file, which is copied before the backup's end is determined
 * (xlogrecovery.c, `InitWalRecovery`; xlog.c, `do_pg_backup_stop`).
 */
function toPostgresTarget({ target, expected: { lsn } }: PlannedRecovery): RestoreTarget {
  const promoted = { ...target, action: 'promote' } as const;
  return target.point.kind === 'immediate'
    ? { ...promoted, point: { kind: 'lsn', lsn }, isExclusive: true }
    : promoted;
}

/** A backup can include later WAL than the archive, and PostgreSQL then replays that too. */
async function findEndOfAvailableWal({ wal }: PlannedRecovery, directory: string): Promise<Lsn> {
  const { endLsn, segmentBytes } = wal;
  const last = (await readdir(join(directory, 'pg_wal'))).reduce(
    (highest, name) => Math.max(highest, parseWalSegmentName(name, segmentBytes)?.number ?? 0),
    segmentNumberBeforeLsn(endLsn, segmentBytes),
  );
  return segmentEndLsn(last, segmentBytes);
}

/** The end of replay is read from the history file, because a restart loses it and the log. */
async function readReplayEnd(server: RecoveringServer): Promise<RecoveredPosition> {
  const [row] = await server.connection.query<RecoveryStatusRow>(
    RECOVERY_STATUS_SQL,
    RECOVERY_QUERY,
  );
  if (row?.timeline == null) return NOTHING_REPLAYED;
  const path = join(server.directory, 'pg_wal', timelineHistoryFileName(row.timeline));
  const lsn = parseTimelineHistory(await readFile(path, 'utf8')).at(-1)?.endLsn ?? null;
  return { lsn, at: row.at, timeline: row.timeline };
}
