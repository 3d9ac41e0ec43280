import { writeFileDurably } from '../adapters/postgres/durable-files';
import { detectPostgresMajorVersion } from '../adapters/postgres/new-data-directory';
import { streamingPassfilePath, type ServerEnvironment } from '../core/databases/settings';
import { mkdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { type TlsFiles } from '../adapters/tls/certificates';
import { formatPgpassEntry, type ClusterKeys } from './cluster-keys';
import { type InstanceEnvironment } from './environment';

/** Collects host information and writes the password files to the memory-backed directory. */
export async function prepareServerEnvironment(
  environment: InstanceEnvironment,
  keys: ClusterKeys,
  tls: TlsFiles | null = null,
): Promise<ServerEnvironment> {
  const { runDirectory, memoryDirectory, dataVolume } = environment;
  await mkdir(memoryDirectory, { recursive: true, mode: 0o700 });
  const passfile = join(memoryDirectory, 'passfile');
  const passfiles = [passfile, streamingPassfilePath({ passfile })];
  for (const path of passfiles) await writeFileDurably(path, formatPgpassEntry(keys));
  keys.registerPasswordFiles(...passfiles);
  // The instance manager must start even if the volume is unusable, so that it can report the
  // problem.
  const volume = await statfs(dataVolume).catch(() => ({ blocks: 0, bsize: 0 }));
  return {
    server: environment.server,
    majorVersion: await detectPostgresMajorVersion(environment.binDirectory),
    port: environment.postgresPort,
    socketDirectory: runDirectory,
    passfile,
    volumeBytes: volume.blocks * volume.bsize,
    wal: { command: environment.walCommand, socket: join(runDirectory, 'wal.sock') },
    ...(tls === null ? {} : { tls }),
  };
}
