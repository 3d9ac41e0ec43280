/** Deletes archived WAL that is no longer needed by any backup. */
import { firstSegmentOfSubdirectory } from '../../core/archive/stored-files';
import { parseWalSegmentName, type WalSegment } from '../../core/archive/wal-files';
import { type WalRetentionDecision } from '../../core/retention/wal';
import { type ArchiveStore } from '../archive/archive-store';

export interface DiscardWalOptions {
  readonly segmentBytes: number;
  readonly verdicts: readonly WalRetentionDecision[];
  readonly signal: AbortSignal;
  readonly progress?: (() => void) | undefined;
}

/**
 * Deletes the WAL below each timeline's cutoff, including backup history files and partial
 * segments, but never timeline history files. The oldest files are deleted first, so that an
 * interruption leaves no gap. Returns the number of deleted files.
 */
export async function discardWal(
  store: Pick<ArchiveStore, 'files' | 'remove'>,
  { segmentBytes, verdicts, signal, progress }: DiscardWalOptions,
): Promise<number> {
  const floors = new Map(verdicts.map(({ timeline, below }) => [timeline, below]));
  const isBelow = (segment: WalSegment | null): boolean =>
    segment !== null && segment.number < (floors.get(segment.timeline) ?? 0);
  const candidates = store.files((folder) =>
    isBelow(firstSegmentOfSubdirectory(folder, segmentBytes)),
  );
  let count = 0;
  for (const { file } of candidates) {
    if (signal.aborted) break;
    if (file.kind === 'history' || !isBelow(parseWalSegmentName(file.segment, segmentBytes))) {
      continue;
    }
    await store.remove(file);
    progress?.();
    count += 1;
  }
  return count;
}
