/** Reads what the store has of the systems that major upgrades and undos have replaced. */
import { parseSystemChanges } from '../../core/major-upgrade/history';
import { type EarlierBackup } from '../../core/major-upgrade/protocol';
import { BACKUP_METADATA_PREFIX, SYSTEM_CHANGE_PREFIX } from '../../core/remote/items';
import { type EarlierCopies } from '../../core/remote/report';
import { summarizeEarlierBackup } from '../major-upgrade/earlier-archives';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';

/** Limits the size of a report. */
const MAX_BACKUPS = 200;

/** Returns null if the location has no such history. The WAL of those systems is not listed. */
export async function readEarlierCopies(
  location: OffSiteLocation,
  work: WorkerRunContext,
): Promise<EarlierCopies | null> {
  const changes = parseSystemChanges(location.index.listIds(SYSTEM_CHANGE_PREFIX));
  if (changes.length === 0) return null;
  const backups: EarlierBackup[] = [];
  const systemsWithDumps: string[] = [];
  for (const other of await location.findOtherSystems(work)) {
    const { systemIdentifier } = other;
    if (!changes.some(({ from }) => from === systemIdentifier)) continue;
    await other.list(work, undefined, BACKUP_METADATA_PREFIX);
    const { described, dumpItems, index } = other;
    backups.push(...described.map((each) => summarizeEarlierBackup(each, systemIdentifier)));
    // An unreadable backup may be a dump.
    const isAllRead = described.length === index.listIds(BACKUP_METADATA_PREFIX).length;
    if (dumpItems.length > 0 || !isAllRead) systemsWithDumps.push(systemIdentifier);
  }
  const newest = backups.toSorted((a, b) => a.id.localeCompare(b.id)).slice(-MAX_BACKUPS);
  return { changes, backups: newest, systemsWithDumps };
}
