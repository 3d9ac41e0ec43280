/** Splits data into parts for off-site upload. */
import { UPLOAD_PART_SIZE_BYTES } from '../../core/backups/off-site/parts';

/**
 * Yields parts of `partBytes` bytes. The last part is flagged and may be shorter. Empty input
 * yields one empty part.
 */
export async function* splitIntoParts(
  chunks: AsyncIterable<Buffer>,
  partBytes = UPLOAD_PART_SIZE_BYTES,
): AsyncGenerator<{ readonly bytes: Buffer; readonly isLast: boolean }> {
  let waiting: Buffer[] = [];
  let length = 0;
  for await (const chunk of chunks) {
    let rest = chunk;
    while (length + rest.length > partBytes) {
      const taken = rest.subarray(0, partBytes - length);
      yield { bytes: Buffer.concat([...waiting, taken]), isLast: false };
      rest = rest.subarray(taken.length);
      [waiting, length] = [[], 0];
    }
    // Copy the data, because the source may reuse its buffer for the next chunk.
    waiting.push(Buffer.from(rest));
    length += rest.length;
  }
  yield { bytes: Buffer.concat(waiting), isLast: true };
}
