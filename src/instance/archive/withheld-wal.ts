/** The marker of a manual promotion. It is in the data directory, so a rewind or reclone removes it. */
import { join } from 'node:path';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';

export const manualPromotionMarkerPath = (walDirectory: string): string =>
  join(walDirectory, '..', 'pgswarm-manual-promotion');

/** Returns the first timeline that must not be archived from this directory, or infinity if there is none. */
export async function readWithheldTimeline(walDirectory: string): Promise<number> {
  const text = await readTextFileIfExists(manualPromotionMarkerPath(walDirectory));
  return text === null ? Infinity : Number(text);
}
