/** Reads what the store has of the systems that major upgrades and undos have replaced. */
import { parseSystemChanges } from '../../core/backups/earlier-systems/history';
import { type EarlierBackup } from '../../core/model/protocol/major-upgrade';
import { BACKUP_METADATA_PREFIX, SYSTEM_CHANGE_PREFIX } from '../../core/backups/off-site/items';
import { type EarlierCopies } from '../../core/model/protocol/off-site-report';
import { summarizeEarlierBackup } from '../major-upgrade/earlier-archives';
import { type WorkerRunContext } from '../workers/worker';
import { type OffSiteLocation } from './location';

/** Limits the size of a report. */
const MAX_BACKUPS = 500;

/**
 * Returns null if the location has no such history. The WAL of those systems is not listed. `known`
 * keeps their locations, and with them the metadata that has been downloaded.
 */
export async function readEarlierCopies(
  location: OffSiteLocation,
  known: Map<string, OffSiteLocation>,
  work: WorkerRunContext,
): Promise<EarlierCopies | null> {
  const changes = parseSystemChanges(location.index.listIds(SYSTEM_CHANGE_PREFIX));
  if (changes.length === 0) return null;
  const backups: EarlierBackup[] = [];
  const systemsWithDumps: string[] = [];
  for (const found of await location.findOtherSystems(work)) {
    const { systemIdentifier } = found;
    if (!changes.some(({ from }) => from === systemIdentifier)) continue;
    const other = known.get(systemIdentifier) ?? found;
    known.set(systemIdentifier, other);
    await other.list(work, undefined, BACKUP_METADATA_PREFIX);
    backups.push(...other.described.map((each) => summarizeEarlierBackup(each, systemIdentifier)));
    if (other.mayHaveDumps) systemsWithDumps.push(systemIdentifier);
  }
  // Only a listed dump can be loaded, so other backups are omitted first.
  const rank = ({ id, method }: EarlierBackup): string => `${Number(method === 'dump')}${id}`;
  const newest = backups.toSorted((a, b) => rank(a).localeCompare(rank(b))).slice(-MAX_BACKUPS);
  return { changes, backups: newest, systemsWithDumps };
}
