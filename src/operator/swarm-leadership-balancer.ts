/**
 * Transfers Swarm leadership away from nodes that run a primary or its only standby, if the user has
 * enabled this feature.
 */
import { type Log } from '../adapters/log';
import { errorMessage } from '../core/base/errors';
import { type ClusterWarning } from '../core/reporting/conditions/warnings';
import {
  describeRoleChangeRisk,
  findDemotionObstacle,
  type Workloads,
} from '../core/reporting/doctor/other-services';
import { lacksManagerFaultTolerance } from '../core/reporting/what-if/quorum-loss';
import {
  adviseOnSwarmLeader,
  findSwarmLeaderOnPrimaryNode,
  planSwarmLeadershipTransfer,
} from '../core/availability/failover/swarm-lead';
import { type ObservedNode } from '../core/model/observation';

export interface SwarmLeadershipBalancerPorts {
  /** Whether new leadership transfers may start. An interrupted transfer is always completed. */
  readonly isEnabled: boolean;
  /** Demotes the Swarm leader to a worker, then promotes it to a manager again. */
  readonly move: (nodeId: string) => Promise<void>;
  /** Completes an interrupted transfer by promoting the node back to manager. */
  readonly finish: (nodeId: string) => Promise<void>;
  readonly workloads: () => Promise<Workloads>;
  /** Whether a command such as `pgswarm psql` runs in the node's operator, which a demotion stops. */
  readonly runsCommands: (hostname: string) => Promise<boolean>;
  readonly nowMs: () => number;
  readonly log: Pick<Log, 'info' | 'warn'>;
}

/** Listing every task is expensive on a large Swarm. */
const CHECK_INTERVAL_MS = 30_000;

export class SwarmLeadershipBalancer {
  readonly #ports: SwarmLeadershipBalancerPorts;
  #isMoving = false;
  #checkedAtMs = -Infinity;
  #advice: string | null = null;
  #roleChangeRisk: string | null = null;

  constructor(ports: SwarmLeadershipBalancerPorts) {
    this.#ports = ports;
  }

  /** What can be done about a primary on the Swarm leader's node; null until that is known. */
  get advice(): string | null {
    return this.#advice;
  }

  /** Accompanies the advice to add managers. */
  warnings(): readonly ClusterWarning[] {
    const message = this.#roleChangeRisk;
    return message === null ? [] : [{ reason: 'ServicesUnpinned', message }];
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
    const lead = findSwarmLeaderOnPrimaryNode(nodes, primaryNodes);
    const { log } = this.#ports;
    const node = move?.node.hostname;
    this.#isMoving = true;
    try {
      if (move?.kind === 'finish') await this.#ports.finish(move.node.id);
      else if ((await this.#checkOtherServices(nodes, lead, move !== null)) && move !== null) {
        log.info(
          'Transferring Swarm leadership away from a node that hosts a primary or its only standby',
          { node },
        );
        await this.#ports.move(move.node.id);
      } else return;
      log.info('Promoted the node back to Swarm manager', { node });
    } catch (error) {
      const attempted = move === null ? 'list the other services' : 'transfer Swarm leadership';
      log.warn(`Could not ${attempted}`, { node, message: errorMessage(error) });
    } finally {
      this.#isMoving = false;
    }
  }

  /** Updates the advice. Returns true only if this very check found that a demotion harms nothing. */
  async #checkOtherServices(
    nodes: readonly ObservedNode[],
    lead: ObservedNode | null,
    isMoveDue: boolean,
  ): Promise<boolean> {
    const { isEnabled, nowMs, runsCommands } = this.#ports;
    const needsManagers = nodes.length > 0 && lacksManagerFaultTolerance(nodes);
    if (!needsManagers) this.#roleChangeRisk = null;
    if (lead === null) this.#advice = null;
    if (lead === null && !needsManagers) return false;
    if (nowMs() - this.#checkedAtMs < CHECK_INTERVAL_MS) return false;
    this.#checkedAtMs = nowMs();
    const workloads = await this.#ports.workloads();
    if (lead === null) {
      this.#roleChangeRisk = describeRoleChangeRisk(workloads);
      return false;
    }
    const obstacle =
      findDemotionObstacle(workloads, lead.id) ??
      (isMoveDue && (await runsCommands(lead.hostname))
        ? "a command such as `pgswarm psql` is running in that node's operator"
        : null);
    this.#advice = adviseOnSwarmLeader(isEnabled, obstacle);
    return obstacle === null;
  }
}
