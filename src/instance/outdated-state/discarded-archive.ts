/**
 * Moves a server's archive aside when its data is discarded after a rollback. The archived WAL
 * files may have the same names as files in the surviving history but different contents, and the
 * server's backups may depend on the discarded WAL. No files are deleted. The server then rebuilds
 * its archive from its peers.
 */
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { type ActionDependencies } from '../action-context';

/**
 * Moves the archive to a `discarded-*` directory. Does nothing if it was already moved for this
 * reclone request.
 */
export async function moveArchiveAside(
  volume: string,
  systemIdentifier: string,
  requestId: string,
): Promise<void> {
  const target = join(volume, `discarded-${requestId.replaceAll(/\D/g, '')}`);
  await mkdir(target, { recursive: true, mode: 0o700 });
  if ((await readdir(target)).includes(systemIdentifier)) return;
  await rename(join(volume, systemIdentifier), join(target, systemIdentifier)).catch(
    fallbackIfNotFound(undefined),
  );
  await syncDirectory(target);
  await syncDirectory(volume);
}

export async function quarantineDiscardedArchive(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { archive, backups, environment, postgres, state } = context;
  const { task, isDataDiscarded } = state.values.assignment ?? {};
  if (isDataDiscarded !== true || task?.kind !== 'standby' || task.recloneFor === undefined) return;
  if (!postgres.isUnreadable) await postgres.stop();
  const { systemIdentifier } = task.upstream;
  await moveArchiveAside(environment.archiveVolume, systemIdentifier, task.recloneFor);
  if (archive.database !== null) archive.use(archive.database);
  backups.reopen();
}
