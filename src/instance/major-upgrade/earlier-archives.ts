/** Stores the history of upgrades in the local archive, and reads the archives of earlier systems. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { createDirectoryDurably, writeFileDurably } from '../../adapters/postgres/durable-files';
import { type Backup } from '../../core/model/types/backup';
import {
  formatSystemChange,
  parseSystemChanges,
  SYSTEM_CHANGES_DIRECTORY,
} from '../../core/backups/earlier-systems/history';
import { type SystemChange } from '../../core/model/types/major-upgrade';
import { type EarlierBackup } from '../../core/model/protocol/major-upgrade';
import { BackupCatalogue } from '../backup/catalogue';

export async function storeSystemChanges(
  volume: string,
  systemIdentifier: string,
  changes: readonly SystemChange[],
): Promise<void> {
  const directory = join(volume, systemIdentifier, SYSTEM_CHANGES_DIRECTORY);
  await createDirectoryDurably(directory);
  for (const change of changes) {
    await writeFileDurably(join(directory, formatSystemChange(change)), '');
  }
}

export const readSystemChanges = async (
  volume: string,
  systemIdentifier: string,
): Promise<readonly SystemChange[]> =>
  parseSystemChanges(
    await readdir(join(volume, systemIdentifier, SYSTEM_CHANGES_DIRECTORY)).catch(
      fallbackIfNotFound([]),
    ),
  );

/** Lists the systems that the current one has replaced and that still have an archive. */
export async function listEarlierSystems(
  volume: string,
  current: string,
): Promise<readonly string[]> {
  const changes = await readSystemChanges(volume, current);
  return (await readdir(volume)).filter(
    (name) => name !== current && changes.some(({ from }) => from === name),
  );
}

export function summarizeEarlierBackup(
  { id, method, bytes, stoppedAt, postgresVersion, omittedUnlogged }: Backup,
  systemIdentifier: string,
): EarlierBackup {
  const backup = { id, method, bytes, stoppedAt, postgresVersion, systemIdentifier };
  return omittedUnlogged === undefined ? backup : { ...backup, omittedUnlogged };
}

/** Lists the backups of those systems, oldest first, except any that failed verification. */
export async function listEarlierBackups(
  volume: string,
  current: string,
): Promise<readonly EarlierBackup[]> {
  const found: EarlierBackup[] = [];
  for (const systemIdentifier of await listEarlierSystems(volume, current)) {
    const { backups } = await BackupCatalogue.view({ volume, systemIdentifier }).list();
    const intact = backups.filter(({ verification }) => verification?.problem == null);
    found.push(...intact.map((each) => summarizeEarlierBackup(each, systemIdentifier)));
  }
  return found.toSorted((a, b) => a.id.localeCompare(b.id));
}
