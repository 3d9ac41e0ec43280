/** The actions of an in-place restore. Each can be repeated after an interruption at any point. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readControlData, readLimits } from '../../adapters/postgres/control-data';
import { writeDurably } from '../../adapters/postgres/durable-files';
import { nameOfSegment, parseWalFile, segmentAt } from '../../core/archive/wal-files';
import { messageOf, OperatingError } from '../../core/errors';
import { renderRestore } from '../../core/restore/in-place-settings';
import { type RestoreTarget } from '../../core/restore/target';
import { RESTORE_FILE, UPSTREAM_FILE } from '../../core/postgres/settings';
import { settingsOf } from '../postgres/configuration';
import { writeSync } from '../postgres/data-directory';
import { type Action } from '../next-action/action';
import { type Using } from '../performer';
import { fillFromBackup } from '../backup/unpack';
import { abandonFilling, beginFilling, dataDirectory, readMarks } from '../volume/volume';
import {
  acceptRestore,
  forgetTarget,
  goBack,
  prepareRecovery,
  readRestoreNote,
  replayToTheEnd,
  restoreInPlace,
  unarchivedWal,
} from './in-place';

const RECOVERY_POLL_MS = 100;
const MISSED = /recovery ended before configured recovery target was reached/;

/** Writes the settings of the present assignment into a directory that is not in use yet. */
export type Configure = (directory: string) => Promise<void>;

/** Replaces the data directory with a copy of a backup, configured for recovery to the target. */
export async function restoreCopy(
  performer: Using<
    'archive' | 'backups' | 'environment' | 'machine' | 'postgres' | 'restoring' | 'state'
  >,
  { order }: Extract<Action, { kind: 'restore' }>,
  signal: AbortSignal,
  configure: Configure,
): Promise<void> {
  const { environment, state, postgres, restoring, backups } = performer;
  const { dataVolume, binDirectory } = environment;
  const onProgress = (words: string): void => state.set({ busy: `restoring: ${words}` });
  try {
    if (state.values.marks.restored === null) {
      onProgress('archiving the remaining WAL');
      await archiveTheRest(performer);
    }
    onProgress('verifying the backup');
    const plan = await restoring.plan(order, signal);
    const backup = plan.backups[0] ?? '';
    // Promote the copy for inspection. A paused recovery would hold the locks of transactions in
    // progress at the target, notably on a table that is about to be dropped.
    const target = { ...plan.target, action: 'promote' } as const;
    const catalogue = await backups.catalogue();
    const { chain, release } = await catalogue.leaseChain(backup);
    try {
      const directory = await beginFilling(dataVolume);
      await catalogue.within('restore', backup, async (scratch) => {
        await fillFromBackup(chain, directory, { binDirectory, scratch, signal, onProgress });
      });
      await configure(directory);
      await writeSync(directory, null);
      // Clear any upstream that the backup was configured with.
      await writeDurably(join(directory, UPSTREAM_FILE), '');
      const settings = await settingsOfCopy(performer, directory, target);
      await prepareRecovery(directory, settings);
      signal.throwIfAborted();
    } catch (error) {
      restoring.recheck();
      await abandonFilling(dataVolume);
      throw error;
    } finally {
      release();
    }
    const { id, at: startedAt } = order;
    const { walEndsAtLsn, caveat, isBehindAll } = plan;
    const course = { target, walEndsAtLsn, caveat, isBehindAll };
    await restoreInPlace(dataVolume, { id, backup, startedAt, ...course });
    state.set({ marks: await readMarks(dataVolume), upstream: null, rejoin: null });
    await postgres.inspect();
  } finally {
    state.set({ busy: null });
  }
}

async function settingsOfCopy(
  { environment, machine, state }: Using<'environment' | 'machine' | 'state'>,
  directory: string,
  target: RestoreTarget,
): Promise<string> {
  const limits = await readLimits(directory, environment.binDirectory);
  return renderRestore({ target, machine, parameters: settingsOf(state).parameters, limits });
}

/** Reinstates the original data directory. */
export async function leaveRestored(
  performer: Using<'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { environment, state, postgres } = performer;
  await goBack(environment.dataVolume);
  state.set({ marks: await readMarks(environment.dataVolume), upstream: null, rejoin: null });
  await postgres.inspect();
}

/**
 * Starts the copy isolated from clients, so it needs no lease. Returns once it is promoted, and
 * throws if the server exits.
 */
export async function startRestored(
  performer: Using<'environment' | 'machine' | 'postgres' | 'state'>,
  { id }: Pick<Extract<Action, { kind: 'start-restored' }>, 'id'>,
  signal: AbortSignal,
  start: () => Promise<void>,
): Promise<void> {
  const { environment, postgres, state } = performer;
  const note = await readRestoreNote(environment.dataVolume);
  if (note !== null) {
    // Replay may have reached higher parameter limits than the backup had. Raise them so that it
    // can resume.
    const directory = dataDirectory(environment.dataVolume);
    await writeDurably(
      join(directory, RESTORE_FILE),
      await settingsOfCopy(performer, directory, note.target),
    );
  }
  try {
    await start();
    for (;;) {
      signal.throwIfAborted();
      await postgres.observe();
      if (postgres.report.state === 'primary') return;
      if (postgres.report.state === 'stopped') break;
      await sleep(RECOVERY_POLL_MS);
    }
  } catch (error) {
    if (!MISSED.test(messageOf(error))) throw error;
  }
  if (MISSED.test(postgres.lastWords)) {
    if (note?.isBehindAll === true) {
      await replayToTheEnd(environment.dataVolume, note);
      await startRestored(performer, { id }, signal, start);
      return;
    }
    state.set({ missed: id });
  }
  const message = `PostgreSQL exited while recovering the restored data: ${postgres.lastWords}`;
  throw new OperatingError('transient', 'RecoveryEnded', message);
}

/**
 * Archives the copy's new timeline and removes the restore settings, so that it next starts as a
 * normal server.
 */
export async function openRestored({
  archive,
  environment,
}: Using<'archive' | 'environment'>): Promise<void> {
  const directory = dataDirectory(environment.dataVolume);
  const { checkpointLsn, timeline } = await readControlData(directory, environment.binDirectory);
  const segmentBytes = archive.database?.segmentBytes ?? 0;
  // The files after the open segment are recycled segments.
  const inUse = nameOfSegment(
    { timeline, number: segmentAt(checkpointLsn, segmentBytes) },
    segmentBytes,
  );
  for (const name of (await readdir(join(directory, 'pg_wal'))).toSorted()) {
    const file = parseWalFile(name);
    const isNew = file?.kind === 'segment' && file.timeline === timeline && name < inUse;
    if (file?.kind === 'history' || isNew) await archive.put(file, join(directory, 'pg_wal', name));
  }
  await forgetTarget(directory);
}

/** Accepts the restored copy and deletes the original data. */
export async function keepRestored({
  archive,
  environment,
  state,
}: Using<'archive' | 'environment' | 'state'>): Promise<void> {
  archive.replayTo(null);
  await acceptRestore(environment.dataVolume);
  state.set({ marks: await readMarks(environment.dataVolume) });
}

/**
 * Archives the remaining WAL, so that a later restore can reach the end of the data being set
 * aside.
 */
async function archiveTheRest({
  environment,
  archive,
}: Using<'archive' | 'environment'>): Promise<void> {
  for (const { name, path } of await unarchivedWal(dataDirectory(environment.dataVolume))) {
    const file = parseWalFile(name);
    if (file === null) continue;
    await archive.put(file, path).catch((error: unknown) => {
      const message =
        `could not archive ${name} before replacing the data directory of ${environment.server}: ${messageOf(error)}. ` +
        'Repair the archive volume, or roll back the restore';
      throw new OperatingError('transient', 'ArchiveFailed', message);
    });
  }
}
