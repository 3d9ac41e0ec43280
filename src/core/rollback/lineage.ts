/**
 * Detects a state record that was rolled back. Every assignment carries the record's lineage, and
 * every server stores the latest lineage on its data volume. A record must descend from each stored
 * lineage. See docs/development/decisions/021 for the reasoning.
 */
import { type ClusterState } from '../state';

export interface TermEntry {
  readonly term: number;
  /**
   * Distinguishes terms that have the same number after a rollback. A term that was started without
   * an ID, for example by an earlier version, uses the record's ID.
   */
  readonly id: string;
  /** The last revision of the previous term, if that term ended with a role change. */
  readonly afterRevision?: number;
}

export interface StoredLineage {
  /** Counts the changes that would be unsafe to forget, such as a new synchronous set. */
  readonly revision: number;
  /** The most recent terms, oldest first. */
  readonly terms: readonly TermEntry[];
  /** The IDs of the terms that a user discarded with `pgswarm resolve`. */
  readonly discarded?: readonly string[];
}

export interface RecordLineage extends StoredLineage {
  readonly recordId: string;
}

/**
 * - `current`: the volume knows nothing that the record lacks.
 * - `behind`: the record missed changes within its current term, so its primary is still correct.
 * - `stale`: the record missed a term, or chose a primary based on outdated information.
 */
export type RecordVerdict = 'current' | 'behind' | 'stale';

const MAX_TERMS = 16;

export const latestTerm = ({ terms }: StoredLineage): TermEntry =>
  terms.at(-1) ?? { term: 0, id: '' };

export const containsTerm = ({ terms }: StoredLineage, { term, id }: TermEntry): boolean =>
  terms.some((each) => each.term === term && each.id === id);

export function lineageOfRecord(state: ClusterState): RecordLineage {
  const { term, lineage = { revision: 0, terms: [] } } = state;
  const recordId = state.incarnation ?? state.uid;
  const isListed = latestTerm(lineage).term === term;
  const terms = isListed ? lineage.terms : [...lineage.terms, { term, id: recordId }];
  return { ...lineage, terms, recordId };
}

/** Earlier versions restart the term count in a recreated cluster, so its numbers prove nothing. */
export const areRelated = (a: RecordLineage, b: RecordLineage): boolean =>
  a.recordId === b.recordId || a.terms.some((entry) => containsTerm(b, entry));

export function judgeRecord(record: RecordLineage, volume: RecordLineage): RecordVerdict {
  if (!areRelated(record, volume)) return 'current';
  const known = latestTerm(volume);
  if (known.term > latestTerm(record).term) return 'stale';
  if (!containsTerm(record, known)) return isMissingTerm(record, volume) ? 'stale' : 'current';
  const next = record.terms.find(({ term }) => term > known.term);
  if (next === undefined) return volume.revision > record.revision ? 'behind' : 'current';
  return volume.revision > (next.afterRevision ?? Infinity) ? 'stale' : 'current';
}

/** Whether the record would still list the volume's latest term if it had ever known that term. */
function isMissingTerm(record: RecordLineage, volume: RecordLineage): boolean {
  const { term, id } = latestTerm(volume);
  const isTooOld = term < (record.terms[0]?.term ?? 0);
  return !isTooOld && id !== volume.recordId && record.discarded?.includes(id) !== true;
}

/** Appends the term of `state`, which begins at the wall-clock time `at`. */
export function appendTerm(
  terms: readonly TermEntry[],
  { term, primary }: Pick<ClusterState, 'term' | 'primary'>,
  { at, ...rest }: { readonly at: string; readonly afterRevision?: number },
): readonly TermEntry[] {
  return [...terms, { term, id: `${primary ?? ''}@${at}`, ...rest }].slice(-MAX_TERMS);
}

/** Updates the lineage for a write by the operator, unless the transition has already done so. */
export function advanceLineage(before: ClusterState, next: ClusterState, at: string): ClusterState {
  if (before.term === 0 || next.lineage !== before.lineage) return next;
  const isNewTerm = next.term !== before.term;
  if (!isNewTerm && !isUnsafeToForget(before, next)) return next;
  const { revision, terms } = lineageOfRecord(before);
  const lineage = {
    ...before.lineage,
    revision: revision + 1,
    terms: isNewTerm ? appendTerm(terms, next, { at, afterRevision: revision }) : terms,
  };
  return { ...next, lineage };
}

function isUnsafeToForget(before: ClusterState, next: ClusterState): boolean {
  const summarize = ({ sync, contract, restore, load, reclones, storage }: ClusterState): string =>
    JSON.stringify([sync.wanted, sync.guaranteed, contract, restore, load, reclones, storage]);
  return (before.change !== null && next.change === null) || summarize(before) !== summarize(next);
}
