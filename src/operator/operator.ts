/**
 * The operator leader runs one controller for each cluster in the store. A follower redirects
 * callers to the leader.
 */
import { type AssignmentPollRequest } from '../adapters/control/server';
import { type ClusterObservation } from '../core/model/observation';
import { OperatingError, errorMessage } from '../core/base/errors';
import { buildClusterSummary, type DashboardData } from '../core/reporting/overview';
import { type ObservedNode } from '../core/model/observation';
import { hasClusterPrefix, type KeyFingerprints } from '../core/base/names';
import {
  updateLeadershipTransferAttempts,
  findPreferredLeaderNode,
  isLeadershipTransferDue,
  LEADERSHIP_TRANSFER_QUIET_PERIOD_MS,
  listCriticalNodes,
  listNodesToAvoid,
  type LeadershipTransferAttempts,
  topologyKey,
  trackTopologyStability,
  type TopologyStability,
} from '../core/availability/failover/placement';
import {
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../core/model/protocol';
import { type ClusterView } from '../core/model/situation';
import { type SpecRecord } from '../core/model/spec/spec';
import { type GitSourceProblem, type ClusterStatus } from '../core/reporting/status';
import { type SwarmLeadershipBalancer } from './swarm-leadership-balancer';
import { ClusterController, type ControllerPorts } from './cluster/controller';
import { type ClusterStatuses } from '../core/reporting/notifications/ledger';
import { listOverlayFaults } from '../core/reporting/doctor/overlay-faults';
import { isCutOff, type OverlayView } from '../core/availability/overlay/links';
import {
  findNextOperator,
  findOutage,
  findResignation,
  isCommitting,
  turnDurationMs,
  type Resignation,
  type TurnsTaken,
} from '../core/availability/overlay/resignation';
import { setTimeout as sleep } from 'node:timers/promises';
import pMap from 'p-map';

/** The interval for listing store records in the absence of Docker events. */
const LIST_EVERY_MS = 10_000;
/** Shorter than the timeout with which a follower forwards a request. */
const INFORMED_TIMEOUT_MS = 3_000;
const INFORMED_POLL_MS = 50;
/** Maximum number of clusters taken over concurrently. */
const TAKEOVER_CONCURRENCY = 8;

export interface OperatorPorts extends Omit<
  ControllerPorts,
  'isLeading' | 'leadingLeftMs' | 'onDeleted'
> {
  readonly leadership: {
    isLeading(): boolean;
    leftMs(): number;
    leaderAddress(): string | null;
    wasNamed?(): boolean;
    recordEpoch?(epoch: number): void;
    handOver(node: string, isStillEligible: () => boolean): void;
    resign(resignation: Resignation): void;
  };
  /** Transfers Swarm leadership away from primaries. Omit it to disable such transfers. */
  readonly swarmLead?: Pick<SwarmLeadershipBalancer, 'transferIfNeeded'>;
  /** The clusters that have services but no records. */
  readonly unrecordedClusters?: () => readonly string[];
  /** Host name of the operator's node. */
  readonly node: string;
}

/** The response to the CLI's cluster query. Times in `observation` are compared with `nowMs`. */
export interface ClusterStatusResponse {
  readonly status: ClusterStatus | null;
  readonly observation: ClusterObservation;
  /** The leader's monotonic clock reading when the response was created. */
  readonly nowMs: number;
  /** The cluster's key fingerprints, or null if it has no keys yet. */
  readonly fingerprints?: KeyFingerprints | null;
}

const SPEC_RECORD = /^pgswarm\.(?<cluster>[^.]+)\.spec$/;

export class Operator {
  readonly #ports: OperatorPorts;
  readonly #controllers = new Map<string, ClusterController>();
  #epoch: number | null = null;
  #haveLeasesExpired = false;
  /**
   * The cluster names from the latest listing of the store, or null if the store has not been
   * listed since this operator became the leader.
   */
  #storedClusters: Set<string> | null = null;
  #stablePeriod: TopologyStability | null = null;
  #handoverAttempts: LeadershipTransferAttempts | null = null;
  #resignations: LeadershipTransferAttempts | null = null;
  #sourceWarnings: readonly GitSourceProblem[] = [];
  #overlay: OverlayView | null = null;
  #turn: TopologyStability | null = null;
  #turnsTaken: TurnsTaken | null = null;
  /** Whether this leader was named although it was cut off, so that resigning is unlikely to help. */
  #isLastResort = false;
  #listTimer: NodeJS.Timeout | null = null;

  constructor(ports: OperatorPorts) {
    this.#ports = ports;
  }

  /**
   * Takes over all clusters. Each state record is rewritten with the new epoch, so that any delayed
   * write from the previous leader fails.
   */
  async startLeading(epoch: number, haveLeasesExpired: boolean): Promise<void> {
    this.#epoch = epoch;
    this.#haveLeasesExpired = haveLeasesExpired;
    this.#stablePeriod = null;
    this.#turn = null;
    const { clock, leadership } = this.#ports;
    const nowMs = clock.monotonicMs();
    this.#isLastResort =
      this.#overlay !== null && isCutOff(this.#overlay) && leadership.wasNamed?.() === true;
    this.#handoverAttempts = updateLeadershipTransferAttempts(this.#handoverAttempts, nowMs);
    // An operator that has just resigned in vain must now lead for long enough to fail over.
    if (this.#isLastResort || !isLeadershipTransferDue(this.#resignations, nowMs)) {
      this.#resignations = { count: this.#resignations?.count ?? 1, lastMs: nowMs };
    }
    this.#storedClusters = null;
    await this.#list();
  }

  /** Stops all controllers, because another operator may now be the leader. */
  stopLeading(): void {
    this.#epoch = null;
    this.#sourceWarnings = [];
    if (this.#listTimer !== null) clearTimeout(this.#listTimer);
    for (const controller of this.#controllers.values()) controller.stop();
    this.#controllers.clear();
  }

  /** Resigns if another operator may be better connected. See `OverlayMonitorPorts.onView`. */
  noticeOverlay(view: OverlayView, isConfirmed: boolean): void {
    this.#overlay = view;
    for (const controller of this.#controllers.values()) controller.noticeOverlay(view);
    if (this.#isLeading()) this.#takeTurns(view);
    if (listOverlayFaults(view).length === 0) {
      this.#resignations = updateLeadershipTransferAttempts(this.#resignations, view.nowMs);
      return;
    }
    if (!isConfirmed || !this.#isLeading() || this.#storedClusters === null) return;
    if (this.#isLastResort && this.#turn !== null) return;
    // The successor depends on where the primaries run, which a new leader must learn first.
    if (this.#controllers.size > 0 && this.#nodes().length === 0) return;
    const ids = this.#views().map((each) => each?.primary?.nodeId);
    const hosts = this.#nodes().flatMap(({ id, hostname }) => (ids.includes(id) ? [hostname] : []));
    const resignation = findResignation(view, hosts);
    if (resignation === null || !isLeadershipTransferDue(this.#resignations, view.nowMs)) return;
    this.#resignations = { count: (this.#resignations?.count ?? 0) + 1, lastMs: view.nowMs };
    this.#ports.leadership.resign(resignation);
  }

  /** Makes way for the next operator while no cluster commits and running servers are unheard. */
  #takeTurns(overlay: OverlayView): void {
    const controllers = [...this.#controllers.values()];
    const isServing =
      this.#storedClusters?.size === 0 ||
      controllers.some(({ view }) => view !== null && isCommitting(view));
    if (isServing) this.#turnsTaken = null;
    const outage = isServing ? null : findOutage(controllers.length === 0 ? [null] : this.#views());
    this.#turn = trackTopologyStability(this.#turn, outage?.attempt ?? null, overlay.nowMs);
    const successor = findNextOperator(overlay);
    if (outage === null || this.#turn === null || successor === undefined) return;
    const { symptoms } = outage;
    const count = this.#turnsTaken?.symptoms === symptoms ? this.#turnsTaken.count : 0;
    if (overlay.nowMs - this.#turn.sinceMs < turnDurationMs(outage, count)) return;
    this.#turn = { ...this.#turn, sinceMs: overlay.nowMs };
    this.#turnsTaken = { symptoms, count: count + 1 };
    this.#ports.leadership.resign({
      successor,
      because: 'No cluster commits, and this operator does not hear from every running server.',
    });
  }

  /** Handles a Docker event. */
  changed(what: { readonly type: string; readonly name: string }): void {
    if (this.#epoch === null) return;
    if (what.type !== 'config') {
      for (const controller of this.#affectedControllers(what)) controller.reconcile('swarm');
      return;
    }
    const cluster = SPEC_RECORD.exec(what.name)?.groups?.['cluster'];
    if (cluster === undefined) return;
    const controller = this.#controllers.get(cluster);
    if (controller === undefined) void this.#takeOver(cluster);
    else controller.reconcile('records');
  }

  /**
   * Returns the controllers affected by an event. A cluster's own service or secret affects only
   * that cluster; any other object may affect them all.
   */
  #affectedControllers({
    type,
    name,
  }: {
    readonly type: string;
    readonly name: string;
  }): ClusterController[] {
    const all = [...this.#controllers.values()];
    if (type !== 'service' && type !== 'secret') return all;
    const own = all.filter(({ cluster }) => hasClusterPrefix(cluster, name));
    return own.length === 0 ? all : own;
  }

  report(report: Report): HeartbeatResponse | NotLeaderResponse {
    this.#ports.leadership.recordEpoch?.(report.currentAssignment?.leaderEpoch ?? 0);
    const answer = this.#isLeading() ? this.#controllers.get(report.cluster)?.report(report) : null;
    return answer ?? { notLeader: true, leader: this.#ports.leadership.leaderAddress() };
  }

  async waitForChange(
    cluster: string,
    request: AssignmentPollRequest,
    signal: AbortSignal,
  ): Promise<HeartbeatResponse | null> {
    const controller = this.#controllers.get(cluster);
    await controller?.waitForChange(request, signal);
    return this.#isLeading() ? (controller?.changedAssignment(request) ?? null) : null;
  }

  /**
   * Returns the UID from which the cluster's keys are derived, or null if this operator does not
   * manage the cluster.
   */
  uidOf(cluster: string): string | null {
    return this.#controllers.get(cluster)?.uid ?? null;
  }

  controller(cluster: string): ClusterController {
    const controller = this.#controllers.get(cluster);
    if (controller !== undefined) return controller;
    if (this.#storedClusters?.has(cluster) !== false) {
      const message = `the operator leader has not started managing the cluster ${cluster} yet`;
      throw new OperatingError('transient', 'TakingOver', message);
    }
    const known = this.clusters().join(', ') || 'none';
    throw new OperatingError(
      'refused',
      'UnknownCluster',
      `the cluster ${cluster} does not exist; existing clusters: ${known}`,
    );
  }

  /** Returns the sorted names of the clusters that this operator manages. */
  clusters(): readonly string[] {
    return [...this.#controllers.keys()].toSorted();
  }

  /** Returns null until the store has been listed. */
  statuses(): ClusterStatuses | null {
    if (!this.#isLeading() || this.#storedClusters === null) return null;
    const names = [
      ...this.#storedClusters,
      ...this.clusters(),
      ...(this.#ports.unrecordedClusters?.() ?? []),
    ];
    return new Map(names.map((name) => [name, this.informedStatus(name)]));
  }

  /** Returns null while the status is unknown because this operator has only just taken over. */
  informedStatus(cluster: string): ClusterStatus | null {
    const controller = this.#controllers.get(cluster);
    return controller === undefined || controller.isAwaitingReports ? null : controller.status();
  }

  /** Like `informedStatus`, but first waits briefly for the reports. */
  async informedView(cluster: string): Promise<ClusterView | null> {
    await this.untilInformed(cluster);
    const controller = this.#controllers.get(cluster);
    return controller === undefined || controller.isAwaitingReports ? null : controller.view;
  }

  /** Waits briefly for the first reports to a new leader, from one cluster or from all. */
  async untilInformed(cluster: string | null): Promise<void> {
    const { clock } = this.#ports;
    const deadlineMs = clock.monotonicMs() + INFORMED_TIMEOUT_MS;
    const isAwaited = (): boolean =>
      (this.#isLeading() && this.#storedClusters === null) ||
      [...this.#controllers.values()].some(
        (each) => (cluster ?? each.cluster) === each.cluster && each.isAwaitingReports,
      );
    while (isAwaited() && clock.monotonicMs() < deadlineMs) await sleep(INFORMED_POLL_MS);
  }

  /** Records why a cluster's file was rejected. A null message clears the error. */
  refuseSpec(cluster: string | null, message: string | null, source: 'git' | 'folder'): void {
    if (cluster !== null) this.#controllers.get(cluster)?.refuseSpec(message, source);
  }

  /** Records a problem with a cluster's Git source. Passing null clears the problem. */
  setSourceProblem(cluster: string, problem: GitSourceProblem | null): void {
    this.#controllers.get(cluster)?.setSourceProblem(problem);
  }

  /** Records a problem with the Git source that concerns no existing cluster. Null clears it. */
  setSourceWarning(warning: GitSourceProblem | null): void {
    this.#sourceWarnings = warning === null ? [] : [warning];
  }

  /** Returns the current spec from the controller's cache. */
  specRecord(cluster: string): SpecRecord | null {
    return this.#controllers.get(cluster)?.spec?.value ?? null;
  }

  /** Notifies a cluster's controller that its records have changed. */
  written(cluster: string): void {
    this.#controllers.get(cluster)?.reconcile('records');
  }

  getStatus(cluster: string): ClusterStatusResponse {
    const controller = this.controller(cluster);
    return {
      status: controller.status(),
      observation: controller.observation(),
      nowMs: this.#ports.clock.monotonicMs(),
      fingerprints:
        controller.uid === null ? null : this.#ports.fingerprints(cluster, controller.uid),
    };
  }

  /**
   * Returns the data for the web UI. If the name is empty and only one cluster exists, that
   * cluster is selected.
   */
  overview(cluster: string): DashboardData {
    const names = this.clusters();
    const [only, ...others] = names;
    const chosen = cluster === '' && others.length === 0 ? only : cluster;
    return {
      at: this.#ports.clock.now().toISOString(),
      clusters: names.map((name) => buildClusterSummary(name, this.controller(name).status())),
      cluster: this.#controllers.get(chosen ?? '')?.detail() ?? null,
    };
  }

  #isLeading(): boolean {
    return this.#epoch !== null && this.#ports.leadership.isLeading();
  }

  async #list(): Promise<void> {
    if (this.#listTimer !== null) clearTimeout(this.#listTimer);
    try {
      const records = await this.#ports.store.list();
      const clusters = records.flatMap(
        ({ name }) => SPEC_RECORD.exec(name)?.groups?.['cluster'] ?? [],
      );
      this.#ports.journal?.removeExpired(clusters);
      this.#storedClusters = new Set(clusters);
      // Each takeover requires a Raft write, and the cluster is unmanaged until it completes.
      await pMap(clusters, (name) => this.#takeOver(name), { concurrency: TAKEOVER_CONCURRENCY });
    } catch (error) {
      this.#ports.log.warn('Could not list the records in the Swarm store; retrying', {
        message: errorMessage(error),
      });
    }
    if (this.#epoch === null) return;
    this.#listTimer = setTimeout(() => void this.#list(), LIST_EVERY_MS);
    this.#considerHandover();
  }

  /**
   * Transfers leadership to an operator on a more suitable node. The transfer is postponed until
   * the clusters have been stable for a while, because no operator makes decisions while it is in
   * progress. A transfer can take several seconds if it coincides with a Raft election, which may
   * happen just after a node or the network recovers.
   */
  #considerHandover(): void {
    const { clock, node, leadership } = this.#ports;
    const nowMs = clock.monotonicMs();
    const now = trackTopologyStability(this.#stablePeriod, this.#topology(), nowMs);
    this.#stablePeriod = now;
    const critical = listCriticalNodes(this.#views().filter((view) => view !== null));
    const failures = this.#handoverAttempts?.count ?? 0;
    const faults = this.#overlay === null ? [] : listOverlayFaults(this.#overlay);
    const connected = this.#nodes().filter(
      ({ hostname }) =>
        hostname === node || faults.every(({ from, to }) => from !== hostname && to !== hostname),
    );
    const better = findPreferredLeaderNode(node, connected, critical, failures);
    const isQuiet = now !== null && nowMs - now.sinceMs >= LEADERSHIP_TRANSFER_QUIET_PERIOD_MS;
    void this.#ports.swarmLead?.transferIfNeeded(
      this.#nodes(),
      listNodesToAvoid(this.#nodes(), critical),
      isQuiet && better === null,
    );
    if (!isQuiet || better === null || !isLeadershipTransferDue(this.#handoverAttempts, nowMs)) {
      return;
    }
    this.#handoverAttempts = { count: failures + 1, lastMs: nowMs };
    leadership.handOver(better, () => this.#topology() === now.topology);
  }

  #topology(): string | null {
    const topologies = this.#views().map((view) => (view === null ? null : topologyKey(view)));
    if (topologies.includes(null)) return null;
    const nodes = this.#nodes().map(({ hostname, state }) => `${hostname} ${state}`);
    return [...topologies, ...nodes.toSorted()].join('; ');
  }

  #views(): readonly (ClusterView | null)[] {
    return [...this.#controllers.values()].map(({ view }) => view);
  }

  #nodes(): readonly ObservedNode[] {
    const [controller] = this.#controllers.values();
    return controller?.observation().swarm?.nodes ?? [];
  }

  async #takeOver(cluster: string): Promise<void> {
    const epoch = this.#epoch;
    if (epoch === null || this.#controllers.has(cluster)) return;
    const leadership = { epoch, haveLeasesExpired: this.#haveLeasesExpired };
    const controller = new ClusterController(cluster, leadership, {
      ...this.#ports,
      warnings: () => [...(this.#ports.warnings?.(cluster) ?? []), ...this.#sourceWarnings],
      isLeading: () => this.#isLeading() && this.#epoch === epoch,
      leadingLeftMs: () => (this.#epoch === epoch ? this.#ports.leadership.leftMs() : 0),
      onDeleted: (name) => {
        this.#controllers.get(name)?.stop();
        this.#controllers.delete(name);
        this.#storedClusters?.delete(name);
        this.#ports.log.info('Stopped managing a deleted cluster', { cluster: name });
      },
    });
    this.#controllers.set(cluster, controller);
    if (this.#overlay !== null) controller.noticeOverlay(this.#overlay);
    try {
      await controller.start();
      this.#ports.log.info('Started managing a cluster', { cluster, leaderEpoch: epoch });
    } catch (error) {
      // Remove only this controller. If leadership was lost and regained in the meantime, a new
      // controller may have replaced it.
      if (this.#controllers.get(cluster) === controller) this.#controllers.delete(cluster);
      this.#ports.log.warn('Could not start managing a cluster; retrying', {
        cluster,
        message: errorMessage(error),
      });
    }
  }
}
