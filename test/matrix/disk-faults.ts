/** Hung disks, I/O errors and power loss. These faults require a cluster on loop disks. */
import { archiveVolumeName, dataVolumeName } from '../../src/core/base/names';
import { CLUSTER } from './cluster';
import { targetOf } from './compound-faults';
import { cutFromOperatorsAndStandbys, inNode, type Fault } from './faults';
import { checksumQuery, SAMPLE_TABLE } from './rows';
import { type Actor, type Scene } from './scene';

const WAIT = ['--wait', '180'];
/** How much a program must have written before the power is cut. */
const WRITTEN_BYTES_MIN = 2 ** 20;

/** Swarm restarts a standby. A fault that returns null is expected to restart the primary. */
const noRepair = (): Promise<void> => Promise.resolve();

const diskFault =
  (kind: 'hang' | 'fail', volumeOf: (scene: Scene) => string): Fault =>
  async (scene) => {
    const volume = volumeOf(scene);
    await scene.lab.disks[kind](volume);
    return () => scene.lab.disks.repair(volume);
  };

const primaryData = ({ primary }: Scene): string => dataVolumeName(CLUSTER, primary.server);
const primaryArchive = ({ primary }: Scene): string => archiveVolumeName(CLUSTER, primary.server);
const standbyData = (scene: Scene): string => dataVolumeName(CLUSTER, targetOf(scene).server);

export const hangData = diskFault('hang', primaryData);
export const failData = diskFault('fail', primaryData);
export const hangArchive = diskFault('hang', primaryArchive);
export const failArchive = diskFault('fail', primaryArchive);
export const hangStandby = diskFault('hang', standbyData);

export const powerOffAllNodes: Fault = async ({ lab }) => {
  await lab.powerOff(lab.nodes());
  return async () => {
    await Promise.all(lab.nodes().map((node) => lab.start(node)));
  };
};

/** Interrupts a second backup, and then restores from the same server's archive. */
export const powerLossDuringBackup: Fault = async (scene) => {
  const { deployment } = scene.cluster;
  const target = targetOf(scene);
  const options = [CLUSTER, '--server', target.server, ...WAIT];
  await deployment.mustPgswarm('backup', ...options);
  await Promise.all([
    cutPowerDuring(scene, target, 'pg_basebackup .*/incoming/'),
    // The backup may either fail or be retried.
    deployment.pgswarm('backup', ...options),
  ]);
  await scene.cluster.settled();
  await deployment.mustPgswarm('restore', ...options, '--preview', '--latest');
  const query = checksumQuery(SAMPLE_TABLE);
  const rows = await deployment.mustPgswarm('psql', CLUSTER, '--preview', '--', '-qAtc', query);
  await deployment.mustPgswarm('restore', CLUSTER, '--end-preview');
  if (rows.trim() !== (await deployment.sql(CLUSTER, query))) {
    throw new Error(`the rows restored on ${target.server} differ from the primary's: ${rows}`);
  }
  return noRepair;
};

/** The target is the end of WAL, so every acknowledged write must survive the restore. */
export const powerLossDuringRestore: Fault = async (scene) => {
  const { deployment } = scene.cluster;
  await deployment.mustPgswarm('backup', CLUSTER, '--server', scene.primary.server, ...WAIT);
  await Promise.all([
    cutPowerDuring(scene, scene.primary, 'tar .*/pgdata.new'),
    deployment.mustPgswarm('restore', CLUSTER, '--latest', '--yes', ...WAIT),
  ]);
  return async () => {
    await deployment.mustPgswarm('restore', CLUSTER, '--accept', '--yes', ...WAIT);
  };
};

/** Isolates the primary so that its WAL diverges, and interrupts the rewind that follows. */
export const powerLossDuringRewind: Fault = async (scene) => {
  const reconnect = await cutFromOperatorsAndStandbys(scene);
  return async () => {
    await Promise.all([cutPowerDuring(scene, scene.primary, 'pg_rewind '), reconnect?.()]);
  };
};

export const powerLossDuringClone: Fault = async (scene) => {
  const target = targetOf(scene);
  const { deployment } = scene.cluster;
  await Promise.all([
    cutPowerDuring(scene, target, 'pg_basebackup .*/pgdata.new'),
    deployment.mustPgswarm('reclone', CLUSTER, target.server, '--replace-data', '--yes'),
  ]);
  return noRepair;
};

/**
 * Waits until a matching program has written part of its output, and cuts the server's power. The
 * program is suspended first, so it cannot finish. The node keeps running.
 */
async function cutPowerDuring({ lab }: Scene, server: Actor, pattern: string): Promise<void> {
  const { node, container, managerPid } = server;
  await inNode(
    lab,
    node,
    `timeout 120 sh -c '
      until pid=$(pgrep -o -P ${managerPid} -f "^[^ ]*${pattern}") &&
        [ "$(sed -n "s/^wchar: //p" /proc/$pid/io)" -gt ${WRITTEN_BYTES_MIN} ] && kill -STOP $pid
      do sleep 0.01; done'
    docker pause ${container}`,
  );
  await lab.disks.discardUnsyncedWrites(node);
  await inNode(lab, node, `docker kill ${container}`);
}
