/** Moves the Swarm leadership away from nodes that run a primary, if the user has enabled this. */
import { type Log } from '../adapters/log';
import { messageOf } from '../core/errors';
import { leadMove } from '../core/failover/swarm-lead';
import { type NodeSeen } from '../core/observation';

export interface SwarmLeadPorts {
  /** Whether new moves may start. An interrupted move is completed regardless. */
  readonly isWanted: boolean;
  /** Demotes the Swarm leader to a worker, then promotes it to a manager again. */
  readonly move: (nodeId: string) => Promise<void>;
  /** Completes an interrupted move by promoting the node. */
  readonly finish: (nodeId: string) => Promise<void>;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

export class SwarmLead {
  readonly #ports: SwarmLeadPorts;
  #isMoving = false;

  constructor(ports: SwarmLeadPorts) {
    this.#ports = ports;
  }

  /**
   * Called periodically by the leading operator. `isQuiet` means that no change is in progress or
   * has happened recently.
   */
  async consider(
    nodes: readonly NodeSeen[],
    primaryNodes: ReadonlySet<string>,
    isQuiet: boolean,
  ): Promise<void> {
    if (this.#isMoving) return;
    const mayBegin = isQuiet && this.#ports.isWanted;
    const now = new Date().toISOString();
    const move = leadMove(nodes, primaryNodes, { mayBegin, now });
    if (move === null) return;
    this.#isMoving = true;
    const { log } = this.#ports;
    const { hostname: node, id } = move.node;
    try {
      if (move.kind === 'finish') await this.#ports.finish(id);
      else {
        log.info('Transferring the Swarm leadership away from a node that runs a primary', {
          node,
        });
        await this.#ports.move(id);
      }
      log.info('Promoted the node back to Swarm manager', { node });
    } catch (error) {
      log.warn('Could not transfer the Swarm leadership', { node, message: messageOf(error) });
    } finally {
      this.#isMoving = false;
    }
  }
}
