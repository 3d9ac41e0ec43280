/** Runs pg_upgrade. */
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { basename, join } from 'node:path';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  buildInitdbOptions,
  buildUpgradeSessionOptions,
  OLD_SERVER_OPTIONS,
  renderUpgradeSettings,
} from '../../core/migration/major-upgrade/settings';
import { type UpgradeTarget } from '../../core/model/types/major-upgrade';
import { MAIN_CONFIG_FILE } from '../../core/databases/settings';
import { fallbackIfNotFound } from '../files/missing';
import { writeFileDurably } from './durable-files';
import { killLeftoverProcesses } from './processes';
import { resolveProgramPath, runProgram } from './programs';

export interface UpgradeCluster {
  readonly directory: string;
  readonly binDirectory: string;
}

export interface PgUpgradeOptions extends UpgradeTarget {
  readonly old: UpgradeCluster & { readonly version: number };
  readonly next: UpgradeCluster;
  /** A private directory with a short path, for sockets and generated scripts. */
  readonly workDirectory: string;
  readonly signal: AbortSignal;
}

const OUTPUT_DIRECTORY = 'pg_upgrade_output.d';
const MAX_JOBS = 8;
const MAX_DETAIL_LINES = 6;
/** Matches the lines that announce a step, or that refer to a log file, which is deleted. */
const PROGRESS_LINE =
  /( ok|^(Performing|Consult the last|the probable cause) .*|^-+|^Failure, exiting)$/;
/** Matches server notices, which would hide the cause that pg_upgrade prints on standard output. */
const NOTICE_LINE = /^(WARNING|DETAIL|HINT): /;
/** Matches errors, and the line with which pg_restore names the object that caused one. */
const ERROR_LINE = /\b(error|ERROR|FATAL): |from TOC entry/;

/** Creates the new data directory, with the same checksum and WAL segment settings as the old one. */
export async function initUpgradeTarget(
  { old, next, to, signal }: PgUpgradeOptions,
  parameters: Readonly<Record<string, string>>,
): Promise<void> {
  const control = await runProgram('pg_controldata', ['-D', old.directory], old);
  await runProgram('initdb', ['-D', next.directory, ...buildInitdbOptions(control, to)], {
    binDirectory: next.binDirectory,
    signal,
  });
  await writeFileDurably(join(next.directory, MAIN_CONFIG_FILE), renderUpgradeSettings(parameters));
}

/** Runs `pg_upgrade --check` against the old server, which is running on `port`. */
export const checkUpgrade = async (options: PgUpgradeOptions, port: number): Promise<void> =>
  await run(options, ['--check', `--old-port=${port}`], [options.next]);

/** Upgrades the stopped old server. The new data directory is synced to disk. */
export async function runPgUpgrade(options: PgUpgradeOptions): Promise<void> {
  const { old, next, signal } = options;
  await run(options, [`--old-options=${OLD_SERVER_OPTIONS}`, '--no-sync'], [old, next]);
  // pg_upgrade would sync each file in turn. The tablespaces are on the same file system.
  await runProgram('sync', ['--file-system', next.directory], { binDirectory: '', signal });
}

/** `started` lists the servers that pg_upgrade starts, which outlive it if it is killed. */
async function run(
  { old, next, method, workDirectory, signal }: PgUpgradeOptions,
  more: readonly string[],
  started: readonly UpgradeCluster[],
): Promise<void> {
  await rm(workDirectory, { recursive: true, force: true });
  await mkdir(workDirectory, { mode: 0o700 });
  const command = [
    ...[`--chdir=${workDirectory}`, resolveProgramPath(next.binDirectory, 'pg_upgrade')],
    ...[`--old-bindir=${old.binDirectory}`, `--old-datadir=${old.directory}`],
    ...[`--new-bindir=${next.binDirectory}`, `--new-datadir=${next.directory}`],
    ...['--username=postgres', `--jobs=${Math.min(availableParallelism(), MAX_JOBS)}`],
    ...[`--${method}`, ...more],
  ];
  const variables = { PGOPTIONS: buildUpgradeSessionOptions(old.version) };
  try {
    await runProgram('env', command, { binDirectory: '', signal, variables, omitted: NOTICE_LINE });
  } catch (error) {
    for (const { directory } of started) await killLeftoverProcesses(directory);
    signal.throwIfAborted();
    const summary = errorMessage(error)
      .split('\n')
      .filter((line) => !PROGRESS_LINE.test(line.trimEnd()));
    const text = [...(await readFailureDetails(next.directory)), ...summary].join(' ');
    const message = `pg_upgrade failed: ${text.replaceAll(/\s+/g, ' ').trim()}`;
    throw new OperatingError('refused', 'UpgradeFailed', message, error);
  } finally {
    await rm(workDirectory, { recursive: true, force: true });
  }
}

/** Reads the lists of offending objects and the logged errors, which are deleted with the directory. */
async function readFailureDetails(directory: string): Promise<readonly string[]> {
  const output = join(directory, OUTPUT_DIRECTORY);
  const names = await readdir(output, { recursive: true }).catch(fallbackIfNotFound([]));
  const details: string[] = [];
  for (const name of names.filter((each) => /\.(txt|log)$/.test(each))) {
    const lines = (await readFile(join(output, name), 'utf8')).split('\n');
    const relevant = name.endsWith('.txt')
      ? lines.filter((line) => line.trim() !== '')
      : lines.filter((line) => ERROR_LINE.test(line));
    if (relevant.length === 0) continue;
    details.push(`${basename(name)}: ${relevant.slice(0, MAX_DETAIL_LINES).join(' ')}.`);
  }
  return details;
}
