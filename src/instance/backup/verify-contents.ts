/** Compares a physical backup with its manifest, and parses its WAL (manual: "pg_verifybackup"). */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { locateOwnProgram } from '../../adapters/child-process/own-program';
import { runProgram } from '../../adapters/postgres/programs';
import { TABLESPACE_MAP_FILE } from '../../adapters/postgres/tablespaces';
import { type BackupWalRange } from '../../core/model/types/backup';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { along } from '../../core/postgres/position';
import { trimTrailingPageHeader } from '../../core/postgres/wal-page';
import { createTarExtractor } from './extract-tar';
import { summarizeProgramErrors } from './failures';
import { readManifestWalRanges } from './manifest-file';
import type { TarInspection } from './verify-tar-program';
import { TABLESPACE_LOCATIONS } from '../../adapters/stored/tablespace-locations';

interface Options {
  readonly binDirectory: string;
  readonly signal: AbortSignal;
}

/**
 * pg_verifybackup must ignore these files, because unpacking replaces the tablespace map with
 * pgswarm's own list of tablespace locations.
 */
const IGNORE_ARGUMENTS = [TABLESPACE_MAP_FILE, TABLESPACE_LOCATIONS.name].map(
  (name) => `--ignore=${name}`,
);

/** Other errors of tar, such as a full disk, say nothing about the backup. */
const TAR_DAMAGE =
  /Unexpected EOF in archive|does not look like a tar archive|Skipping to next header/;

/** Checks a data directory. Returns the errors from pg_verifybackup or pg_waldump, or null. */
export const compareWithManifest = (
  directory: string,
  { binDirectory, signal }: Options,
): Promise<string | null> =>
  describeProgramErrors(signal, async () => {
    const files = ['--quiet', '--no-parse-wal', ...IGNORE_ARGUMENTS, directory];
    await runProgram('pg_verifybackup', files, { binDirectory, signal });
    for (const range of await readManifestWalRanges(directory)) {
      await readWal(directory, range, { binDirectory, signal });
    }
  });

/**
 * Checks the tar backup in `data`, which pg_basebackup may still be writing. Only the WAL is extracted,
 * into the empty directory `work`.
 */
export async function inspectTarBackup(
  data: string,
  work: string,
  { binDirectory, signal }: Options,
): Promise<TarInspection> {
  const { path, execArgv } = locateOwnProgram(__dirname, 'verify-tar-program');
  const output = await runProgram(process.execPath, [...execArgv, path, data, work], {
    binDirectory: '',
    signal,
  });
  const inspection = JSON.parse(output) as TarInspection;
  if (inspection.problem !== null) return inspection;
  const wal = (await readdir(data)).find((name) => name.startsWith('pg_wal.tar'));
  if (wal === undefined) return { problem: 'pg_wal.tar is missing', archives: [] };
  try {
    await createTarExtractor({ signal })(join(data, wal), work);
  } catch (error) {
    const [damage] = TAR_DAMAGE.exec(errorMessage(error)) ?? [];
    if (damage === undefined || signal.aborted) throw error;
    return { ...inspection, problem: `could not extract ${wal}: ${damage}` };
  }
  const problem = await describeProgramErrors(signal, async () => {
    for (const range of await readManifestWalRanges(data)) {
      await readWal(work, range, { binDirectory, signal });
    }
  });
  return { ...inspection, problem };
}

/** Returns pg_waldump's errors for the WAL in a data directory, or null. */
export const findWalDamage = (
  directory: string,
  range: BackupWalRange,
  options: Options,
): Promise<string | null> =>
  describeProgramErrors(options.signal, () => readWal(directory, range, options));

async function describeProgramErrors(
  signal: AbortSignal,
  check: () => Promise<void>,
): Promise<string | null> {
  try {
    await check();
    return null;
  } catch (error) {
    const isProgramError = error instanceof OperatingError && /^pg_\w+: /.test(error.message);
    if (!isProgramError || signal.aborted) throw error;
    return summarizeProgramErrors(error.message);
  }
}

/** Parses WAL as pg_verifybackup does, but adjusts an end LSN that pg_waldump would reject. */
async function readWal(directory: string, wal: BackupWalRange, options: Options): Promise<void> {
  const { timeline, startLsn, stopLsn } = wal;
  const end = trimTrailingPageHeader(stopLsn);
  if (along(wal).compare(startLsn, end) >= 0) return;
  const range = [`--timeline=${timeline}`, `--start=${startLsn}`, `--end=${end}`];
  const path = `--path=${join(directory, 'pg_wal')}`;
  try {
    await runProgram('pg_waldump', ['--quiet', path, ...range], options);
  } catch (error) {
    options.signal.throwIfAborted();
    const where = `could not read WAL from ${startLsn} to ${end} on timeline ${timeline}`;
    throw new OperatingError(
      'transient',
      'ProgramFailed',
      `${errorMessage(error)}\n${where}`,
      error,
    );
  }
}
