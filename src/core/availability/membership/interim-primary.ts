/** A primary that holds the declared primary's port first hands its role to an interim primary. */
import { failoverPriority } from '../failover/priority';
import { type SwitchoverBlocker } from '../failover/switchover-blocker';
import { type ObservedService } from '../../model/observation';
import { type ClusterView, type ServerView } from '../../model/situation';
import { isFailing } from './readiness';

/** The standbys that can be the primary while the declared primary takes over the primary's port. */
export const listInterimPrimaries = (view: ClusterView): readonly ServerView[] =>
  view.servers.filter(
    (each) =>
      ![view.spec.primary, view.state.primary].includes(each.name) &&
      view.situation.record.spec.servers.some(
        ({ name, delayed }) => name === each.name && delayed === undefined,
      ) &&
      failoverPriority(each.name, view) > 0 &&
      !isFailing(each, view),
  );

/** Returns a message suffix if the port stays in use because no interim primary can take over. */
export function describeBlockedInterimPrimary(
  view: ClusterView,
  portHolder: ObservedService,
  findObstacle: (view: ClusterView, target: ServerView) => SwitchoverBlocker | null,
): string {
  if (portHolder !== view.primary?.service) return '';
  const obstacles = listInterimPrimaries(view).map((each) => {
    const obstacle = findObstacle(view, each);
    return obstacle === null ? null : `${each.name}: ${obstacle.because}`;
  });
  const [first] = obstacles;
  return first == null || obstacles.includes(null)
    ? ''
    : `, which first requires a switchover to ${first}`;
}
