/**
 * Failover on shared storage (see "Shared Disk Failover" in the PostgreSQL manual). Each server has
 * its own directory on the storage, and exactly one directory holds the current data. A new primary
 * first copies the data into its own directory. If a frozen old primary later resumes, it can
 * therefore write only to files that are no longer in use.
 *
 * The `volumes` field of the state record lists only the server that holds the current data. The
 * field is updated once the copy is complete, and no writes are accepted before then.
 */
import { type AssignedTask } from '../../model/protocol';
import { describeSilence, type ServerView, type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { volumeIdSuffix } from './active';

export const usesSharedStorage = ({ spec }: Pick<ClusterView, 'spec'>): boolean =>
  spec.sharedStorage !== undefined;

/** The server whose directory holds the data, or null before initialization. */
export const sharedDataOwner = ({ volumes }: ClusterState): string | null =>
  Object.keys(volumes)[0] ?? null;

/**
 * Derives a volume ID from the cluster, server and term. The ID is unique because a server
 * initializes its volume at most once per term.
 */
export function volumeIdForTerm(state: ClusterState, server: string): string {
  const { uid, incarnation, term } = state;
  return `${(incarnation ?? uid).slice(0, 8)}-${server}-${String(term)}${volumeIdSuffix(state, server)}`;
}

/**
 * Whether the primary has copied the data into its own directory, but the state record is not yet
 * updated.
 */
export function hasCopiedSharedData({ state, primary, spec }: ClusterView): boolean {
  if (primary === null || !usesSharedStorage({ spec }) || sharedDataOwner(state) === primary.name) {
    return false;
  }
  const { volume } = primary;
  return volume?.kind === 'tagged' && volume.tag.volumeId === volumeIdForTerm(state, primary.name);
}

/** Returns the reason why the server cannot take over the shared data now, or null if it can. */
export function findSharedStorageTakeoverBlocker(
  server: ServerView,
  view: ClusterView,
): string | null {
  const { name, report, volume } = server;
  const { state } = view;
  if (report === null) return describeSilence(server);
  if (volume?.kind === 'unusable' || volume?.kind === 'foreign') {
    return `could not use the shared storage directory for ${name}: ${volume.detail}`;
  }
  const holder = sharedDataOwner(state);
  if (holder === name || holder === null) return null;
  const { shared } = report;
  if (shared === undefined) return `${name} has not checked the shared storage yet`;
  if (shared.volumeId === state.volumes[holder]?.volumeId) return shared.problem ?? null;
  return `${name} cannot find ${holder}'s data directory: the shared storage is not mounted on the node, or the wrong storage is mounted`;
}

/**
 * Whether the server is a reachable standby on shared storage. Such a standby does not run
 * PostgreSQL.
 */
export const isIdleOnSharedStorage = ({ name, report }: ServerView, view: ClusterView): boolean =>
  usesSharedStorage(view) && name !== view.state.primary && report !== null;

/** The largest data directory that can be copied without noticeably increasing write downtime. */
const MAX_COPY_BYTES = 256 * 1024 ** 2;
/** Even a file that is cloned must be opened and synced, which takes milliseconds over a network. */
const MAX_COPY_FILES = 20_000;

/** Returns a warning if copying the data would make a switchover too slow, and null otherwise. */
export function buildSlowCopyWarning({ name, report }: ServerView): string | null {
  const { canClone = true, bytes = 0, files = 0 } = report?.shared ?? {};
  if (files > MAX_COPY_FILES) {
    return `writes would be unavailable while ${name} copies ${files} files one at a time`;
  }
  if (canClone || bytes <= MAX_COPY_BYTES) return null;
  const size = `${Math.round(bytes / 1024 ** 2)} MB`;
  return `the shared file system does not support file cloning, so writes would be unavailable while ${name} copies ${size}`;
}

/**
 * Builds the task that makes a new primary copy the data. Returns null if the primary's directory
 * already holds the data.
 */
export function buildTakeoverTask(state: ClusterState, server: string): AssignedTask | null {
  const from = sharedDataOwner(state);
  if (from === null || from === server) return null;
  return { kind: 'take-over', from, volumeId: volumeIdForTerm(state, server) };
}

/**
 * Builds the task for a standby on shared storage. The standby deletes its outdated data directory
 * only after the primary is running on its own copy.
 */
export function buildIdleTask({ state, primary }: ClusterView, server: string): AssignedTask {
  const holder = sharedDataOwner(state) ?? '';
  const isOutdated = holder !== server && state.change === null && primary?.asPrimary != null;
  return { kind: 'idle', holder, ...(isOutdated ? { isOutdated } : {}) };
}
