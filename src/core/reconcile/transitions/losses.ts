/** State transitions that update the data loss records and their summary in `lastChange`. */
import { advanceRoleChange } from './role-change-machine';
import {
  isDataLoss,
  isFromManualPromotion,
  summarizeDataLossForTerms,
} from '../../availability/failover/data-loss';
import { type LosslessFailoverProof } from '../../availability/failover/loss-proof';
import { spanOf } from '../../postgres/position';
import { type WalDivergence } from '../../model/protocol';
import { MAX_DATA_LOSS_RECORDS, type ClusterState, type DataLoss } from '../../model/state';
import { formatCount } from '../../base/plural';

/** Replaces the list of data losses and updates the summary of the last failover accordingly. */
export function setDataLossRecords(state: ClusterState, losses: readonly DataLoss[]): ClusterState {
  const last = state.lastChange;
  return {
    ...state,
    losses: losses.slice(-MAX_DATA_LOSS_RECORDS),
    lastChange:
      last?.terms === undefined
        ? last
        : { ...last, ...summarizeDataLossForTerms(losses, last.terms) },
  };
}

interface Assessment {
  readonly proof: LosslessFailoverProof | null;
  readonly at: string;
  /** OIDs of the subscriptions that may have lost changes. */
  readonly subscriptions: readonly number[];
  /** Whether the new primary may have more WAL than it has reported, so that no estimate is possible. */
  readonly mayHaveMoreWal?: boolean;
}

/**
 * Records a data loss of unknown size unless the failover is proven to be lossless. The loss must
 * be recorded in the same write as the new primary. If it were recorded at the end of the
 * promotion, it would be missed whenever the new primary failed before then.
 */
export function recordDataLossAssessment(
  state: ClusterState,
  { proof, at, subscriptions, mayHaveMoreWal = false }: Assessment,
): ClusterState {
  const { change, synchronousTerms } = state;
  if (change?.kind !== 'failover') return state;
  const term = state.term - 1;
  const next = {
    ...state,
    change: advanceRoleChange(change, 'assessLoss', { ...change, assessedTerm: term }),
  };
  if (proof === 'synchronous') {
    return { ...next, synchronousTerms: [...synchronousTerms, term].slice(-MAX_DATA_LOSS_RECORDS) };
  }
  if (proof !== null) return next;
  const { from: server } = change;
  const bytes = mayHaveMoreWal ? 0 : (spanOf(change, 'shutdownLsn', 'knownLsn') ?? 0);
  const loss = { term, server, at, estimatedBytes: bytes > 0 ? bytes : null, measured: null };
  return addAffectedSubscriptions(
    setDataLossRecords(next, [...state.losses, loss]),
    term,
    subscriptions,
  );
}

export function addAffectedSubscriptions(
  state: ClusterState,
  term: number,
  oids: readonly number[],
): ClusterState {
  if (oids.length === 0) return state;
  const losses = state.losses.map((loss) =>
    loss.term === term && loss.measured === null
      ? { ...loss, subscriptions: [...new Set([...(loss.subscriptions ?? []), ...oids])] }
      : loss,
  );
  return { ...state, losses };
}

/**
 * Removes the record of a suspected data loss after the old primary has verified that no commits
 * were lost.
 */
export function clearSuspectedDataLoss(state: ClusterState, loss: DataLoss): ClusterState {
  return setDataLossRecords(
    state,
    state.losses.filter((each) => each !== loss),
  );
}

/** Records that no client's commit was acknowledged before the current term, as during an import. */
export function dismissEarlierLosses(state: ClusterState): ClusterState {
  if (state.losses.length === 0) return state;
  const terms = new Set([...state.synchronousTerms, ...state.losses.map(({ term }) => term)]);
  return setDataLossRecords(
    { ...state, synchronousTerms: [...terms].slice(-MAX_DATA_LOSS_RECORDS) },
    [],
  );
}

/**
 * Records a measured data loss: the WAL that exists on a rejoining server but not on the primary.
 * `subscriptions` lists the OIDs of the subscriptions that may have lost changes.
 */
export function recordMeasuredDataLoss(
  state: ClusterState,
  server: string,
  measured: WalDivergence,
  at: string,
  subscriptions: readonly number[] = [],
): ClusterState {
  const { term } = measured;
  const isPending = (loss: DataLoss): boolean =>
    loss.term === term &&
    (loss.server === server || loss.isDiscarded === true) &&
    loss.measured === null;
  const known: DataLoss = state.losses.find(isPending) ?? {
    term,
    server,
    at,
    estimatedBytes: null,
    measured,
  };
  const { subscriptions: lacking = subscriptions, ...entry } = known;
  const isLost =
    (measured.transactions > 0 || measured.isIncomplete === true) && lacking.length > 0;
  const loss: DataLoss = {
    ...entry,
    server,
    measured,
    ...(isLost ? { subscriptions: lacking } : {}),
    ...classifyDivergence(state, measured),
  };
  return setDataLossRecords(state, [...state.losses.filter((each) => !isPending(each)), loss]);
}

/**
 * Determines whether discarded WAL is harmless. It is not enough that synchronous replication protected the
 * failover that ended the term, because a later failover or restore can still discard the term's commits.
 */
export function classifyDivergence(
  { synchronousTerms, restoredTerms, losses }: ClusterState,
  { term, isManual }: WalDivergence,
): Pick<DataLoss, 'isDiscarded' | 'isUnacknowledged'> {
  if (isManual === true) return {};
  if (restoredTerms.includes(term)) return { isDiscarded: true };
  const later = losses.filter((loss) => loss.term >= term && !isFromManualPromotion(loss));
  if (!synchronousTerms.includes(term) || later.some(isDataLoss)) return {};
  const wasRestored =
    restoredTerms.some((restored) => restored > term) ||
    later.some(({ isDiscarded }) => isDiscarded === true);
  return wasRestored ? { isDiscarded: true } : { isUnacknowledged: true };
}

export function describeLostTransactions({ transactions, isIncomplete }: WalDivergence): string {
  if (transactions === 0) {
    return isIncomplete === true ? 'an unknown number of transactions' : 'no transactions';
  }
  const count = formatCount(transactions, 'transaction');
  return isIncomplete === true ? `at least ${count}` : count;
}
