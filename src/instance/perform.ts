/**
 * Implements the actions. Each is idempotent, because an earlier attempt may have been interrupted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { explainFailure } from '../adapters/postgres/failures';
import { releaseRows } from '../adapters/postgres/feedback';
import { LocalConnection } from '../adapters/postgres/local-connection';
import { initialiseDirectory } from '../adapters/postgres/new-data-directory';
import { advanceSlots, dropFormerSlots, ensureSlots } from '../adapters/postgres/slots';
import { CHECKPOINT, FILL_SEGMENT } from '../adapters/postgres/sql';
import { messageOf } from '../core/errors';
import { renderSettings } from '../core/postgres/settings';
import { renderSyncNames } from '../core/replication/sync';
import {
  reconfigure,
  renderAccess,
  settingsOf,
  writeCheckedSettings,
} from './postgres/configuration';
import { writeHba, writeRecovery, writeSubscribers, writeSync } from './postgres/data-directory';
import { copy, fill, committing } from './postgres/filling';
import { type Action } from './next-action/action';
import { type Performer, type Using } from './performer';
import { compare } from './rejoin/compare';
import { reclone } from './rejoin/reclone';
import { rewind } from './rejoin/rewind';
import { settle } from './rejoin/settle';
import { forgetTarget } from './restore/in-place';
import { restoring } from './restore/new-cluster';
import {
  keepRestored,
  leaveRestored,
  openRestored,
  restoreCopy,
  startRestored,
} from './restore/restore-copy';
import { provideRoles } from './postgres/roles';
import { discard, takeOver } from './shared-storage/take-over';
import { openArchive, start, startStandby } from './postgres/starting';
import { configureUpstream, leaveUpstream } from './postgres/upstream';
import { dataDirectory, notePrimaryTerm, readMarks } from './volume/volume';

/** Timeouts for escalating a shutdown. A switchover is abandoned long before they expire. */
const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };
const CHECKPOINT_MAX_MS = 60 * 60_000;
const FILL_MAX_MS = 10_000;

type Perform<Kind extends Action['kind']> = (
  performer: Performer,
  action: Extract<Action, { kind: Kind }>,
  signal: AbortSignal,
) => Promise<void>;

const PERFORM: { readonly [Kind in Action['kind']]: Perform<Kind> } = {
  initialise: async (performer, { volumeId, restore }, signal) => {
    const write = restore === undefined ? initialiseDirectory : restoring(performer, restore);
    await fill(performer, signal, write, committing(performer, volumeId));
  },
  clone: async (performer, { volumeId, from }, signal) =>
    await copy(performer, { from, commit: committing(performer, volumeId) }, signal),
  'take-over': takeOver,
  'discard-data': discard,
  compare,
  rewind,
  reclone: async (performer, action, signal) =>
    await reclone(
      performer,
      action,
      signal,
      async (copying) => await copy(performer, copying, signal),
    ),
  settle,
  'start-primary': async (performer, _, signal) => {
    if (performer.state.values.marks.restored !== null) {
      await openArchive(performer);
      await openRestored(performer);
    } else await forgetTarget(dataDirectory(performer.environment.dataVolume));
    await start(performer, signal);
  },
  'start-standby': startStandby,
  promote: async ({ environment, postgres, archive, summaries, state }) => {
    await archive.whilePromoting(
      async () => await summaries.whilePromoting(async () => await postgres.promote()),
    );
    await writeRecovery(dataDirectory(environment.dataVolume), { isPrimary: true });
    await postgres.reload();
    state.set({ isReadyToChange: false });
    // Reapply the settings, because a primary is not bound by an upstream's limits.
    if (state.values.heldBack.length > 0) state.set({ settingsApplied: null });
  },
  'get-ready': async ({ environment, postgres, summaries, state, log }, { isAboutToChange }) => {
    const isPrimary = postgres.report.state === 'primary';
    const directory = dataDirectory(environment.dataVolume);
    await writeRecovery(directory, { isPrimary, isAboutToChange });
    await postgres.reload({ isReported: false });
    state.set({ isReadyToChange: isAboutToChange });
    await summaries.stayAwake(isAboutToChange && !isPrimary).catch((error: unknown) => {
      log.info('Could not query the WAL summarizer', { error: messageOf(error) });
    });
  },
  stop: async ({ postgres }) => await postgres.stop(STOP_LIMITS),
  inspect: async ({ postgres }) => await postgres.inspect(),
  follow: async (performer, { upstream, misledBy }) => {
    if (misledBy !== undefined) performer.state.set({ misledBy });
    await configureUpstream(performer, upstream);
    await performer.postgres.reload();
    performer.postgres.forgetStreamFailures();
  },
  'note-term': async ({ environment, state }, { term }) => {
    await notePrimaryTerm(environment.dataVolume, term);
    state.set({ marks: await readMarks(environment.dataVolume) });
  },
  'leave-upstream': leaveUpstream,
  reconfigure,
  'ensure-roles': async (performer) => {
    await provideRoles(performer);
    // Report the new database immediately, because a user may be waiting for it.
    await performer.postgres.observe();
  },
  'ensure-slots': async ({ postgres }, { slots }) => {
    await ensureSlots(postgres.connection, slots, postgres.rare?.slots ?? []);
    await postgres.observe();
  },
  'advance-slots': async ({ postgres }, { to }) => {
    await advanceSlots(postgres.connection, to);
    await postgres.observe();
  },
  'release-rows': async ({ machine, postgres }, { slots }) => {
    await releaseRows(machine, slots);
    await postgres.observe();
  },
  'set-sync': setSync,
  'set-awaited': async ({ environment, postgres, state }, { slots }) => {
    // Report removed slots before applying the change, so that the operator stops relying on them
    // first.
    state.set({ awaited: state.values.awaited?.filter((name) => slots?.includes(name)) ?? null });
    await writeSubscribers(dataDirectory(environment.dataVolume), slots);
    await postgres.reload();
    state.set({ awaited: slots });
  },
  'drop-outdated-slots': async ({ log, postgres }, { slots }) => {
    await dropFormerSlots(postgres.connection, slots);
    log.info(
      'Dropped outdated logical replication slots that are superseded by slots on the primary',
      { slots },
    );
    await postgres.observe();
  },
  restart: async ({ postgres, state }, { requestId }) => {
    await postgres.stop(STOP_LIMITS);
    // Retry rejected settings too, because the user may have provided the missing resources.
    state.set({ restartedFor: requestId, refused: null });
  },
  checkpoint,
  restore: async (performer, action, signal) => {
    const { environment, machine, state } = performer;
    const settings = settingsOf(state);
    await openArchive(performer);
    await restoreCopy(performer, action, signal, async (directory) => {
      await writeCheckedSettings({ environment }, directory, renderSettings(settings, machine));
      await writeHba(directory, await renderAccess(performer), async () => await Promise.resolve());
    });
  },
  'start-restored': async (performer, action, signal) => {
    await startRestored(performer, action, signal, async () => {
      await start(performer, signal, { isSecluded: true });
    });
  },
  'leave-restored': leaveRestored,
  'keep-restored': keepRestored,
};

/** Runs an action. Rejects with an AbortError if `signal` is aborted before it completes. */
export async function perform(
  performer: Performer,
  action: Action,
  signal: AbortSignal,
): Promise<void> {
  // The compiler cannot see that the entry and the action are of the same kind.
  await (PERFORM[action.kind] as Perform<Action['kind']>)(performer, action, signal);
}

/**
 * Waits until the setting is in effect, so that a subsequent promotion uses it (manual:
 * "pg_reload_conf").
 */
async function setSync(
  { environment, postgres, state }: Using<'environment' | 'postgres' | 'state'>,
  { sync }: Extract<Action, { kind: 'set-sync' }>,
): Promise<void> {
  await writeSync(dataDirectory(environment.dataVolume), sync);
  await postgres.reload();
  await postgres.untilSetting('synchronous_standby_names', renderSyncNames(sync));
  state.set({ syncApplied: renderSyncNames(sync) });
}

/** Time for the leading operator to receive a report and respond. */
const HEARD_MS = 1500;

/**
 * Gives the operator time to learn about failover slots created in the last few seconds. It then
 * withdraws the order to prepare for a stop until the next primary has copies of those slots.
 */
async function tellNewSlots({ postgres }: Using<'postgres'>, signal: AbortSignal): Promise<void> {
  const failoverSlots = (): readonly string[] =>
    (postgres.rare?.logicalSlots ?? []).filter(({ failover }) => failover).map(({ name }) => name);
  const known = failoverSlots();
  await postgres.observe();
  const isNew = failoverSlots().some((name) => !known.includes(name));
  if (isNew) await sleep(HEARD_MS, undefined, { signal });
}

/** Uses a separate connection, so that observation continues during a long CHECKPOINT. */
async function checkpoint(
  performer: Using<'environment' | 'log' | 'machine' | 'postgres' | 'state'>,
  { changeId, isAboutToStop }: Extract<Action, { kind: 'checkpoint' }>,
  signal: AbortSignal,
): Promise<void> {
  const { environment, log, machine, state } = performer;
  if (isAboutToStop === true) await tellNewSlots(performer, signal);
  const { socketDirectory, port } = machine;
  const connection = new LocalConnection({ socketDirectory, port });
  const breakOff = (): void => connection.close();
  signal.addEventListener('abort', breakOff, { once: true });
  try {
    await connection.query(CHECKPOINT, { timeoutMs: CHECKPOINT_MAX_MS });
    if (isAboutToStop === true) {
      await connection.query(FILL_SEGMENT, { timeoutMs: FILL_MAX_MS }).catch((error: unknown) => {
        // Not fatal: the shutdown only takes slightly longer.
        log.info('Could not pad the current WAL segment before shutdown', {
          error: messageOf(error),
        });
      });
    }
    state.set({ checkpointedFor: changeId });
  } catch (error) {
    signal.throwIfAborted();
    throw explainFailure(error, {
      attempted: `could not run CHECKPOINT on ${environment.server}`,
      otherwise: 'CheckpointFailed',
    });
  } finally {
    signal.removeEventListener('abort', breakOff);
    connection.close();
  }
}
