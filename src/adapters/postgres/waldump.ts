/** Runs pg_waldump and distinguishes the end of the WAL from a failure to read it. */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { OperatingError } from '../../core/base/errors';
import { spawnChild } from '../child-process/spawn';
import { buildProgramEnvironment, resolveProgramPath } from './programs';

/** pg_waldump exits with status 1 and one of these messages when there are no more records. */
const END_OF_WAL =
  /error in WAL record at|could not find (a valid record|any WAL file|file .*No such file)/;

export async function runPgWaldump(
  options: readonly string[],
  { binDirectory, signal }: { readonly binDirectory: string; readonly signal?: AbortSignal },
  onLine: (line: string) => void,
): Promise<void> {
  signal?.throwIfAborted();
  const child = spawnChild(resolveProgramPath(binDirectory, 'pg_waldump'), options, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: buildProgramEnvironment(),
    signal,
  });
  const read = async (): Promise<void> => {
    for await (const line of createInterface({ input: child.stdout })) onLine(line);
  };
  const [errors] = await Promise.all([text(child.stderr), read(), once(child, 'close')]);
  if (child.exitCode === 0 || (child.exitCode === 1 && END_OF_WAL.test(errors))) return;
  const cause =
    child.signalCode === null ? errors.trim() : `pg_waldump was terminated by ${child.signalCode}`;
  throw new OperatingError('transient', 'WalFileUnreadable', `could not read WAL: ${cause}`);
}
