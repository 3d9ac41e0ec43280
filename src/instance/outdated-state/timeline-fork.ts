/**
 * Ensures that the primary chosen after a rollback starts a timeline with a higher ID than any
 * existing timeline. Archives, backups and off-site copies follow the highest timeline, as they do
 * after an in-place restore. PostgreSQL picks the first ID that has no history file, so the primary
 * needs the history files from all servers.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseWalFileName } from '../../core/backups/archive/wal-files';
import { errorMessage } from '../../core/base/errors';
import { type Assignment } from '../../core/model/protocol';
import { type ActionDependencies } from '../action-context';
import { openArchive } from '../postgres/starting';
import { dataDirectory } from '../volume/volume';

export const isTimelineForkRequested = (assignment: Assignment | null): boolean =>
  assignment?.task.kind === 'primary' && assignment.task.forkAbove !== undefined;

/**
 * Makes a stopped server's archive available to its peers, and adds any timeline history files that
 * have not been archived yet.
 */
export async function openArchiveForPeers(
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

/**
 * Fetches timeline history files from the peers. A failure is only logged, because the user has
 * already accepted that some peers may be unreachable.
 */
export async function fetchPeerTimelineHistories(
  { archive, log }: ActionDependencies<'archive' | 'log'>,
  signal: AbortSignal,
): Promise<void> {
  await archive.repair(signal).catch((error: unknown) => {
    log.warn('Could not fetch timeline history files from one or more servers', {
      error: errorMessage(error),
    });
  });
}
