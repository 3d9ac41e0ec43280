/** Checks that reports are usable. They are untyped JSON, possibly from a different version. */
import { findAssignment, collectFlushLsns } from '../../core/assignment';
import { decide } from '../../core/decide';
import { errorMessage } from '../../core/errors';
import { type ClusterView } from '../../core/situation';
import { buildClusterStatus } from '../../core/status';

/**
 * Computes the decision, status and assignments with the report of `server`, and returns the
 * resulting error message, or null on success. The status is skipped for the primary: a rejected
 * report gets no lease, and an error that affects only the status must not stop writes.
 */
export function findReportError(view: ClusterView | null, server: string): string | null {
  if (view === null) return null;
  try {
    const decision = decide(view.situation);
    // Conditions handle their own errors, so they stay off the path of a heartbeat.
    if (server !== view.state.primary) buildClusterStatus(view, decision, []);
    for (const { name } of view.spec.servers) findAssignment(view, name);
    collectFlushLsns(view);
    return null;
  } catch (error) {
    return errorMessage(error);
  }
}
