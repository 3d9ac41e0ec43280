/** Looks up containers, processes and leaders in advance, so that injecting a fault is fast. */
import { type ClusterStatus } from '../../src/core/reporting/status';
import { serviceName } from '../../src/core/base/names';
import { type Lab } from '../lab/lab';
import { waitFor } from '../lab/shell';
import { CLUSTER, type MatrixCluster, type Place } from './cluster';

const leaderMaxMs = 60_000;

/** A running server, with the ids of its processes on its node. */
export interface Actor extends Place {
  readonly container: string;
  readonly managerPid: number;
  readonly postmasterPid: number;
  /** The container's addresses on all networks. */
  readonly addresses: readonly string[];
  /** `host:port` as clients know it. */
  readonly published: string;
}

export interface Scene {
  readonly cluster: MatrixCluster;
  readonly lab: Lab;
  /** The term before the fault. */
  readonly term: number;
  readonly primary: Actor;
  readonly standbys: readonly Actor[];
  /** Nodes of the lab other than the primary's. */
  readonly otherNodes: readonly string[];
  /** The node of the operator leader. */
  readonly operatorLeader: string;
  readonly swarmLeader: string;
}

/** Captures the topology of a stable cluster. */
export async function captureScene(cluster: MatrixCluster, status: ClusterStatus): Promise<Scene> {
  const { deployment } = cluster;
  const { lab } = deployment;
  const actors = await Promise.all(cluster.places.map((place) => actorAt(cluster, status, place)));
  const primary = actors.find(({ server }) => server === status.primary);
  if (primary === undefined) throw new Error(`${CLUSTER} has no primary`);
  return {
    cluster,
    lab,
    term: status.term,
    primary,
    standbys: actors.filter((actor) => actor !== primary),
    otherNodes: lab.nodes().filter((node) => node !== primary.node),
    operatorLeader: await deployment.leaderNode(),
    swarmLeader: await swarmLeader(lab),
  };
}

/** Returns the Swarm leader, waiting for any election caused by an earlier fault. */
export async function swarmLeader(lab: Lab): Promise<string> {
  return waitFor('the Swarm to have a leader', leaderMaxMs, async () => {
    const leader = (await lab.status()).find(({ manager }) => manager === 'Leader');
    return leader?.name;
  });
}

async function actorAt(
  cluster: MatrixCluster,
  status: ClusterStatus,
  place: Place,
): Promise<Actor> {
  const { lab } = cluster.deployment;
  const service = serviceName(CLUSTER, place.server);
  const script = `c=$(docker ps -q --filter label=com.docker.swarm.service.name=${service})
    echo $c
    docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}' $c
    docker top $c -eo pid,args`;
  const { stdout, stderr } = await lab.exec(place.node, ['sh', '-c', script]);
  const [container = '', addresses = '', , ...processes] = stdout.split('\n');
  const pidOf = (pattern: RegExp): number => {
    const line = processes.find((process) => pattern.test(process.trim()));
    if (line === undefined) {
      throw new Error(`could not find the expected processes of ${service}: ${stderr}${stdout}`);
    }
    return Number.parseInt(line, 10);
  };
  return {
    ...place,
    container,
    managerPid: pidOf(/^\d+ +\S*node .*main\.js instance/),
    postmasterPid: pidOf(/^\d+ +\S*postgres +-D/),
    addresses: addresses.trim().split(/\s+/),
    published: status.servers.find(({ name }) => name === place.server)?.address ?? '',
  };
}
