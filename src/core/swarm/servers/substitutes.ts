/** Counts the standbys that can keep commits synchronous when a removed server leaves. */
import { type ServerView } from '../../model/situation';
import { findPortSuccessor, type PortView } from './placement';

/**
 * The standbys that can be synchronous once this removed server is gone. A server whose port is needed
 * leaves first, so the other removed servers count too.
 */
export function listSubstitutes(server: ServerView, view: PortView): readonly ServerView[] {
  const isStaying = (other: ServerView): boolean =>
    other.isRemoved &&
    other.name !== view.state.primary &&
    other.spec.delayed === undefined &&
    other.report !== null &&
    findPortSuccessor(other, view) === undefined;
  const others =
    findPortSuccessor(server, view) === undefined ? [] : view.servers.filter(isStaying);
  return [...listFewestStandbys(view), ...others];
}

/**
 * The remaining standbys before or after the declared switchover, whichever are fewer. The second case
 * matters if the primary is removed and its port is needed, because it cannot stay as a substitute.
 */
function listFewestStandbys(view: PortView): readonly ServerView[] {
  const { servers, state, situation } = view;
  const before = listRemainingStandbys(view);
  const primary = servers.find(({ name }) => name === state.primary);
  if (primary?.isRemoved !== true || findPortSuccessor(primary, view) === undefined) return before;
  const next = { ...state, primary: situation.record.spec.primary };
  const after = listRemainingStandbys({ ...view, state: next });
  return after.length < before.length ? after : before;
}

/**
 * The declared standbys that can take the place of a synchronous standby. One that shares the node of
 * a removed primary would fail together with it.
 */
export function listRemainingStandbys({ servers, state }: PortView): readonly ServerView[] {
  const primary = servers.find(({ name }) => name === state.primary);
  return servers.filter(
    (each) =>
      each !== primary &&
      !each.isRemoved &&
      each.spec.delayed === undefined &&
      !(primary?.isRemoved === true && each.nodeId === primary.nodeId),
  );
}

/** The number of standbys that the declared durability needs, while one restarts if `isRestarting`. */
export function countNeededStandbys({ situation }: PortView, isRestarting: boolean): number {
  const { synchronous } = situation.record.spec.replication;
  return synchronous === null ? 0 : synchronous.number + Number(isRestarting);
}
