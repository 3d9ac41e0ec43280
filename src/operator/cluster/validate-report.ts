/**
 * Validates server reports, which arrive as untyped JSON and may come from a different pgswarm
 * version.
 */
import { findAssignment, collectFlushLsns } from '../../core/reconcile/assignment';
import { decide } from '../../core/reconcile/decide';
import { errorMessage } from '../../core/base/errors';
import { type ClusterView } from '../../core/model/situation';
import { buildClusterStatus } from '../../core/reporting/status';

/**
 * Validates a server's report by using it to compute the decision, status and assignments. Returns
 * the error message if any of these throws, and null otherwise.
 *
 * The status is not computed for a report from the primary. Rejecting that report would prevent
 * lease renewal and stop writes, which is too drastic for an error that affects only the status.
 */
export function validateInstanceReport(view: ClusterView | null, server: string): string | null {
  if (view === null) return null;
  try {
    const decision = decide(view.situation);
    // Conditions are not evaluated here. They handle their own errors, and evaluating them would
    // slow down the heartbeat.
    if (server !== view.state.primary) buildClusterStatus(view, decision, []);
    for (const { name } of view.spec.servers) findAssignment(view, name);
    collectFlushLsns(view);
    return null;
  } catch (error) {
    return errorMessage(error);
  }
}
