/** Recognizes versions of a segment that differ only after the switch record, where replay reads nothing. */
import { createHash } from 'node:crypto';
import { type Compression } from '../../core/backups/archive/stored-files';
import { readDecompressed } from './copy';
import { type SegmentChecker, type WalSource } from './segment-checker';

/** Returns the hash that a segment has with cleared padding, or null if it is not an intact segment. */
export async function hashWithoutPadding(
  checker: Pick<SegmentChecker, 'createScanner'>,
  { file, path }: WalSource,
  compression: Compression,
): Promise<string | null> {
  const scanner = checker.createScanner(file);
  if (scanner === null) return null;
  const hash = createHash('sha256');
  for await (const chunk of readDecompressed(path, compression)) {
    scanner.pushAndClearPadding(chunk);
    hash.update(chunk);
  }
  return scanner.finish().problem === null ? hash.digest('hex') : null;
}
