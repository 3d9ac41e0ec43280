/**
 * pgswarm cannot tell whether stored values have been recomputed after a major upgrade, so a user
 * confirms it. The confirmation is withdrawn whenever earlier values may have returned.
 */
import { formatNameList, MAX_LISTED_NAMES } from '../../postgres/contents';
import { type TruncatedNameList } from '../../postgres/types';
import { type ClusterState } from '../../model/state';

export const withdrawRecomputation = (state: ClusterState): ClusterState => ({
  ...state,
  recomputedSystem: null,
  unconfirmedColumns: null,
});

export const recordRecomputation = (
  state: ClusterState,
  recomputedSystem: string,
  recomputedAt: string,
): ClusterState => ({ ...withdrawRecomputation(state), recomputedSystem, recomputedAt });

export const isRecomputed = ({ recomputedSystem, systemIdentifier }: ClusterState): boolean =>
  recomputedSystem !== null && recomputedSystem === systemIdentifier;

export const truncateNames = (names: readonly string[]): TruncatedNameList => ({
  count: names.length,
  names: names.slice(0, MAX_LISTED_NAMES),
});

export const describeOutdatedColumns = (columns: TruncatedNameList, cluster: string): string =>
  `searches in values that an earlier major version computed can miss rows (${formatNameList(columns)}). Recompute the values, and then run: pgswarm major-upgrade ${cluster} --recomputed`;

/** The count may be too high if either list is truncated. */
export function mergeNameLists(
  ...lists: readonly (TruncatedNameList | null | undefined)[]
): TruncatedNameList {
  const present = lists.flatMap((list) => list ?? []);
  const names = [...new Set(present.flatMap((list) => list.names))];
  const omitted = present.reduce((sum, list) => sum + list.count - list.names.length, 0);
  return { count: names.length + omitted, names: names.slice(0, MAX_LISTED_NAMES) };
}

export const recordLoadedColumns = (
  state: ClusterState,
  columns: TruncatedNameList,
): ClusterState => ({
  ...state,
  loadedColumns: mergeNameLists(columns, state.loadedColumns),
  ...(isRecomputed(state) && {
    unconfirmedColumns: mergeNameLists(columns, state.unconfirmedColumns),
  }),
});
