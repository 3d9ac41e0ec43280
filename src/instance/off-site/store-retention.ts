/** Applies the store's own retention policy to it, or else that of the local archive. */
import { type Log } from '../../adapters/log';
import { selectBaseBackups } from '../../core/backups/archive/backups';
import {
  parseWalSegmentName,
  parseWalFileName,
  segmentNumberAtLsn,
} from '../../core/backups/archive/wal-files';
import { mergeSegmentInventories } from '../../core/backups/archive/inventory';
import { summarizeBackup } from '../../core/backups/backup';
import { type CataloguedBackup } from '../../core/model/types/backup';
import { OperatingError, errorMessage } from '../../core/base/errors';
import {
  BACKUP_METADATA_PREFIX,
  BACKUPS_PREFIX,
  OPEN_SEGMENT_PREFIX,
  WITHOUT_WAL_MARKER_PREFIX,
} from '../../core/backups/off-site/items';
import {
  findRetainedDamage,
  NO_RETAINED_DAMAGE,
  type RetainedDamage,
} from '../../core/backups/off-site/retained-damage';
import { isUploadComplete, type FileUpload } from '../../core/backups/off-site/store-index';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { type WalArchiveReader } from '../archive/archive';
import {
  RetentionEnforcer,
  type RetentionContext,
  type RetentionCatalogue,
  type WalRetentionPort,
  readClocks,
} from '../retention/retention';
import { type OffSiteObjectDeleter } from './deletions';
import { type OffSiteLocation } from './location';
import { yieldPeriodically, type TransferRunContext } from './pacing';
import { partOf, type Permitted } from '../../core/backups/retention/permit';
import { findOverlookedBackups } from './second-listing';

export interface OffSiteRetentionContext {
  readonly location: OffSiteLocation;
  readonly deletions: OffSiteObjectDeleter;
  readonly archive: WalArchiveReader;
  readonly localIds: readonly string[];
  /** The retained backups that have lost a part. */
  readonly damagedIds: readonly string[];
  readonly retentionContext: RetentionContext;
  readonly log: Log;
  readonly work: TransferRunContext;
}

/**
 * Deletes expired backups and WAL from the off-site store. Files that are still in the local
 * archive are kept, because they would be uploaded again.
 */
export async function applyOffSiteRetention(pass: OffSiteRetentionContext): Promise<void> {
  const retention = new RetentionEnforcer({
    wal: createWalRetentionPort(pass),
    signal: pass.work.signal,
    log: pass.log,
  });
  const { rules, offSiteRules = rules, ...context } = pass.retentionContext;
  retention.setContext({ ...context, rules: offSiteRules });
  if (retention.hasRules) await retention.apply(createRetentionCatalogue(pass), []);
}

/** Lists the complete backups whose data or metadata cannot be read. */
export function listUnreadableBackups({ index, backups }: OffSiteLocation): readonly string[] {
  const readable = new Set(backups.map(({ id }) => id));
  return index
    .listIds(BACKUPS_PREFIX)
    .filter((id) => !readable.has(id) && index.runs(BACKUPS_PREFIX + id).some(isUploadComplete));
}

/** Retention is suspended while such a backup exists, because the WAL that it needs is unknown. */
export const listUndescribedBackups = (location: OffSiteLocation): readonly string[] =>
  listUnreadableBackups(location).filter((id) =>
    location.described.every((each) => each.id !== id),
  );

/** Without a policy of its own, the store holds nothing that the servers could not upload again. */
export function inspectRetainedObjects({
  location: { index, described, segmentBytes },
  archive,
  localIds,
  retentionContext,
}: Pick<
  OffSiteRetentionContext,
  'location' | 'archive' | 'localIds' | 'retentionContext'
>): RetainedDamage {
  const { offSiteRules: rules } = retentionContext;
  if (rules === undefined) return NO_RETAINED_DAMAGE;
  const runsOf = (id: string): readonly FileUpload[] => index.runs(BACKUPS_PREFIX + id);
  const backups = described
    .filter(({ id }) => runsOf(id).length > 0)
    .map((each) => summarizeBackup(each));
  const incomplete = backups
    .filter(({ id }) => !localIds.includes(id) && !runsOf(id).some(isUploadComplete))
    .map(({ id }) => ({ id, hasFinalPart: runsOf(id).some(({ last }) => last !== null) }));
  // WAL in the local archive is about to be uploaded.
  const inventory = mergeSegmentInventories(index.inventory, archive.inventory);
  const store = { segmentBytes, inventory, backups, histories: archive.histories() };
  const withoutWal = index.listIds(WITHOUT_WAL_MARKER_PREFIX);
  return findRetainedDamage({ ...store, withoutWal }, incomplete, {
    rules,
    clocks: readClocks(retentionContext),
  });
}

/** Includes the damaged backups, which the policy keeps or deletes without counting them. */
function listBackups({
  location,
  damagedIds,
}: OffSiteRetentionContext): readonly CataloguedBackup[] {
  const { backups, described, index } = location;
  const unusable = [...listUnreadableBackups(location), ...damagedIds];
  const verification = { at: '', problem: 'damaged', isCorrupt: true } as const;
  const damaged = described
    .filter(({ id }) => unusable.includes(id) && index.runs(BACKUPS_PREFIX + id).length > 0)
    .filter(({ id }) => backups.every((each) => each.id !== id));
  return [...backups, ...damaged.map((each) => ({ ...each, verification }))];
}

function createRetentionCatalogue(pass: OffSiteRetentionContext): RetentionCatalogue {
  const { location, deletions, archive, localIds, work } = pass;
  const problem = 'its metadata in the off-site store cannot be read';
  return {
    systemIdentifier: archive.systemIdentifier,
    inUse: localIds,
    list: async () =>
      await Promise.resolve({
        backups: listBackups(pass),
        broken: listUndescribedBackups(location).map((id) => ({ id, problem })),
      }),
    ids: async () => [
      ...location.backups.map(({ id }) => id),
      ...(await findOverlookedBackups(location, localIds, work)),
    ],
    remove: async (id) => {
      if (location.backups.some(({ parent }) => parent === id)) {
        throw new OperatingError(
          'refused',
          'BackupInUse',
          'an incremental backup depends on this backup',
        );
      }
      const runs = [BACKUPS_PREFIX, BACKUP_METADATA_PREFIX, WITHOUT_WAL_MARKER_PREFIX].flatMap(
        (folder) => location.index.runs(folder + id),
      );
      if (await deletions.remove(partOf(id, { runs }), work)) return;
      throw new OperatingError(
        'refused',
        'RemoteDenied',
        deletions.refusal ?? 'deletions from the off-site store are suspended',
      );
    },
  };
}

function createWalRetentionPort(pass: OffSiteRetentionContext): WalRetentionPort {
  const { systemIdentifier, segmentBytes, histories } = pass.archive;
  const { inventory } = pass.location.index;
  const contents = { systemIdentifier, segmentBytes, inventory, clusterInventory: inventory };
  return {
    isPaused: false,
    retained: async () => await Promise.resolve({ ...contents, histories: histories() }),
    setRetentionCutoffs: () => undefined,
    discard: async (_, verdicts) => await discard(pass, verdicts),
  };
}

/**
 * A marker stays as long as its backup, because deletions under an earlier policy may still be under way.
 * It has contents, because earlier releases regard an empty object of an unknown kind as damaged.
 */
async function markBackupsWithoutWal(
  pass: OffSiteRetentionContext,
  floors: ReadonlyMap<number, number>,
): Promise<void> {
  const { location, work } = pass;
  const backups = listBackups(pass).map((each) => ({ ...each, verification: null }));
  for (const { id, timeline, startLsn } of selectBaseBackups(backups)) {
    const item = WITHOUT_WAL_MARKER_PREFIX + id;
    const isBelow =
      segmentNumberAtLsn(startLsn, location.segmentBytes) < (floors.get(timeline) ?? 0);
    if (!isBelow || location.index.runs(item).length > 0) continue;
    await location.putMarker(item, id, work);
  }
}

async function discard(
  pass: OffSiteRetentionContext,
  verdicts: Permitted<readonly WalRetentionDecision[]>,
): Promise<number> {
  const { location, deletions, archive, work } = pass;
  const floors = new Map(verdicts.map(({ timeline, below }) => [timeline, below]));
  const isExpired = (entry: string): boolean => {
    const file = parseWalFileName(entry.replace(OPEN_SEGMENT_PREFIX, ''));
    if (file === null || file.kind === 'history') return false;
    const segment = parseWalSegmentName(file.segment, archive.segmentBytes);
    const isBelow = segment !== null && segment.number < (floors.get(segment.timeline) ?? 0);
    return isBelow && archive.locate(file) === null;
  };
  // A full store has no space for the markers until the WAL is deleted.
  await markBackupsWithoutWal(pass, floors).catch((error: unknown) => {
    work.signal.throwIfAborted();
    pass.log.warn('Could not mark the backups whose WAL has expired; deleting the WAL first', {
      error: errorMessage(error),
    });
  });
  let [steps, count] = [0, 0];
  // The oldest files are deleted first, because their object locks expire first.
  for (const entry of location.index.entries()) {
    await yieldPeriodically(++steps, work);
    if (!isExpired(entry)) continue;
    if (deletions.isSuspended) break;
    const uploads = partOf(verdicts, { runs: location.index.runs(entry) });
    if (await deletions.remove(uploads, work)) count += 1;
  }
  await markBackupsWithoutWal(pass, floors);
  return count;
}
