/** What administrators and their clean-up jobs do to a Swarm. */
import { serviceName } from '../../../src/core/base/names';
import { CONTAINER_REMOVED, POWER_LOST, type LastingFault } from './faults';

const NO_REPAIR = (): void => undefined;

const MISHAPS: readonly LastingFault[] = [
  {
    name: 'container killed and service removed',
    isMomentary: true,
    begin: ({ servers }, { swarm, cluster }) => {
      for (const { name, container } of servers) {
        container?.vanish();
        swarm.removeService(serviceName(cluster, name));
      }
      return NO_REPAIR;
    },
  },
  {
    name: 'rejoined with a new ID',
    isMomentary: true,
    begin: (node) => {
      node.rejoin();
      return NO_REPAIR;
    },
  },
  {
    name: "operator's image missing on the other nodes",
    sparesOperator: true,
    begin: (node, { nodes }) => {
      const others = nodes.filter((each) => each !== node);
      for (const each of others) each.setOperatorRejected(true);
      return () => {
        for (const each of others) each.setOperatorRejected(false);
      };
    },
  },
];

const ADMINISTRATION_FAULTS = [CONTAINER_REMOVED, POWER_LOST, ...MISHAPS];

const ROLLING_UPDATE_MS = 90_000;
const UPDATE_AFTER_MS = 1_000;
const DIAGNOSIS_MS = 20_000;

const OFF_SITE_VOLUME_LOST: LastingFault = {
  name: 'container killed while the off-site volume cannot be mounted',
  isMomentary: true,
  prepare: async (world) => {
    const remote = { secret: 'keys', volume: 'nas' };
    world.changeSpec((spec) => ({ ...spec, archive: { ...spec.archive, remote } }));
    await world.scheduler.runFor(ROLLING_UPDATE_MS);
  },
  begin: ({ container }, { nodes }) => {
    for (const { unmountable } of nodes) unmountable.add('nas');
    container?.vanish();
    return NO_REPAIR;
  },
};

const NODE_MISHAPS: readonly LastingFault[] = [
  {
    name: 'rejoined, leaving an entry with the same host name',
    isMomentary: true,
    begin: (node, { swarm }) => {
      const entry = swarm.nodes.find(({ id }) => id === node.id)!;
      swarm.obsoleteNodes.push({ ...entry, state: 'down', isManager: false, isSwarmLeader: false });
      node.rejoin();
      return NO_REPAIR;
    },
  },
  {
    name: 'paused before an image update',
    isMomentary: true,
    begin: (node, world) => {
      if (!node.isDrained && node.container !== null) {
        world.swarm.setNode(node.name, { availability: 'pause' });
      }
      world.scheduler.after(UPDATE_AFTER_MS, () =>
        world.changeSpec((spec) => ({ ...spec, image: 'pgswarm:next' })),
      );
      return NO_REPAIR;
    },
    cleanUp: ({ nodes }) => {
      for (const node of nodes) if (node.isPaused) node.fill();
    },
  },
];

const ALL_NEED_UPDATE: LastingFault = {
  name: 'no server can start PostgreSQL until the memory limit is raised',
  isMomentary: true,
  begin: (_, world) => {
    for (const server of world.nodes.flatMap(({ servers }) => servers)) {
      const { postgres } = server.volume;
      postgres.temper.isDiskFull = true;
      postgres.vanish();
      server.onUpdated = () => {
        postgres.temper.isDiskFull = false;
      };
    }
    for (const node of world.nodes) if (node.isPaused) node.fill();
    const reservations = { cpus: 0, memoryBytes: 0 };
    world.scheduler.after(DIAGNOSIS_MS, () =>
      world.changeSpec((spec) => {
        const limits = { cpus: 0, memoryBytes: (spec.resources?.limits.memoryBytes ?? 0) + 1e9 };
        return { ...spec, resources: { limits, reservations } };
      }),
    );
    return NO_REPAIR;
  },
};

/** Lower seeds keep the faults with which they were recorded. */
const FIRST_OFF_SITE_SEED = 20_000;
const FIRST_NODE_MISHAP_SEED = 30_000;
const FIRST_REPAIRING_UPDATE_SEED = 40_000;

/** Updates that must repair servers in the middle of a failover. */
export const REPAIRING_UPDATE_FAULTS = [CONTAINER_REMOVED, POWER_LOST, ALL_NEED_UPDATE];

export const listAdministrationFaults = (seed: number): readonly LastingFault[] => [
  ...ADMINISTRATION_FAULTS,
  ...(seed < FIRST_OFF_SITE_SEED ? [] : [OFF_SITE_VOLUME_LOST]),
  ...(seed < FIRST_NODE_MISHAP_SEED ? [] : NODE_MISHAPS),
  ...(seed < FIRST_REPAIRING_UPDATE_SEED ? [] : [ALL_NEED_UPDATE]),
];
