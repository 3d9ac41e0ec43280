/** Moves the leaders and the primary to the nodes that a cell requires, gracefully if possible. */
import { type ClusterState } from '../../src/core/model/state';
import { stateRecordName } from '../../src/core/base/names';
import { SWARM_LEADERSHIP_TRANSFER_LABEL } from '../../src/core/availability/failover/swarm-lead';
import { waitFor } from '../lab/shell';
import { type Cell, type Leaders } from './cells';
import { CLUSTER, type MatrixCluster, type Place } from './cluster';
import { captureScene, swarmLeader, type Scene } from './scene';

/** Elections have random winners, and a cell may need both leaders on one node. */
const triesMax = 16;
const armedMaxMs = 60_000;
const leaderMaxMs = 60_000;
/** The operators move Swarm leadership only after startup and 30 s of stability. */
const leadMovedMaxMs = 180_000;

/** Arranges the cluster for a cell and waits until it is stable and ready for failover. */
export async function arrange(cluster: MatrixCluster, cell: Cell): Promise<Scene> {
  // The operators would otherwise move the Swarm leader away from the required node.
  await cluster.deployment.letMoveSwarmLead(false);
  for (let tries = 1; tries <= triesMax; tries += 1) {
    const status = await cluster.settled();
    const problem = await rearrange(cluster, cell, status.primary);
    if (problem === null) {
      await waitUntilFailoverReady(cluster);
      if (cell.leaders?.swarm === 'moved') await leadMoved(cluster);
      if (cell.leaders?.operator === 'moved') {
        await waitForOperatorHandover(cluster, status.primary);
      }
      return captureScene(cluster, await cluster.settled());
    }
  }
  throw new Error(`${cell.name}: could not move the leaders to the required nodes`);
}

/** Performs one step of the arrangement. Returns null if the arrangement is complete. */
async function rearrange(
  cluster: MatrixCluster,
  { leaders = {} }: Cell,
  primary: string | null,
): Promise<string | null> {
  const { deployment, places, shape } = cluster;
  const { lab } = deployment;
  const nodes = { swarm: await swarmLeader(lab), operator: await deployment.leaderNode() };
  const isMisplaced = (which: keyof Leaders): boolean =>
    leaders[which] === 'spare' && places.some(({ node }) => node === nodes[which]);
  if (isMisplaced('swarm')) {
    await deposeSwarmLeader(cluster, nodes.swarm);
    return 'moved the Swarm leader';
  }
  const isRight = (place: Place): boolean =>
    !isMisplaced('operator') &&
    fits(leaders, nodes, place) &&
    (shape.smallVolumeMb === undefined || place.server === 'pg1');
  if (places.some((place) => place.server === primary && isRight(place))) return null;
  const better = places.find(isRight);
  if (better !== undefined) {
    await cluster.moveTo(better.server);
    return `moved the primary to ${better.server}`;
  }
  if (leaders.operator !== undefined) {
    await deployment.killLeader();
    return 'replaced the operator leader';
  }
  await deposeSwarmLeader(cluster, nodes.swarm);
  return 'moved the Swarm leader';
}

const fits = (
  leaders: Leaders,
  nodes: Readonly<Record<keyof Leaders, string>>,
  { node }: Place,
): boolean =>
  (['swarm', 'operator'] as const).every((which) => {
    const wanted = leaders[which];
    return wanted === undefined || ['here', 'moved'].includes(wanted) === (nodes[which] === node);
  });

/** Makes the operators move the Swarm leader off the primary's node, bypassing their cooldown. */
async function leadMoved({ deployment }: MatrixCluster): Promise<void> {
  const { lab } = deployment;
  const before = await swarmLeader(lab);
  for (const node of lab.nodes()) {
    await deployment
      .docker(['node', 'update', '--label-rm', SWARM_LEADERSHIP_TRANSFER_LABEL, node])
      .catch(() => null);
  }
  await deployment.letMoveSwarmLead(true);
  await waitFor('the operators to move the Swarm leader', leadMovedMaxMs, async () => {
    const managers = (await lab.status()).map(({ manager }) => manager);
    const areComplete = managers.every((each) => each === 'Leader' || each === 'Reachable');
    return areComplete && (await swarmLeader(lab)) !== before ? true : undefined;
  });
}

async function waitForOperatorHandover(
  { deployment, places }: MatrixCluster,
  primary: string | null,
): Promise<void> {
  const node = places.find(({ server }) => server === primary)?.node;
  await waitFor("operator leadership to leave the primary's node", leaderMaxMs, async () =>
    (await deployment.leaderNode()) === node ? undefined : true,
  );
}

/** Demotes the Swarm leader temporarily to force a leadership transfer. */
async function deposeSwarmLeader({ deployment }: MatrixCluster, leader: string): Promise<void> {
  await deployment.docker(['node', 'demote', leader]);
  await waitFor('another node to lead the Swarm', leaderMaxMs, async () =>
    (await swarmLeader(deployment.lab)) === leader ? undefined : true,
  );
  // A promotion that overtakes the demotion can leave the node a worker.
  await waitFor(`${leader} to become a worker`, leaderMaxMs, async () => {
    const format = '{{.Swarm.ControlAvailable}}';
    const { stdout } = await deployment.lab.exec(leader, ['docker', 'info', '--format', format]);
    return stdout.trim() === 'false' ? true : undefined;
  });
  await deployment.docker(['node', 'promote', leader]);
  await deployment.lab.repair();
}

/** Waits until every standby is eligible for failover and, if configured, synchronous. */
async function waitUntilFailoverReady({ deployment, shape }: MatrixCluster): Promise<void> {
  await waitFor('every standby to be a safe candidate', armedMaxMs, async () => {
    const state = await deployment.record<ClusterState>(stateRecordName(CLUSTER));
    const standbys = shape.servers - 1;
    const isGuaranteed = shape.sync === 'none' || state.sync.guaranteed?.names.length === standbys;
    return state.contract?.peers.length === standbys && isGuaranteed && state.change === null
      ? true
      : undefined;
  });
}
