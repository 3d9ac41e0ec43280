import { parseTimelineHistory } from '../replication/timelines';

/**
 * Rewrites a history file whose last line names a timeline that recovery never reached. The line of
 * the actual parent receives the switch point and the reason. Other files are returned unchanged.
 */
export function removeUnreachedTimelines(text: string): string {
  const lines = text.trimEnd().split('\n');
  const [named, ...rest] = lines.at(-1)?.split('\t') ?? [];
  const parent = parseTimelineHistory(text).at(-1)?.timeline;
  if (parent === undefined || parent === Number(named)) return text;
  const index = lines.findIndex((line) => Number.parseInt(line, 10) === parent);
  return [...lines.slice(0, index), [parent, ...rest].join('\t'), ''].join('\n');
}
