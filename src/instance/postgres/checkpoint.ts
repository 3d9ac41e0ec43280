/** Runs the checkpoints that precede backups, switchovers and restarts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { listUnloggedTables } from '../../adapters/postgres/contents';
import { explainPostgresFailure } from '../../adapters/postgres/failures';
import { LocalConnection } from '../../adapters/postgres/local-connection';
import { CHECKPOINT_SQL, FILL_WAL_SEGMENT_SQL } from '../../adapters/postgres/sql';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  CHECKPOINT_STALL_WARNING_MS,
  shouldRepeatCheckpoint,
} from '../../core/postgres/checkpoints';
import { type ActionDependencies } from '../action-context';
import { type InstanceAction } from '../next-action/action';
import { awaitWhileProgressing, withStallWarning } from './checkpoint-progress';

type Dependencies = ActionDependencies<'environment' | 'log' | 'machine' | 'postgres' | 'state'>;

const CHECKPOINT_STALL_MS = 5 * 60_000;
/** The largest value that a timer accepts. The limit that matters is `CHECKPOINT_STALL_MS`. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;
const FILL_MAX_MS = 10_000;
/** Time for the operator leader to receive a report and respond. */
const OPERATOR_ROUND_TRIP_MS = 1500;

/** Runs the checkpoint that the operator requested, repeating it if a shutdown follows. */
export async function runRequestedCheckpoint(
  context: Dependencies,
  { changeId, isAboutToStop }: Extract<InstanceAction, { kind: 'checkpoint' }>,
  signal: AbortSignal,
): Promise<void> {
  const { log, state } = context;
  if (isAboutToStop === true) await reportNewSlots(context, signal);
  await withConnection(context, signal, async (connection) => {
    if (isAboutToStop !== true) {
      await runCheckpoint(context, connection);
      return;
    }
    await checkpointUntilShort(context, connection, signal);
    await reportNewUnloggedTables(context, signal);
    await connection
      .query(FILL_WAL_SEGMENT_SQL, { timeoutMs: FILL_MAX_MS })
      .catch((error: unknown) => {
        // This error is not fatal. Without the padding, the shutdown just takes slightly longer.
        log.info('Could not pad the current WAL segment before shutdown', {
          error: errorMessage(error),
        });
      });
  });
  state.set({ checkpointedFor: changeId });
}

export const checkpointOnce = async (context: Dependencies, signal: AbortSignal): Promise<void> =>
  await withConnection(
    context,
    signal,
    async (connection) => await runCheckpoint(context, connection),
  );

/**
 * Shortens the shutdown of a server that accepts connections. A failed checkpoint is only logged,
 * because a restart may be intended to fix the cause.
 */
export async function checkpointBeforeShutdown(
  context: Dependencies,
  signal: AbortSignal,
): Promise<void> {
  const { report } = context.postgres;
  if (report.state !== 'primary' && (report.state !== 'standby' || report.isWarm === true)) return;
  try {
    await withConnection(context, signal, async (connection) => {
      await checkpointUntilShort(context, connection, signal);
    });
  } catch (error) {
    signal.throwIfAborted();
    context.log.warn('Shutting down without a preceding checkpoint', {
      error: errorMessage(error),
    });
  }
}

async function checkpointUntilShort(
  context: Dependencies,
  connection: LocalConnection,
  signal: AbortSignal,
): Promise<void> {
  const durationsMs: number[] = [];
  while (shouldRepeatCheckpoint(durationsMs)) {
    signal.throwIfAborted();
    const beganAtMs = performance.now();
    await runCheckpoint(context, connection);
    durationsMs.push(Math.round(performance.now() - beganAtMs));
    // A container that is stopping has only a limited time for the switchover.
    if (context.state.values.isLeaving) break;
  }
  if (durationsMs.length > 1) context.log.info('Repeated the checkpoint', { durationsMs });
}

async function runCheckpoint(
  { postgres, state }: Dependencies,
  connection: LocalConnection,
): Promise<void> {
  const query = connection.query(CHECKPOINT_SQL, { timeoutMs: NO_TIMEOUT_MS });
  const monitor = withStallWarning(
    postgres.createCheckpointMonitor(),
    CHECKPOINT_STALL_WARNING_MS,
    (isCheckpointStalled) => state.set({ isCheckpointStalled }),
  );
  const hasSettled = await awaitWhileProgressing(query, monitor, { stallMs: CHECKPOINT_STALL_MS });
  state.set({ isCheckpointStalled: false });
  if (!hasSettled) {
    const message = `the checkpointer made no progress for ${CHECKPOINT_STALL_MS / 60_000} minutes`;
    throw new OperatingError('transient', 'ProgramFailed', message);
  }
  await query;
}

/** Uses a separate connection, so that a long checkpoint does not block monitoring queries. */
async function withConnection(
  { environment, machine: { socketDirectory, port } }: Dependencies,
  signal: AbortSignal,
  work: (connection: LocalConnection) => Promise<void>,
): Promise<void> {
  signal.throwIfAborted();
  const connection = new LocalConnection({ socketDirectory, port });
  const onAbort = (): void => connection.abort();
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    await work(connection);
  } catch (error) {
    signal.throwIfAborted();
    throw explainPostgresFailure(
      error,
      `could not run CHECKPOINT on ${environment.server}`,
      'CheckpointFailed',
    );
  } finally {
    signal.removeEventListener('abort', onAbort);
    connection.close();
  }
}

/** The last inspection can be a minute old, and a routine switchover must not empty a newer table. */
async function reportNewUnloggedTables(
  { state, machine, log }: Dependencies,
  signal: AbortSignal,
): Promise<void> {
  const { contents, isLeaving } = state.values;
  if (contents?.unlogged.count !== 0 || isLeaving) return;
  try {
    const unlogged = await listUnloggedTables(machine, () => signal.throwIfAborted());
    state.set({ contents: { ...contents, unlogged } });
  } catch (error) {
    signal.throwIfAborted();
    log.warn('Could not check for unlogged tables', { error: errorMessage(error) });
    state.set({ contents: null });
  }
}

/**
 * Gives the operator time to learn about failover slots that were created in the last few seconds.
 * If there are any, the operator postpones the shutdown until the next primary has copies of those
 * slots.
 */
async function reportNewSlots({ postgres }: Dependencies, signal: AbortSignal): Promise<void> {
  const failoverSlots = (): readonly string[] =>
    (postgres.details?.logicalSlots ?? [])
      .filter(({ failover }) => failover)
      .map(({ name }) => name);
  const known = failoverSlots();
  await postgres.observe();
  const isNew = failoverSlots().some((name) => !known.includes(name));
  if (isNew) await sleep(OPERATOR_ROUND_TRIP_MS, undefined, { signal });
}
