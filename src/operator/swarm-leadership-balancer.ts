/**
 * Transfers Swarm leadership away from nodes that run a primary, if the user has enabled this
 * feature.
 */
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/errors';
import { planSwarmLeadershipTransfer } from '../core/failover/swarm-lead';
import { type ObservedNode } from '../core/observation';

export interface SwarmLeadershipBalancerPorts {
  /** Whether new leadership transfers may start. An interrupted transfer is always completed. */
  readonly isEnabled: boolean;
  /** Demotes the Swarm leader to a worker, then promotes it to a manager again. */
  readonly move: (nodeId: string) => Promise<void>;
  /** Completes an interrupted transfer by promoting the node back to manager. */
  readonly finish: (nodeId: string) => Promise<void>;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

export class SwarmLeadershipBalancer {
  readonly #ports: SwarmLeadershipBalancerPorts;
  #isMoving = false;

  constructor(ports: SwarmLeadershipBalancerPorts) {
    this.#ports = ports;
  }

  /**
   * Transfers Swarm leadership if needed. The operator leader calls this periodically. `isQuiet`
   * means that the clusters have no ongoing or recent changes.
   */
  async transferIfNeeded(
    nodes: readonly ObservedNode[],
    primaryNodes: ReadonlySet<string>,
    isQuiet: boolean,
  ): Promise<void> {
    if (this.#isMoving) return;
    const mayStartTransfer = isQuiet && this.#ports.isEnabled;
    const now = new Date().toISOString();
    const move = planSwarmLeadershipTransfer(nodes, primaryNodes, { mayStartTransfer, now });
    if (move === null) return;
    this.#isMoving = true;
    const { log } = this.#ports;
    const { hostname: node, id } = move.node;
    try {
      if (move.kind === 'finish') await this.#ports.finish(id);
      else {
        log.info('Transferring Swarm leadership away from a node that hosts a primary', {
          node,
        });
        await this.#ports.move(id);
      }
      log.info('Promoted the node back to Swarm manager', { node });
    } catch (error) {
      log.warn('Could not transfer Swarm leadership', { node, message: errorMessage(error) });
    } finally {
      this.#isMoving = false;
    }
  }
}
