/** Deletes archived WAL that is no longer needed by any backup. */
import { iterateSegments } from '../../core/backups/archive/inventory';
import {
  segmentFile,
  parseWalSegmentName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { type ArchiveStore } from '../archive/archive-store';
import { partOf, type Permitted } from '../../core/backups/retention/permit';

export interface DiscardWalOptions {
  readonly segmentBytes: number;
  readonly verdicts: Permitted<readonly WalRetentionDecision[]>;
  readonly signal: AbortSignal;
  readonly progress?: (() => void) | undefined;
}

/**
 * Deletes the WAL below each timeline's cutoff, including backup history files and partial
 * segments, but never timeline history files. The oldest files are deleted first, so that an
 * interruption leaves no gap. Returns the number of deleted files.
 */
export async function discardWal(
  store: Pick<ArchiveStore, 'inventory' | 'otherFiles' | 'invalidVersions' | 'remove'>,
  { segmentBytes, verdicts, signal, progress }: DiscardWalOptions,
): Promise<number> {
  let count = 0;
  for (const file of iterateExpiredFiles(store, verdicts, segmentBytes)) {
    if (signal.aborted) break;
    await store.remove(partOf(verdicts, file));
    progress?.();
    count += 1;
  }
  return count;
}

function* iterateExpiredFiles(
  {
    inventory,
    otherFiles,
    invalidVersions,
  }: Pick<ArchiveStore, 'inventory' | 'otherFiles' | 'invalidVersions'>,
  verdicts: readonly WalRetentionDecision[],
  segmentBytes: number,
): Generator<WalFile> {
  const floors = new Map(verdicts.map(({ timeline, below }) => [timeline, below]));
  const floorOf = (timeline: number): number => floors.get(timeline) ?? 0;
  const expired = inventory.map((range) => ({
    ...range,
    to: Math.min(range.to, floorOf(range.timeline) - 1),
  }));
  for (const each of iterateSegments(expired)) yield segmentFile(each, segmentBytes);
  for (const { file } of [
    ...invalidVersions,
    ...otherFiles.filter((each) => each.file.kind !== 'segment'),
  ]) {
    if (file.kind === 'history') continue;
    const number = parseWalSegmentName(file.segment, segmentBytes)?.number ?? Infinity;
    if (number < floorOf(file.timeline)) yield file;
  }
}
