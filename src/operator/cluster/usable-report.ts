/** Checks that reports are usable. They are untyped JSON, possibly from a different version. */
import { assignmentIn, positionsIn } from '../../core/assignment';
import { decide } from '../../core/decide';
import { messageOf } from '../../core/errors';
import { type View } from '../../core/situation';
import { statusOf } from '../../core/status';

/**
 * Computes the decision, status and assignments with the report of `server`, and returns the
 * resulting error message, or null on success. The status is skipped for the primary: a rejected
 * report gets no lease, and an error that affects only the status must not stop writes.
 */
export function troubleWith(view: View | null, server: string): string | null {
  if (view === null) return null;
  try {
    const decision = decide(view.situation);
    // Conditions handle their own errors, so they stay off the path of a heartbeat.
    if (server !== view.state.primary) statusOf(view, decision, []);
    for (const { name } of view.spec.servers) assignmentIn(view, name);
    positionsIn(view);
    return null;
  } catch (error) {
    return messageOf(error);
  }
}
