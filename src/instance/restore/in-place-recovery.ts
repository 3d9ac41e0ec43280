/** Recovers the copy of an in-place restore with the cluster's own server. */
import { join } from 'node:path';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import { RESTORE_JOURNAL } from '../../adapters/stored/restore-journal';
import { RESTORE_REFUSALS } from '../../core/backups/restore/bootstrap';
import { type RestoreJournal } from '../../core/backups/restore/in-place';
import { renderRestoreConfig } from '../../core/backups/restore/in-place-settings';
import { EMPTY_RECOVERY_LOG } from '../../core/backups/restore/recovery-log';
import { OperatingError } from '../../core/base/errors';
import { RESTORE_CONFIG_FILE } from '../../core/databases/settings';
import { type RestoreProgress } from '../../core/model/types/restore';
import { newestTimelineHistory } from '../../core/postgres/timelines';
import { type ActionContext } from '../action-context';
import { getAssignedSettings } from '../postgres/configuration';
import { reserveTimelines } from '../postgres/reserved-timelines';
import { ensureArchiveOpen, startPostgres } from '../postgres/starting';
import { dataDirectory } from '../volume/volume';
import { RECOVERY_QUERY, type RecoveringServer, runRecovery } from './recovery-driver';
import { IMPORT_SUBSCRIPTIONS_SQL, INVALID_DATABASES_SQL } from './recovery-sql';
import { recordReplay } from './restore-copy';

/**
 * Starts the restored copy, which needs no lease because it is isolated from clients, and records
 * the outcome of its recovery. Throws after a failure that another attempt may overcome.
 */
export async function recoverInPlace(context: ActionContext, signal: AbortSignal): Promise<void> {
  const { archive, environment, machine, restoreMonitor, state } = context;
  const { dataVolume } = environment;
  await ensureArchiveOpen(context);
  const stored = await RESTORE_JOURNAL.read(dataVolume);
  if (stored === null) throw new Error('could not start the restored copy: its journal is missing');
  await archive.prepare();
  // A restore that an earlier version began has no recorded plan.
  const replay = stored.replay ?? recordReplay(await restoreMonitor.replan(stored, signal));
  const journal = { ...stored, replay };
  if (stored.replay === null) await RESTORE_JOURNAL.write(dataVolume, journal);
  const wal = { ...replay.wal, histories: (await archive.contents())?.histories ?? {} };
  const { task } = state.values.assignment ?? {};
  const reserved = task?.kind === 'restored' ? (task.reservedTimeline ?? 0) : 0;
  await reserveTimelines(
    dataDirectory(dataVolume),
    newestTimelineHistory(wal.histories).timeline,
    reserved,
  );
  const source = await archive.recoverySource(
    {
      wal,
      command: machine.wal.command,
      socket: join(machine.socketDirectory, 'restore.wal'),
      // The volume's own spool directory is emptied whenever PostgreSQL starts.
      spoolDirectory: join(dataDirectory(dataVolume), 'pgsql_tmp_wal'),
      prepare: (_, name) => {
        restoreMonitor.recordRequest(name, wal.segmentBytes);
        return Promise.resolve();
      },
    },
    () => restoreMonitor.fetchLostWal(journal, signal),
  );
  const { end, restoredTo, problem } = await runRecovery(
    { ...journal, wal, expected: replay.expected, damaged: () => archive.damaged() },
    createServer(context, source.restoreCommand, signal),
  ).finally(() => source.close());
  if (end === 'exited' && problem !== null && !RESTORE_REFUSALS.includes(problem.reason)) {
    const reason = problem.reason === 'RecoveryFailed' ? 'RecoveryEnded' : problem.reason;
    throw new OperatingError('transient', reason, problem.message);
  }
  const outcome =
    problem === null
      ? ({ state: 'reached', ...(await inspectRestoredData(context, journal)) } as const)
      : ({ state: 'ended', remark: problem.message } as const);
  const { lsn, at: lastCommitAt } = restoredTo;
  state.set({ recovered: { id: journal.id, lsn, lastCommitAt, ...outcome } });
}

function createServer(
  context: ActionContext,
  restoreCommand: string,
  signal: AbortSignal,
): RecoveringServer {
  const { environment, machine, postgres, state } = context;
  const directory = dataDirectory(environment.dataVolume);
  const run: RecoveringServer['run'] = async (target, limits) => {
    // An earlier attempt may have been interrupted after the start.
    if (postgres.report.state === 'primary') return { end: 'promoted', log: EMPTY_RECOVERY_LOG };
    const { parameters } = getAssignedSettings(state);
    const settings = renderRestoreConfig({ target, restoreCommand, machine, parameters, limits });
    await writeFileDurably(join(directory, RESTORE_CONFIG_FILE), settings);
    const before = postgres.run;
    const end = await startPostgres(context, signal, { isClientAccessDisabled: true }).then(
      () => 'promoted' as const,
      (error: unknown) => {
        const hasExited = postgres.run !== before && postgres.run?.phase === 'over';
        if (signal.aborted || !hasExited) throw error;
        return 'exited' as const;
      },
    );
    return { end, log: postgres.run?.recoveryLog ?? EMPTY_RECOVERY_LOG };
  };
  return {
    directory,
    binDirectory: environment.binDirectory,
    connection: postgres.connection,
    run,
  };
}

/** Finds what the user should know before accepting the restore. */
async function inspectRestoredData(
  { postgres: { connection } }: ActionContext,
  { caveat }: RestoreJournal,
): Promise<Pick<RestoreProgress, 'remark' | 'hasImportSubscription'>> {
  const invalid = await connection.query<{ database: string }>(
    INVALID_DATABASES_SQL,
    RECOVERY_QUERY,
  );
  const names = invalid.map(({ database }) => database).join(', ');
  const words = `an interrupted DROP DATABASE left these databases invalid and inaccessible: ${names}`;
  const remark = [caveat ?? [], names === '' ? [] : words].flat().join('; ');
  const subscriptions = await connection.query(IMPORT_SUBSCRIPTIONS_SQL, RECOVERY_QUERY);
  return {
    ...(remark === '' ? {} : { remark }),
    ...(subscriptions.length === 0 ? {} : { hasImportSubscription: true }),
  };
}
