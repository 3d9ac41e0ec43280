/** Reads and renders sets of synchronous standbys. */
import { type SyncStandbySet } from './protocol';
import { type ClusterState, type SyncReplicationState } from './state';

/**
 * Renders `synchronous_standby_names`. Names are quoted because a server may be called `any` or
 * contain a hyphen.
 */
export function renderSynchronousStandbyNames(set: SyncStandbySet | null): string {
  if (set === null) return '';
  return `ANY ${set.number} (${set.names.map((name) => `"${name}"`).join(', ')})`;
}

export const isSameSyncSet = (a: SyncStandbySet | null, b: SyncStandbySet | null): boolean =>
  renderSynchronousStandbyNames(a) === renderSynchronousStandbyNames(b);

/**
 * Formats a set of synchronous standbys for messages, as `pg2 and pg3` if all members are required,
 * or as `1 of pg2, pg3` otherwise.
 */
export function describeSyncSet(set: SyncStandbySet | null): string {
  if (set === null) return 'no standby';
  const { number, names } = set;
  return number >= names.length ? names.join(' and ') : `${number} of ${names.join(', ')}`;
}

/** Whether commits wait for the server, or a failover may depend on it. */
export const isInSyncSet = (state: ClusterState, server: string): boolean =>
  listSyncSetMembers(state).includes(server);

/** Returns the names of all servers in `sync.wanted` and of the holders of commits. */
export const listSyncSetMembers = ({ sync }: ClusterState): readonly string[] =>
  [sync.wanted, getCommitHolders(sync)].flatMap((set) => set?.names ?? []);

// ── failover ─────────────────────────────────────────────────────────────────────────────────

/**
 * Returns the set that has every commit of the current term, or null if there is none. Without a
 * guarantee, a member has the earlier commits only if it has reached the start of the term.
 */
export const getCommitHolders = ({
  guaranteed,
  wanted,
  isInitial,
  termHolders,
}: SyncReplicationState): SyncStandbySet | null =>
  guaranteed ?? termHolders ?? (isInitial === true ? wanted : null);
