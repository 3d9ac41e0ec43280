/** Populates an empty data directory, using either initdb or pg_basebackup. */
import { dirname } from 'node:path';
import { OperatingError, errorMessage } from '../../core/base/errors';
import { renderClientToolConninfo, type ServerEnvironment } from '../../core/databases/settings';
import { type Upstream } from '../../core/postgres/replication-types';
import { createCopyProgressParser } from './backup-progress';
import { watchCopyForStall } from './copy-stall-watch';
import { runProgram } from './programs';
import { explainPostgresFailure } from './failures';
import { CLONE_APPLICATION_NAME } from './sql';
import { isPathInVolume, buildTablespaceMappings } from './tablespaces';
import { withWriteBehind } from './write-behind';

/**
 * The first PostgreSQL version with the builtin locale provider, which is preferred because its
 * sort order does not depend on the C library.
 */
const BUILTIN_LOCALE_SINCE = 17;
/** The upstream compresses, and pg_basebackup decompresses. */
const CLONE_COMPRESSION = 'server-zstd:level=1';

export interface NewDataDirectoryOptions {
  readonly directory: string;
  readonly machine: ServerEnvironment;
  readonly binDirectory: string;
  readonly signal: AbortSignal;
  readonly onProgress: (what: string) => void;
}

/** Runs initdb, which syncs the new data directory to disk. */
export async function initDataDirectory(options: NewDataDirectoryOptions): Promise<void> {
  const { directory, machine, binDirectory, signal } = options;
  options.onProgress('initialising a new database cluster');
  const locale =
    machine.majorVersion >= BUILTIN_LOCALE_SINCE
      ? ['--locale-provider=builtin', '--builtin-locale=C.UTF-8', '--locale=C.UTF-8']
      : ['--locale=C.UTF-8'];
  const fixed = ['--username=postgres', '--encoding=UTF8', '--data-checksums', '--no-instructions'];
  const authentication = ['--auth-local=peer', '--auth-host=scram-sha-256'];
  try {
    await runProgram('initdb', ['-D', directory, ...fixed, ...authentication, ...locale], {
      binDirectory,
      signal,
    });
  } catch (error) {
    throw explainPostgresFailure(error, 'initdb failed', 'InitialiseFailed');
  }
}

/**
 * Clones the upstream with pg_basebackup, which syncs the result to disk. `tablespaces` lists the
 * upstream's tablespace locations. Tablespaces located on the data volume are copied into the new
 * directory.
 */
export async function cloneDataDirectory(
  from: Upstream,
  tablespaces: readonly string[],
  options: NewDataDirectoryOptions,
): Promise<void> {
  const { directory, machine, binDirectory, signal, onProgress } = options;
  const connection = renderClientToolConninfo(from, machine, {
    applicationName: CLONE_APPLICATION_NAME,
  });
  let status = `cloning from ${from.server}`;
  onProgress(status);
  const slot = from.slot === null ? [] : [`--slot=${from.slot}`];
  const volume = dirname(directory);
  const mapping = buildTablespaceMappings(
    directory,
    tablespaces.filter((location) => isPathInVolume(volume, location)),
  );
  const parseProgress = createCopyProgressParser();
  const copying = ['--checkpoint=fast', '--wal-method=stream', ...slot, '--progress'];
  const stalled = new AbortController();
  const watch = watchCopyForStall({
    onStall: (minutes) => onProgress(`${status}, no progress for ${minutes} min`),
    onGiveUp: (error) => stalled.abort(error),
  });
  const onLine = (line: string): void => {
    watch.onLine(line);
    const progress = parseProgress(line);
    if (progress === null) return;
    status = `cloning from ${from.server}, ${progress}`;
    onProgress(status);
  };
  const copy = (compression: string): Promise<string> =>
    runProgram(
      'pg_basebackup',
      [
        '-D',
        directory,
        '-d',
        connection,
        '--no-password',
        `--compress=${compression}`,
        ...copying,
        ...mapping.options,
      ],
      { binDirectory, signal: AbortSignal.any([signal, stalled.signal]), onLine },
    );
  try {
    await withWriteBehind(volume, () =>
      copy(from.server === machine.server ? 'none' : CLONE_COMPRESSION).catch((error: unknown) => {
        // pg_basebackup has emptied the directory again.
        if (/does not support compression/.test(errorMessage(error))) return copy('none');
        throw error;
      }),
    );
    await mapping.moveIntoPlace();
  } catch (error) {
    throw explainPostgresFailure(
      error,
      `could not clone from ${from.server} (${from.host}:${from.port})`,
      'CloneFailed',
    );
  } finally {
    watch.stop();
  }
}

/** Returns the major version of the PostgreSQL binaries. Throws if they are missing. */
export async function detectPostgresMajorVersion(binDirectory: string): Promise<number> {
  try {
    const output = await runProgram('postgres', ['--version'], { binDirectory });
    const major = /\(PostgreSQL\) (\d+)/.exec(output)?.[1];
    if (major !== undefined) return Number(major);
    throw new OperatingError(
      'fatal',
      'ProgramsMissing',
      `could not parse the PostgreSQL version: ${output}`,
    );
  } catch (error) {
    throw explainPostgresFailure(error, 'could not run postgres --version', 'ProgramsMissing');
  }
}
