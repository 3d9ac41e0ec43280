/** Faults that occur during another operation or on top of another failure. */
import { serviceName } from '../../src/core/names';
import { CLUSTER } from './cluster';
import { inNode, killContainer, stopReplication, type Fault } from './faults';
import { type Actor, type Scene } from './scene';

/** The default of `failover.maxLag`. */
const lagBytesMax = 16 * 1024 * 1024;
const FILLER = 'create table filler as select generate_series(1, 600000) n';
const settingsFile = '/var/lib/pgswarm/data/pgdata/postgresql.auto.conf';
const slowEnd = `recovery_end_command = 'sleep 15'`;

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

/** Slows down the target's promotion and kills its container during it. */
export const killedWhilePromoting: Fault = async (scene) => {
  const { deployment } = scene.cluster;
  const target = targetOf(scene);
  const service = serviceName(CLUSTER, target.server);
  const change = `cp ${settingsFile} /tmp/before && echo "${slowEnd}" >> ${settingsFile}`;
  await deployment.inside(service, ['sh', '-c', change]);
  await deployment.asSuperuser(CLUSTER, target.server, 'select pg_reload_conf()');
  scene.cluster.promote(target.server);
  await deployment.untilPhase(CLUSTER, 'promoting');
  // The saved settings file is lost with the container, so remove the line directly on the volume.
  const script = `docker kill ${target.container}
    volume=$(docker volume inspect -f '{{.Mountpoint}}' pgswarm.${CLUSTER}.${target.server}.data)
    sed -i '/recovery_end_command/d' $volume/pgdata/postgresql.auto.conf`;
  await inNode(scene.lab, target.node, script);
  return null;
};

export function targetOf({ standbys }: Scene): Actor {
  const [target] = standbys;
  if (target === undefined) throw new Error('this fault needs a standby');
  return target;
}
