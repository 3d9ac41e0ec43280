/**
 * Detects a rollback of the state record. Every assignment includes the record's lineage (its
 * recent terms and a revision number), and every server stores the latest lineage on its data
 * volume. If the record does not descend from a stored lineage, it was rolled back. See
 * docs/development/decisions/021.
 */
import { type ClusterState } from '../../model/state';
import {
  type RecordTermHistory,
  type TermEntry,
  type TermHistory,
} from '../../model/types/outdated-state';

/**
 * How the state record compares with the lineage stored on a volume:
 * - `current`: the record is not missing any changes.
 * - `behind`: the record is missing changes from its current term, but names the correct primary.
 * - `stale`: the record is missing a term, or its primary was chosen using outdated information.
 */
export type RecordFreshness = 'current' | 'behind' | 'stale';

const MAX_TERMS = 16;

export const latestTerm = ({ terms }: TermHistory): TermEntry =>
  terms.at(-1) ?? { term: 0, id: '' };

export const containsTerm = ({ terms }: TermHistory, { term, id }: TermEntry): boolean =>
  terms.some((each) => each.term === term && each.id === id);

export function getRecordTermHistory(state: ClusterState): RecordTermHistory {
  const { term, lineage } = state;
  const recordId = state.incarnation ?? state.uid;
  const isListed = latestTerm(lineage).term === term;
  const terms = isListed ? lineage.terms : [...lineage.terms, { term, id: recordId }];
  return { ...lineage, terms, recordId };
}

/**
 * Whether two lineages share a record ID or a term. If not, their term numbers are not comparable,
 * because earlier pgswarm versions restart the numbering when a cluster is recreated.
 */
export const haveCommonAncestor = (a: RecordTermHistory, b: RecordTermHistory): boolean =>
  a.recordId === b.recordId || a.terms.some((entry) => containsTerm(b, entry));

export function checkRecordFreshness(
  record: RecordTermHistory,
  volume: RecordTermHistory,
): RecordFreshness {
  if (!haveCommonAncestor(record, volume)) return 'current';
  const known = latestTerm(volume);
  if (known.term > latestTerm(record).term) return 'stale';
  if (!containsTerm(record, known)) return isMissingTerm(record, volume) ? 'stale' : 'current';
  const next = record.terms.find(({ term }) => term > known.term);
  if (next === undefined) return volume.revision > record.revision ? 'behind' : 'current';
  return volume.revision > (next.afterRevision ?? Infinity) ? 'stale' : 'current';
}

/**
 * Whether the absence of the volume's latest term from the state record indicates a rollback. A
 * term can be legitimately absent if it is too old, has no ID of its own, or was discarded by a
 * user.
 */
function isMissingTerm(record: RecordTermHistory, volume: RecordTermHistory): boolean {
  const { term, id } = latestTerm(volume);
  const isTooOld = term < (record.terms[0]?.term ?? 0);
  return !isTooOld && id !== volume.recordId && record.discarded?.includes(id) !== true;
}

/** Appends a new term to the term history. `at` is the wall-clock time at which the term begins. */
export function appendTerm(
  terms: readonly TermEntry[],
  { term, primary }: Pick<ClusterState, 'term' | 'primary'>,
  { at, ...rest }: { readonly at: string; readonly afterRevision?: number },
): readonly TermEntry[] {
  return [...terms, { term, id: `${primary ?? ''}@${at}`, ...rest }].slice(-MAX_TERMS);
}

/**
 * Updates the lineage before the operator writes the state record, unless `next` already has an
 * updated lineage.
 */
export function advanceTermHistory(
  before: ClusterState,
  next: ClusterState,
  at: string,
): ClusterState {
  if (before.term === 0 || next.lineage !== before.lineage) return next;
  const isNewTerm = next.term !== before.term;
  if (!isNewTerm && !isUnsafeToForget(before, next)) return next;
  const { revision, terms } = getRecordTermHistory(before);
  const lineage = {
    ...before.lineage,
    revision: revision + 1,
    terms: isNewTerm ? appendTerm(terms, next, { at, afterRevision: revision }) : terms,
  };
  return { ...next, lineage };
}

function isUnsafeToForget(before: ClusterState, next: ClusterState): boolean {
  const summarize = (state: ClusterState): string =>
    JSON.stringify([
      state.sync.wanted,
      state.sync.guaranteed,
      state.overrideNotice,
      state.contract,
      state.restore,
      state.load,
      state.reclones,
      state.storage,
      state.majorUpgrade?.phase,
      state.import?.phase,
      state.logins,
      state.key,
      state.fenced,
      state.paused,
    ]);
  return (before.change !== null && next.change === null) || summarize(before) !== summarize(next);
}
