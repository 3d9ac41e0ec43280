/** Whether what the servers have said can be used: versions may differ, and a report is only JSON. */
import { assignmentIn, positionsIn } from '../../core/assignment';
import { decide } from '../../core/decide';
import { messageOf } from '../../core/errors';
import { type View } from '../../core/situation';
import { statusOf } from '../../core/status';

/**
 * What goes wrong with the report of `server` when somebody decides, answers a server, or asks for the
 * status; null: nothing. A primary whose report is refused has no lease: what only the status does not
 * understand must not end its writes.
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
