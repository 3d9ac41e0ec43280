/** Loads a cluster's event history from all reachable sources. */
import { errorMessage, OperatingError } from '../core/base/errors';
import { mergeHistories, type HistoryEntry } from '../core/reconcile/history';
import { readState } from './cluster';
import { type CliPorts } from './ports';

export interface EventHistoryResult {
  readonly entries: readonly HistoryEntry[];
  /**
   * The error that occurred while fetching the event history from the operators, or null on
   * success.
   */
  readonly operatorError: string | null;
}

/**
 * Merges the operators' history with the recent events in the state record, which are available
 * even if no operator responds. `since` is an ISO 8601 timestamp.
 */
export async function loadEventHistory(
  { connect }: CliPorts,
  cluster: string,
  since: string | null,
): Promise<EventHistoryResult> {
  const { store, operator } = connect();
  let operatorError: string | null = null;
  const operatorHistory = operator.history(cluster, since).catch((error: unknown) => {
    if (!(error instanceof OperatingError)) throw error;
    operatorError = errorMessage(error);
    return [];
  });
  const state = await readState(store, cluster);
  const events = state?.value.events.filter(({ at }) => since === null || at >= since) ?? [];
  return { entries: mergeHistories(await operatorHistory, events), operatorError };
}
