/** Which physical replication slots are dropped when disk space is low. */
import { isShort } from '../disk-space';
import { type ServerView, type View } from '../situation';

/** A server that was not heard of for so long keeps no WAL from being removed where room is short. */
const AWAY_AFTER_MS = 60_000;

/**
 * The servers for which no slot is kept on this one: they are away, room is short, and what they would
 * need is archived here. They come back from the archives, or are cloned again.
 */
export function slotsGivenUp(view: View, { name, report }: ServerView): readonly string[] {
  const isArchived = report?.archive?.failure === null && report.archive.pausedLeftMs === null;
  if (!isShort(report?.dataVolume) || !isArchived) return [];
  return view.servers.filter((each) => each.name !== name && isAway(each, view)).map(nameOf);
}

function isAway({ name, lastSeenMs }: ServerView, { primary, situation, nowMs }: View): boolean {
  const heardMs = lastSeenMs ?? situation.observation.leadingSinceMs;
  const isConnected = primary?.asPrimary?.standbys.some(({ server }) => server === name) === true;
  return !isConnected && nowMs - heardMs > AWAY_AFTER_MS;
}

const nameOf = ({ name }: ServerView): string => name;
