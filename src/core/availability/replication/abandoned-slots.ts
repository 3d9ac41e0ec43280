/** Decides which physical replication slots to drop when disk space is low. */
import { isLowOnSpace } from '../../model/disk-space';
import { type ServerView, type ClusterView } from '../../model/situation';

/** When disk space is low, no WAL is retained for a server that has not reported for this long. */
const ABSENT_AFTER_MS = 60_000;

/**
 * Returns the unreachable servers whose replication slots this server should drop. Slots are
 * dropped only if disk space is low and archiving is working. The affected servers can later catch
 * up from the archives or be recloned.
 */
export function findServersWithAbandonedSlots(
  view: ClusterView,
  { name, report }: ServerView,
): readonly string[] {
  const isArchived = report?.archive?.failure === null && report.archive.pausedLeftMs === null;
  if (!isLowOnSpace(report?.dataVolume) || !isArchived) return [];
  return view.servers.filter((each) => each.name !== name && isAbsent(each, view)).map(nameOf);
}

function isAbsent(
  { name, lastSeenMs }: ServerView,
  { primary, situation, nowMs }: ClusterView,
): boolean {
  const lastContactMs = lastSeenMs ?? situation.observation.leadingSinceMs;
  const isConnected = primary?.asPrimary?.standbys.some(({ server }) => server === name) === true;
  return !isConnected && nowMs - lastContactMs > ABSENT_AFTER_MS;
}

const nameOf = ({ name }: ServerView): string => name;
