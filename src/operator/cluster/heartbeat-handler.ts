/** Responds to a cluster's instance managers with their assignments and the primary's lease. */
import { type AssignmentPollRequest } from '../../adapters/control/server';
import { type Log } from '../../adapters/log';
import { archivePauseRemainingMs } from '../../core/backups/archive/pause';
import { findAssignment, collectFlushLsns } from '../../core/reconcile/assignment';
import { assignedLeaseContract } from '../../core/availability/failover/contract';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Clock } from '../../core/model/ports';
import { type Assignment, type HeartbeatResponse, type Report } from '../../core/model/protocol';
import { buildUploadContext } from '../../core/backups/off-site/uploader';
import { type ClusterView } from '../../core/model/situation';
import { type PendingObservationUpdate, type ClusterObservationTracker } from './memory';
import { validateInstanceReport } from './validate-report';
import { selectProgressMarkersToSend } from '../../core/availability/outdated-state/ledger';
import { describeStoredOffSite } from '../../core/backups/off-site/status';
import { hasOnlyNewMeasurements } from '../../core/reconcile/leader-memory/reports';
import { assignmentDigest } from '../../adapters/control/codec';

export interface HeartbeatHandlerPorts {
  readonly cluster: string;
  readonly memory: ClusterObservationTracker;
  readonly clock: Clock;
  readonly log: Log;
  /**
   * Returns true if all of this operator's store writes have been confirmed. Only then is it safe
   * to grant a lease based on the cached state record.
   */
  readonly areWritesConfirmed: () => boolean;
  /**
   * Returns how long this operator is guaranteed to remain the leader. A lease granted to the
   * primary must not last longer than that.
   */
  readonly leadingLeftMs: () => number;
  /** Called when a report requires a new decision. */
  readonly onSignificantReport: () => void;
}

/** A pending long poll from an instance manager, with the digest of its last assignment. */
interface Watcher extends AssignmentPollRequest {
  readonly resolve: () => void;
}

export class HeartbeatHandler {
  readonly #ports: HeartbeatHandlerPorts;
  readonly #watchers = new Set<Watcher>();

  constructor(ports: HeartbeatHandlerPorts) {
    this.#ports = ports;
  }

  /** Processes a report and returns the response, or null if the server is unknown. */
  report(report: Report): HeartbeatResponse | null {
    const { outcome, view } = this.#storeReport(report);
    const assignment = findAssignment(view, report.server);
    if (view === null || assignment === null) return null;
    const leaseMs = outcome === 'repeated' ? null : this.#lease(view, report, assignment);
    const isAwaited = outcome === 'same' && view.state.change !== null;
    if (outcome === 'news' || isAwaited) {
      this.#wakeFor(view);
      this.#ports.onSignificantReport();
    }
    return this.#buildResponse(view, assignment, leaseMs);
  }

  /**
   * Returns the new assignment after a long poll, or null if it is unchanged or must be fetched
   * with a heartbeat. A server that remains the primary always needs a heartbeat, because its lease
   * is measured from the time that request was sent.
   */
  changedAssignment({ server, bootId, digest }: AssignmentPollRequest): HeartbeatResponse | null {
    const view = this.#ports.memory.view();
    const assignment = findAssignment(view, server);
    const report = this.#ports.memory.current.reports.newest[server]?.report;
    if (view === null || assignment === null || report === undefined) return null;
    if (report.bootId !== bootId) return null;
    if (report.currentAssignment?.task === 'primary' && assignment.task.kind === 'primary') {
      return null;
    }
    if (assignmentDigest(assignment) === digest) return null;
    return this.#buildResponse(view, assignment, this.#lease(view, report, assignment));
  }

  #buildResponse(
    view: ClusterView,
    assignment: Assignment,
    leaseMs: number | null,
  ): HeartbeatResponse {
    const { memory, clock } = this.#ports;
    if (assignment.task.kind === 'stop') memory.applyEvent({ kind: 'stop-ordered' });
    const { state, situation } = view;
    const { server } = assignment;
    const archivePauseMs = archivePauseRemainingMs(state.archivePauses, server, situation.now);
    const now = clock.now().toISOString();
    const atMs = clock.monotonicMs();
    const offSite = assignment.copiesOffSite === true ? { offSite: buildUploadContext(view) } : {};
    const positions = collectFlushLsns(view);
    const marks = selectProgressMarkersToSend(view, server);
    return {
      assignment,
      leaseMs,
      positions,
      marks,
      archivePauseMs,
      now,
      atMs,
      ...offSite,
      ...describeStoredOffSite(view),
    };
  }

  /**
   * Stores and classifies a report. `repeated` means a duplicate or out-of-order report, which is
   * discarded. `same` means that at most the WAL positions changed, and `news` means that something
   * else changed.
   */
  #storeReport(report: Report): {
    outcome: 'repeated' | 'same' | 'news';
    view: ClusterView | null;
  } {
    const { memory } = this.#ports;
    const { reports } = memory.current;
    const candidate = this.#prepareUpdate(report);
    const next = candidate.memory.reports;
    if (next === reports) return { outcome: 'repeated', view: memory.view() };
    const isNews = next.news !== reports.news;
    const view = memory.view(candidate.memory);
    if (isNews && !hasOnlyNewMeasurements(reports, next, report.server)) {
      this.#validateReport(report, view);
    }
    memory.commit(candidate);
    return { outcome: isNews ? 'news' : 'same', view };
  }

  #prepareUpdate(report: Report): PendingObservationUpdate {
    try {
      return this.#ports.memory.prepare({ kind: 'report', report });
    } catch (error) {
      return this.#refuse(report, errorMessage(error));
    }
  }

  /** Rejects a report that cannot be processed, so that it does not block the whole cluster. */
  #validateReport(report: Report, view: ClusterView | null): void {
    const problem = validateInstanceReport(view, report.server);
    // If processing also fails without this report, the report is not the cause.
    if (
      problem === null ||
      validateInstanceReport(this.#ports.memory.view(), report.server) !== null
    ) {
      return;
    }
    this.#refuse(report, problem);
  }

  #refuse(report: Report, problem: string): never {
    const { server } = report;
    const { memory, cluster, log } = this.#ports;
    memory.applyEvent({ kind: 'report-refused', report });
    const text = `Could not process the report from ${server} (${problem}): the server runs a pgswarm version that this operator does not support. Upgrade the operator and the server to the same version.`;
    log.error(text, { cluster, server });
    throw new OperatingError('refused', 'ReportNotUnderstood', text);
  }

  /**
   * Grants the primary a lease and returns its duration, or null if none is granted. The lease is
   * recorded before the response is sent. A primary that is stopping for a switchover, a major
   * upgrade or cluster deletion still gets renewals; one that is considered failed does not.
   */
  #lease(view: ClusterView, { server }: Report, { task }: Assignment): number | null {
    // Never grant a lease while the contents of the state record are uncertain.
    if (server !== view.state.primary || !this.#ports.areWritesConfirmed()) return null;
    const isDeleted = view.situation.record.deletion !== null;
    const { change, majorUpgrade } = view.state;
    const isPlanned = change?.phase === 'stopping' || majorUpgrade?.phase === 'converting';
    const isStopping = isDeleted || (isPlanned && task.kind === 'stop');
    const contract = task.kind === 'primary' || isStopping ? assignedLeaseContract(view) : null;
    if (contract === null) return null;
    const leaseMs = Math.floor(Math.min(contract.ttlMs, this.#ports.leadingLeftMs()));
    if (leaseMs <= 0) return null;
    this.#ports.memory.applyEvent({ kind: 'lease', leaseMs });
    return leaseMs;
  }

  /** Resolves when the server's assignment no longer matches the digest in the request. */
  waitForChange(request: AssignmentPollRequest, signal: AbortSignal): Promise<void> {
    const watching = new Promise<void>((resolve) => {
      const watcher = { ...request, resolve };
      this.#watchers.add(watcher);
      signal.addEventListener('abort', () => this.#answer(watcher));
    });
    this.wake();
    return watching;
  }

  /** Completes the long polls of servers whose assignments have changed. */
  wake(): void {
    if (this.#watchers.size > 0) this.#wakeFor(this.#ports.memory.view());
  }

  #wakeFor(view: ClusterView | null): void {
    for (const watcher of this.#watchers) {
      const assignment = findAssignment(view, watcher.server);
      if (assignment !== null && assignmentDigest(assignment) !== watcher.digest) {
        this.#answer(watcher);
      }
    }
  }

  /** Completes all long polls, so that the instance managers contact the next leader. */
  release(): void {
    for (const watcher of this.#watchers) this.#answer(watcher);
  }

  #answer(watcher: Watcher): void {
    this.#watchers.delete(watcher);
    watcher.resolve();
  }
}
