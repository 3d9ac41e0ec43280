/** Faults that occur during another operation or on top of another failure. */
import { serviceName } from '../../src/core/base/names';
import { waitFor } from '../lab/shell';
import { CLUSTER } from './cluster';
import {
  cutFromClusterNetwork,
  inNode,
  killContainer,
  stopReplication,
  type Fault,
} from './faults';
import { type Actor, type Scene } from './scene';

/** The default of `failover.maxLag`. */
const lagBytesMax = 16 * 1024 * 1024;
const FILLER = 'create table filler as select generate_series(1, 600000) n';
const COMMIT = `psql -h /run/pgswarm -U postgres -c "select pg_logical_emit_message(true, 'matrix', '')"`;
const REMOVE_DELAY = 'sed -i /recovery_end_command/d postgresql.auto.conf';

/** The standbys are too far behind to be promoted, and the primary's container dies. */
export const laggingStandby: Fault = async (scene) => {
  const { primary } = scene;
  const { deployment } = scene.cluster;
  const heal = await stopReplication(scene);
  await deployment.sql(CLUSTER, FILLER);
  // The primary must report its LSN before it is killed, or the operator cannot know the lag.
  await deployment.until(CLUSTER, 'the status to report the replication lag', ({ servers }) =>
    servers.every(({ name, lagBytes }) => name === primary.server || (lagBytes ?? 0) > lagBytesMax),
  );
  await killContainer(scene);
  return async () => {
    await heal?.();
    await deployment.sql(CLUSTER, 'drop table if exists filler');
  };
};

/**
 * The only standby's node reboots, and commits continue without it. The primary's node fails when
 * the standby's container starts, so that the standby lacks acknowledged commits.
 */
export const killedWhileStandbyReboots: Fault = async (scene) => {
  const { lab, primary } = scene;
  const standby = targetOf(scene);
  await lab.kill(standby.node);
  // The standby must not catch up, however long it takes to kill the primary. The filter
  // disappears with the primary's container.
  await cutFromClusterNetwork(scene);
  // This returns once commits no longer wait for the standby.
  await inNode(lab, primary.node, `timeout 60 docker exec ${primary.container} ${COMMIT}`);
  await lab.start(standby.node);
  await waitFor("the standby's manager and container to return", 120_000, async () => {
    const hasQuorum = (await lab.status()).some(
      ({ name, manager }) => name === standby.node && manager === 'Reachable',
    );
    const containers = await scene.cluster.deployment.containers(
      serviceName(CLUSTER, standby.server),
    );
    return hasQuorum && containers.length > 0 ? true : undefined;
  });
  await lab.kill(primary.node);
  return () => lab.start(primary.node);
};

/** Kills the old primary while a switchover waits for the target to replay the remaining WAL. */
export const killedWhileStopping: Fault = async (scene) => {
  const { deployment } = scene.cluster;
  const target = targetOf(scene);
  const release = await deployment.holdReplay(CLUSTER, target.server);
  scene.cluster.promote(target.server);
  await deployment.untilPhase(CLUSTER, 'stopping');
  await killContainer(scene);
  return release;
};

/** Starts a switchover whose promotion takes this long, and returns once that has begun. */
async function beginSlowPromotion(scene: Scene, seconds: number): Promise<Actor> {
  const { deployment } = scene.cluster;
  const target = targetOf(scene);
  await inDataDirectory(
    scene,
    target,
    `echo "recovery_end_command = 'sleep ${seconds}'" >> postgresql.auto.conf`,
  );
  await deployment.asSuperuser(CLUSTER, target.server, 'select pg_reload_conf()');
  scene.cluster.promote(target.server);
  await deployment.untilPhase(CLUSTER, 'promoting');
  return target;
}

const inDataDirectory = ({ lab }: Scene, { node, server }: Actor, script: string): Promise<void> =>
  inNode(
    lab,
    node,
    `cd /var/lib/docker/volumes/pgswarm.${CLUSTER}.${server}.data/_data/pgdata; ${script}`,
  );

export const killedWhilePromoting: Fault = async (scene) => {
  const target = await beginSlowPromotion(scene, 15);
  await inDataDirectory(scene, target, `docker kill ${target.container}; ${REMOVE_DELAY}`);
  return null;
};

/** The target keeps reporting, but PostgreSQL cannot start without access to `pg_notify`. */
export const unstartableWhilePromoting: Fault = async (scene) => {
  const target = await beginSlowPromotion(scene, 15);
  await inDataDirectory(
    scene,
    target,
    `chmod 0 pg_notify; ${REMOVE_DELAY}; kill -QUIT ${target.postmasterPid}`,
  );
  return () => inDataDirectory(scene, target, 'chmod 700 pg_notify');
};

export const lostWhilePromoting: Fault = async (scene) => {
  const target = await beginSlowPromotion(scene, 15);
  await inDataDirectory(scene, target, REMOVE_DELAY);
  await scene.lab.kill(target.node);
  return () => scene.lab.start(target.node);
};

/** The target completes its promotion unseen, so its successor begins at the same LSN. */
export const isolatedWhilePromoting: Fault = async (scene) => {
  const target = await beginSlowPromotion(scene, 2);
  await scene.lab.cut(target.node);
  await inDataDirectory(scene, target, REMOVE_DELAY);
  return () => scene.lab.heal(target.node);
};

/** The primary's node fails while the manager without a server has no overlay network. */
export const killedBesideBrokenOverlay: Fault = async (scene) => {
  const { lab, primary, otherNodes } = scene;
  const spare = otherNodes.find((node) => node !== targetOf(scene).node)!;
  await lab.cutOverlay(spare);
  await waitFor('the operator leader to leave the broken node', 60_000, async () =>
    (await scene.cluster.deployment.leaderNode()) === spare ? undefined : true,
  );
  await lab.kill(primary.node);
  return async () => {
    await lab.heal(spare);
    await lab.start(primary.node);
  };
};

export function targetOf({ standbys }: Scene): Actor {
  const [target] = standbys;
  if (target === undefined) throw new Error('this fault needs a standby');
  return target;
}
