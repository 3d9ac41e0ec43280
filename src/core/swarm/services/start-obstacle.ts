/** Swarm stops the container of an updated service even if the node cannot start the next one. */
import { isChangingNode } from '../servers/placement';
import { describePausedNode } from '../servers/unresponsive';
import { type ClusterView } from '../../model/situation';
import { type DesiredService } from '../../model/steps';
import { findServiceDrifts } from './drift';
import { isPinnedToNode } from './endpoints';
import { findAwaitedSettingsCheck, hasUsefulContainer } from './settings-checks';

/** Returns why the service's node could not start a new container, or null. */
export function findStartObstacle(service: DesiredService, view: ClusterView): string | null {
  const node = view.swarm?.nodes.find(({ id }) => isPinnedToNode(service, id));
  if (node === undefined) return null;
  const { id, hostname, availability } = node;
  if (availability === 'pause') return describePausedNode(hostname);
  const isFull = view.servers.some(
    (each) =>
      each.nodeId === id &&
      each.report?.dockerDisk?.stage === 'full' &&
      !isChangingNode(each, view),
  );
  return isFull ? `Docker's disk on ${hostname} is too full to start a new container safely` : null;
}

/** Returns why a working server must keep its outdated container, or null. */
export function findServerStartObstacle(name: string, view: ClusterView): string | null {
  const drift = findServiceDrifts(view).find(({ server }) => server.name === name);
  if (drift === undefined || !hasUsefulContainer(drift.server)) return null;
  const check = findAwaitedSettingsCheck(name, view);
  return (
    findStartObstacle(drift.desired, view) ??
    (check?.error == null
      ? null
      : `${check.hostname} could not start a container with the new settings: ${check.error}. Check spec.resources, spec.ulimits and spec.logging`)
  );
}

/** Like `findServerStartObstacle`, but also waits for a check that has no result yet. */
export const findServerStartBlocker = (name: string, view: ClusterView): string | null =>
  findServerStartObstacle(name, view) ??
  (findAwaitedSettingsCheck(name, view) === null
    ? null
    : `the new container settings for ${name} are being checked`);
