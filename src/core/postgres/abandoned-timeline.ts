/**
 * A restore notes in its timeline's history file which timeline it replaced, and when. PostgreSQL
 * ignores the text after the switch point, and the file reaches every archive and the off-site store.
 */
import { type AbandonedTimeline } from './replication-types';

const NOTE =
  /\tpgswarm: abandoned timeline (\d+) from (\S+) to (\S+)(?: ending at ([0-9A-F]+\/[0-9A-F]+))?$/;

export function parseAbandonedTimeline(line: string): AbandonedTimeline | null {
  const [, timeline, since = '', until = '', endLsn = null] = NOTE.exec(line) ?? [];
  const [sinceMs, untilMs] = [Date.parse(since), Date.parse(until)];
  return Number.isNaN(sinceMs + untilMs)
    ? null
    : { timeline: Number(timeline), sinceMs, untilMs, endLsn };
}

/** Adds the note to the last entry of a history file. */
export function noteAbandonedTimeline(
  text: string,
  { timeline, sinceMs, untilMs, endLsn }: AbandonedTimeline,
): string {
  const period = `from ${new Date(sinceMs).toISOString()} to ${new Date(untilMs).toISOString()}`;
  const end = endLsn === null ? '' : ` ending at ${endLsn}`;
  return `${text.trimEnd()}\tpgswarm: abandoned timeline ${timeline} ${period}${end}\n`;
}
