/** What administrators and their clean-up jobs do to a Swarm. */
import { serviceName } from '../../../src/core/names';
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

export const ADMINISTRATION_FAULTS = [CONTAINER_REMOVED, POWER_LOST, ...MISHAPS];
