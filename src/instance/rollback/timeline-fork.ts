/**
 * After a rollback, the chosen primary starts a timeline above all existing ones. Archives, backups
 * and off-site copies follow the highest timeline, as they do after an in-place restore. PostgreSQL
 * picks the first ID for which it finds no history file, so it needs the files of all servers.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseWalFileName } from '../../core/archive/wal-files';
import { errorMessage } from '../../core/errors';
import { type Assignment } from '../../core/protocol';
import { type ActionDependencies } from '../action-context';
import { openArchive } from '../postgres/starting';
import { dataDirectory } from '../volume/volume';

export const isForkAssigned = (assignment: Assignment | null): boolean =>
  assignment?.task.kind === 'primary' && assignment.task.forkAbove !== undefined;

/** Offers a stopped server's archive to its peers, including history files that were not archived. */
export async function shareArchive(
  context: ActionDependencies<'archive' | 'backups' | 'environment' | 'postgres'>,
): Promise<void> {
  const { archive, environment } = context;
  await openArchive(context);
  const reader = await archive.stored();
  const directory = join(dataDirectory(environment.dataVolume), 'pg_wal');
  for (const name of await readdir(directory)) {
    const file = parseWalFileName(name);
    if (file?.kind !== 'history' || reader?.locate(file) !== null) continue;
    await archive.put(file, join(directory, name));
  }
  await archive.prepare();
}

/** Copies the peers' history files. The user has accepted that some peers may be unreachable. */
export async function collectTimelineHistories(
  { archive, log }: ActionDependencies<'archive' | 'log'>,
  signal: AbortSignal,
): Promise<void> {
  await archive.repair(signal).catch((error: unknown) => {
    log.warn('Could not fetch the timeline history files of every server', {
      error: errorMessage(error),
    });
  });
}
