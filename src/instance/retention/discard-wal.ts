/** Deletes archived WAL that is no longer needed by any backup. */
import { parseWalSegmentName, type WalFile } from '../../core/archive/wal-files';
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
  const isBelow = (file: WalFile): boolean => {
    if (file.kind === 'history') return false;
    const segment = parseWalSegmentName(file.segment, segmentBytes);
    return segment !== null && segment.number < (floors.get(segment.timeline) ?? 0);
  };
  let count = 0;
  for (const { file } of store.files()) {
    if (signal.aborted) break;
    if (!isBelow(file)) continue;
    await store.remove(file);
    progress?.();
    count += 1;
  }
  return count;
}
