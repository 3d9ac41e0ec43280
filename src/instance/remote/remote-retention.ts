/** Reads the backups and WAL files of an off-site listing. */
import { text } from 'node:stream/consumers';
import { Readable } from 'node:stream';
import { type Remote } from '../../adapters/remote/remote';
import { parseStoredFile, type StoredFile } from '../../core/archive/stored-files';
import { type CataloguedBackup } from '../../core/backup/backup';
import { parseBackup } from '../../core/backup/backup-json';
import { type Items, type ItemSeen } from '../../core/remote/parts';
import { type BrokenBackup } from '../backup/catalogue';

export interface RemoteContents {
  readonly remote: Remote;
  readonly systemIdentifier: string;
  readonly base: string;
  readonly items: Map<string, ItemSeen>;
  readonly signal: AbortSignal;
}

const ABOUT = 'about/';
const BACKUPS = 'backups/';

/** Ids of the backups of which all is there. */
export const idsIn = (items: Items): readonly string[] =>
  [...items]
    .filter(([item, { whole }]) => item.startsWith(BACKUPS) && whole !== null)
    .map(([item]) => item.slice(BACKUPS.length))
    .toSorted();

export async function describe(
  { remote, base, items, signal }: RemoteContents,
  id: string,
): Promise<CataloguedBackup | BrokenBackup> {
  const item = `${ABOUT}${id}`;
  const seen = items.get(item);
  if (seen?.whole == null) return { id, problem: 'its description is missing' };
  const backup = parseBackup(await text(Readable.from(remote.get(base, item, seen, signal))));
  return typeof backup === 'string' ? { id, problem: backup } : { ...backup, verification: null };
}

interface WalItem {
  readonly item: string;
  readonly stored: StoredFile;
}

/** In the order of their names. */
export function* walIn(items: Items): Generator<WalItem> {
  for (const [item, { whole }] of [...items].toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    if (!item.startsWith('wal/') || whole === null) continue;
    const stored = parseStoredFile(item.slice(item.lastIndexOf('/') + 1));
    if (stored !== null) yield { item, stored };
  }
}
