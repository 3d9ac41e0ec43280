/** Initializes a new state record from the rollback detection metadata on existing volumes. */
import { type ClusterView, type ServerView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import {
  detectRollback,
  nextTerm,
  createPrimaryRollbackFinding,
  getReportedTermHistory,
} from './evidence';
import { isProgressMarkerMissing } from './ledger';
import { appendTerm, haveCommonAncestor, checkRecordFreshness } from './lineage';

/**
 * Updates `adopted` so that it continues the term history stored on the volumes. If the volumes
 * have conflicting histories, no server starts until a user has chosen which data to keep.
 */
export function inheritTermHistory(
  adopted: ClusterState,
  view: ClusterView,
  primary: ServerView,
): ClusterState {
  const [first, ...rest] = [primary, ...view.servers].flatMap(
    (each) => getReportedTermHistory(each) ?? [],
  );
  if (first === undefined) return adopted;
  const { recordId: _, ...base } = rest.reduce(
    (best, each) =>
      haveCommonAncestor(each, best) && checkRecordFreshness(each, best) === 'current'
        ? each
        : best,
    first,
  );
  const term = nextTerm(view);
  const terms = appendTerm(base.terms, { term, primary: primary.name }, { at: view.situation.now });
  const earlierDivergences = view.servers.flatMap(({ report }) => report?.divergence?.keptIn ?? []);
  const state = {
    ...adopted,
    term,
    lineage: { ...base, terms },
    earlierDivergences,
  };
  const rollback =
    detectRollback({ ...view, state }) ??
    (hasForgottenMark(primary, view) ? createPrimaryRollbackFinding(primary) : null);
  return rollback === null ? state : { ...state, rollback };
}

function hasForgottenMark(primary: ServerView, { servers }: ClusterView): boolean {
  const written = primary.lastReport?.ledger?.written ?? [];
  return servers
    .flatMap(({ lastReport }) => lastReport?.ledger?.witnessed ?? [])
    .some((mark) => mark.term === written.at(-1)?.term && isProgressMarkerMissing(written, mark));
}
