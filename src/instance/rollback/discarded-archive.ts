/**
 * Sets aside the archive of a server whose data was discarded after a rollback. Its WAL files can
 * have the same names as different files of the kept history, and its backups can depend on them.
 * The server then refills its archive from its peers. Nothing is deleted.
 */
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfFileMissing } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { type ActionDependencies } from '../action-context';

/** Moves the archive once per request, even if the reclone is retried. */
export async function moveArchiveAside(
  volume: string,
  systemIdentifier: string,
  requestId: string,
): Promise<void> {
  const target = join(volume, `discarded-${requestId.replaceAll(/\D/g, '')}`);
  await mkdir(target, { recursive: true, mode: 0o700 });
  if ((await readdir(target)).includes(systemIdentifier)) return;
  await rename(join(volume, systemIdentifier), join(target, systemIdentifier)).catch(
    fallbackIfFileMissing(undefined),
  );
  await syncDirectory(target);
  await syncDirectory(volume);
}

const STOP_LIMITS = { fastMs: 30_000, immediateMs: 5000 };

export async function setAsideDiscardedArchive(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'postgres' | 'state'>,
): Promise<void> {
  const { archive, backups, environment, postgres, state } = context;
  const { task, isDataDiscarded } = state.values.assignment ?? {};
  if (isDataDiscarded !== true || task?.kind !== 'standby' || task.recloneFor === undefined) return;
  if (!postgres.isUnreadable) await postgres.stop(STOP_LIMITS);
  const { systemIdentifier } = task.upstream;
  await moveArchiveAside(environment.archiveVolume, systemIdentifier, task.recloneFor);
  if (archive.database !== null) archive.use(archive.database);
  backups.reopen();
}
