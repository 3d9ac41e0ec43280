/** The marker of a manual promotion. It is in the data directory, so a rewind or reclone removes it. */
import { join } from 'node:path';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';

export const manualPromotionMarkerPath = (walDirectory: string): string =>
  join(walDirectory, '..', 'pgswarm-manual-promotion');

/** Returns the timeline that a manual promotion began in this directory, or null if there was none. */
export async function readManualTimeline(walDirectory: string): Promise<number | null> {
  const text = await readTextFileIfExists(manualPromotionMarkerPath(walDirectory));
  return text === null ? null : Number(text);
}

/** Whether a timeline is known only to this data directory, and must therefore not be archived. */
export const isManualTimeline = async (walDirectory: string, timeline: number): Promise<boolean> =>
  timeline >= ((await readManualTimeline(walDirectory)) ?? Infinity);
