/** Runs pg_rewind to return a data directory to the point where it diverged from its upstream. */
import { errorMessage, OperatingError } from '../../core/base/errors';
import { renderClientToolConninfo, type ServerEnvironment } from '../../core/databases/settings';
import { type Upstream } from '../../core/postgres/replication-types';
import { createCopyProgressParser } from './backup-progress';
import { explainPostgresFailure } from './failures';
import { killLeftoverProcesses } from './processes';
import { runProgram } from './programs';
import { UPSTREAM_APPLICATION_NAME } from './upstream-sql';

export interface RewindOptions {
  readonly directory: string;
  /**
   * The upstream database to connect to. The replication role must be allowed to call the file
   * access functions in this database.
   */
  readonly database: string;
  readonly machine: ServerEnvironment;
  readonly binDirectory: string;
  readonly onProgress: (what: string) => void;
}

export class RewindError extends OperatingError {
  /**
   * Whether pg_rewind failed after it began modifying the data directory, which leaves the
   * directory unusable.
   */
  readonly hasModifiedData: boolean;

  constructor(explained: OperatingError, hasModifiedData: boolean) {
    super(explained.kind, explained.code, explained.message, explained.cause);
    this.hasModifiedData = hasModifiedData;
  }
}

/** Matches the message that pg_rewind prints just before it starts modifying files. */
const POINT_OF_NO_RETURN = /need to copy (\d+) MB/;
const ERROR_LINE = /^pg_rewind: (?:error|detail|hint): (.*)/;
const NOTHING_TO_DO = /no rewind required/;

/**
 * Options for crash recovery in single-user mode. They disable the session preload libraries, which
 * may not be installed.
 */
const SINGLE_USER_OPTIONS = ['-c', 'session_preload_libraries=', '-c', 'local_preload_libraries='];
/**
 * Prevents the checkpoint at the end of recovery from removing WAL. pg_rewind reads the WAL back to
 * the last checkpoint before the fork.
 */
const KEEP_WAL_OPTIONS = ['-c', 'wal_keep_size=1TB'];

/** WAL from before the fork may have been recycled, so let pg_rewind read it from the archive. */
const REWIND_OPTIONS = ['--progress', '--restore-target-wal'];

/**
 * Runs crash recovery in single-user mode. pg_rewind can do this itself, but it disables fsync
 * (`postgres --single -F`). Recovering with fsync enabled keeps the data directory crash-safe until
 * the rewind modifies it.
 *
 * The session uses `template0`, because that database always exists and is accessible in
 * single-user mode.
 */
export async function recoverInSingleUserMode(
  directory: string,
  binDirectory: string,
  purpose = 'running pg_rewind',
): Promise<void> {
  await killLeftoverProcesses(directory);
  const options = ['--single', ...SINGLE_USER_OPTIONS, ...KEEP_WAL_OPTIONS];
  try {
    await runProgram('postgres', [...options, '-D', directory, 'template0'], { binDirectory });
  } catch (error) {
    throw explainPostgresFailure(
      error,
      `could not complete crash recovery before ${purpose}`,
      'RecoveryFailed',
    );
  }
}

/**
 * Runs pg_rewind, which syncs the result to disk. There is no abort signal because an interrupted
 * rewind leaves the directory unusable (manual: "pg_rewind").
 */
export async function rewindDataDirectory(to: Upstream, options: RewindOptions): Promise<void> {
  const { directory, database, machine, binDirectory, onProgress } = options;
  const applicationName = UPSTREAM_APPLICATION_NAME;
  const connection = renderClientToolConninfo(to, machine, { applicationName, database });
  const outputLines: string[] = [];
  const parseProgress = createCopyProgressParser();
  const onLine = (line: string): void => {
    const progress = parseProgress(line);
    if (progress === null) outputLines.push(line);
    else onProgress(progress);
  };
  try {
    await runProgram(
      'pg_rewind',
      [`--target-pgdata=${directory}`, `--source-server=${connection}`, ...REWIND_OPTIONS],
      { binDirectory, onLine },
    );
  } catch (error) {
    const hasModifiedData = outputLines.some((line) => POINT_OF_NO_RETURN.test(line));
    throw new RewindError(explained(outputLines, error, to), hasModifiedData);
  }
  if (!outputLines.some((line) => NOTHING_TO_DO.test(line))) return;
  const message = `pg_rewind reported that no rewind is required, although this server's WAL has diverged from ${to.server}`;
  throw new RewindError(new OperatingError('refused', 'RewindFailed', message), false);
}

/** Builds an error from pg_rewind's output, keeping only the error, detail and hint lines. */
function explained(outputLines: readonly string[], error: unknown, to: Upstream): OperatingError {
  const attempted = `could not run pg_rewind against ${to.server} (${to.host}:${to.port})`;
  const errorLines = outputLines
    .map((line) => ERROR_LINE.exec(line)?.[1])
    .filter((detail) => detail != null);
  const detail = errorLines.length === 0 ? errorMessage(error) : errorLines.join('; ');
  const failure = new OperatingError('transient', 'ProgramFailed', detail, error);
  return explainPostgresFailure(failure, attempted, 'RewindFailed') as OperatingError;
}
