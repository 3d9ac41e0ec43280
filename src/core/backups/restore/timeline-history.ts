import { parseTimelineHistory } from '../../postgres/timelines';

/**
 * Removes timelines that recovery never reached from the end of a history file. The switch point
 * and reason are moved to the entry for the actual parent timeline. A file without such timelines
 * is returned unchanged.
 */
export function removeUnreachedTimelines(text: string): string {
  const lines = text.trimEnd().split('\n');
  const [named, ...rest] = lines.at(-1)?.split('\t') ?? [];
  const parent = parseTimelineHistory(text).at(-1)?.timeline;
  if (parent === undefined || parent === Number(named)) return text;
  const index = lines.findIndex((line) => Number.parseInt(line, 10) === parent);
  return [...lines.slice(0, index), [parent, ...rest].join('\t'), ''].join('\n');
}
