/** A standby whose data is replaced by a new copy of the primary's, since a person wants that. */
import { PROTOCOL_OF_RECLONE } from '../protocol';
import { isFollowing } from '../servers/following';
import { type ServerView, type View } from '../situation';

export interface RecloneAsked {
  readonly name: string;
  readonly id: string;
  /** null: the spec does not list it any more. */
  readonly server: ServerView | null;
}

/** The first that was asked for: one after the other, so that the others are there meanwhile. */
export function recloneAsked({ state, servers }: View): RecloneAsked | null {
  const [first] = Object.entries(state.reclones ?? {});
  if (first === undefined) return null;
  const [name, { id }] = first;
  return { name, id, server: servers.find((each) => each.name === name) ?? null };
}

/** The request for which this standby is to replace its data now. */
export function recloneOrder(view: View, { name }: ServerView): string | null {
  const asked = recloneAsked(view);
  return asked?.name === name && whyNotYet(asked, view) === null ? asked.id : null;
}

/** Why a standby keeps its data for now, although it is to be cloned again; null: nothing is in the way. */
export function whyNotYet({ name, server }: RecloneAsked, { state }: View): string | null {
  if (state.paused !== null) return 'the cluster is paused';
  if (state.fenced.includes(name)) return 'it is kept stopped';
  if (state.change !== null) return `a ${state.change.kind} is under way`;
  if (state.restore !== null) return 'a restore is under way';
  return server?.report == null ? 'it does not answer' : null;
}

/** Why this server's program cannot replace its data; null: it can, or has not said anything. */
export function whyUnable({ name, report }: ServerView, { spec }: View): string | null {
  if (report === null || (report.protocol ?? 1) >= PROTOCOL_OF_RECLONE) return null;
  return `${name} runs an earlier version of pgswarm, which cannot replace its data; first: pgswarm upgrade ${spec.cluster}`;
}

/** What has become of the request, once nothing is to be done for it any more; null before. */
export function whyRecloneOver({ name, id, server }: RecloneAsked, view: View): string | null {
  if (server === null) return `${name} is not in the spec any more`;
  if (name === view.state.primary) return `${name} has become primary: its data is not replaced`;
  const { report, volume } = server;
  if (report === null) return null;
  if (volume?.kind === 'empty') return `the volume of ${name} is empty: it is filled anew`;
  const because = whyUnable(server, view);
  if (because !== null) return `${because}; nothing was changed there`;
  if (report.reclonedFor !== id || !isFollowing(server, view)) return null;
  return `${name} has been cloned again and follows the primary`;
}
