/** The instance manager's in-memory state, combined with PostgreSQL's state to build reports. */
import { type RestoreProgress } from '../core/model/types/restore';
import { type Position } from '../core/postgres/position';
import {
  PROTOCOL_VERSION,
  type Assignment,
  type LeaseContract,
  type DeclaredObjectsReport,
  type WalDivergence,
  type InstanceSettings,
  type PostgresInterruption,
  type InterruptionReason,
  type LogicalReplicationReport,
  type LogicalReplicationSettings,
  type PostgresReport,
  type ServerProblem,
  type Report,
  type VolumeReport,
} from '../core/model/protocol';
import { MAX_RETAINED_INTERRUPTIONS } from '../core/reconcile/interruptions';
import { type DatabaseWarningsReport } from '../core/postgres/types';
import { type Lsn } from '../core/postgres/lsn';
import { type InitialDatabaseInfo } from '../adapters/postgres/observe';
import { type LocalServerState, type LeasePermissions } from './next-action/facts';
import { type InstanceComponent } from './instance-component';
import { needsUpstream, type RejoinState } from './rejoin/rejoin-method';
import { EMPTY_VOLUME_MARKERS, type VolumeMarkers } from './volume/volume';
import { type UpgradeAttemptReport } from '../core/model/protocol/major-upgrade';
import { type Upstream, type WalPosition } from '../core/postgres/replication-types';
import { type PostgresPort } from './postgres/postgres-port';
import { hasChanges, isSame, RunState, type RunValues } from './run-state';

export interface InstanceIdentity {
  readonly cluster: string;
  readonly server: string;
  readonly bootId: string;
}

/** Values that outlive a run of PostgreSQL. The others are in `RunState`. */
interface LocalStateValues {
  readonly assignment: Assignment | null;
  /** The flush LSN of each standby, as known to the operator leader. */
  readonly positions: Readonly<Record<string, Lsn>>;
  /** How far this primary's WAL has reached, as known to the operator leader. */
  readonly reachedPositions: readonly Position[];
  readonly volume: VolumeReport;
  readonly markers: VolumeMarkers;
  /** The state of the attempt to rejoin the upstream, or null if none has been recorded. */
  readonly rejoin: RejoinState | null;
  /** The upstream that this process last configured, or null if it has not configured one. */
  readonly upstream: Upstream | null;
  /** An upstream address that turned out to be unreachable. */
  readonly unreachableAddress: string | null;
  /**
   * Parameters such as `max_connections` that this standby cannot lower until the primary has
   * lowered them.
   */
  readonly heldBack: readonly string[];
  readonly timelineBeforeGap: number;
  /** The configuration that prevented PostgreSQL from starting, and the resulting error. */
  readonly refused: {
    readonly text: string;
    readonly problem: ServerProblem;
    /** Whether PostgreSQL was seen to start with other settings. */
    readonly isConfirmed: boolean;
  } | null;
  /** Networks from which a superuser may log in. Empty until a user requests access. */
  readonly superuserNetworks: readonly string[];
  /** The addresses of the pooling endpoints that are in contact with this server. */
  readonly poolerAddresses: readonly string[];
  /**
   * The result of reconciling the publications and subscriptions, with the settings that were used.
   * Null before the first pass.
   */
  readonly logical:
    | (Omit<LogicalReplicationReport, 'isDone'> & { readonly settings: LogicalReplicationSettings })
    | null;
  readonly checkpointedFor: string | null;
  readonly isCheckpointing: boolean;
  readonly isCheckpointStalled: boolean;
  readonly restartedFor: string | null;
  /**
   * The ID of the failover roll call that this server can answer. It is set once PostgreSQL's state
   * has been refreshed for that roll call.
   */
  readonly rollCall: string | null;
  /** An LSN that follows every commit of `markers.syncOverride`, or null if none is known yet. */
  readonly overrideEndLsn: Lsn | null;
  /** The outcome of an in-place restore's recovery, once its final position has been checked. */
  readonly recovered: RestoreProgress | null;
  /** The major upgrade that this process has prepared, or has failed to perform. */
  readonly upgradeAttempt: UpgradeAttemptReport | null;
  readonly isLeaving: boolean;
  /** The end of the stopped server's WAL; null unless it was measured for the current task. */
  readonly walEndLsn: Lsn | null;
  readonly divergence: WalDivergence | null;
  readonly busy: string | null;
  readonly problem: ServerProblem | null;
  /**
   * Database contents that warrant a warning, such as indexes built with a different collation
   * version. Null until the databases have been inspected.
   */
  readonly contents: DatabaseWarningsReport | null;
  /** The most recent unexpected terminations of PostgreSQL or of all its sessions, oldest first. */
  readonly interruptions: readonly PostgresInterruption[];
}

export interface PersistedVolumeState {
  readonly markers: VolumeMarkers;
  readonly divergence: WalDivergence | null;
}

export interface ServerOptions {
  readonly identity: InstanceIdentity;
  /** The container's Swarm task ID, or null outside Swarm. */
  readonly taskId: string | null;
  readonly volume: VolumeReport;
  /** State that earlier runs persisted on the volume. */
  readonly persisted?: PersistedVolumeState;
  /** Returns this server's address on the cluster network, or null if unknown. */
  readonly ownAddress: (subnet: string) => string | null;
  /** Optional hook for counting unexpected terminations of PostgreSQL or of all its sessions. */
  readonly onInterruption?: (reason: InterruptionReason) => void;
}

export interface LocalStateOptions extends ServerOptions {
  readonly onChange: () => void;
  readonly parts: () => readonly Pick<InstanceComponent, 'report'>[];
  /**
   * Returns how long promotion remains blocked by a lease extension granted to the primary, or null
   * if it is not blocked.
   */
  readonly promiseLeftMs: () => number | null;
  /** Whether the `pending_restart` flags have been read since the last configuration reload. */
  readonly hasSeenReload: () => boolean;
  /** Whether the last start ran out of WAL before it reached a consistent state. */
  readonly lacksWal?: () => boolean;
}

/** Defaults for fields that no component reports. */
const IDLE = {
  dataVolume: null,
  archive: null,
  backup: null,
  backups: [],
  scratchRestore: null,
  restoreFeasibility: null,
  restored: null,
} satisfies Partial<Report>;

/**
 * Reports `hot_standby` as pending a restart if a warm standby should now be a hot standby. This
 * must be inferred, because a warm standby cannot be queried.
 */
function withPendingRestart(
  postgres: PostgresReport,
  assignment: Assignment | null,
): PostgresReport {
  if (postgres.state !== 'standby' || postgres.isWarm !== true || assignment === null) {
    return postgres;
  }
  const isWarmAsConfigured = assignment.settings.delayed?.hotStandby === false;
  return isWarmAsConfigured ? postgres : { ...postgres, pendingRestart: ['hot_standby'] };
}

/** The lease settings that this instance acknowledges in its report. */
const contractOf = ({ task }: Assignment): LeaseContract | null =>
  task.kind === 'primary' ? task.contract : null;

export class LocalState {
  readonly #options: LocalStateOptions;
  #sequence = 0;
  #interruptions = 0;
  #values: LocalStateValues;
  #run: RunState;

  constructor(options: LocalStateOptions) {
    this.#options = options;
    this.#run = new RunState(options.onChange);
    this.#values = {
      assignment: null,
      positions: {},
      reachedPositions: [],
      volume: options.volume,
      markers: options.persisted?.markers ?? EMPTY_VOLUME_MARKERS,
      rejoin: null,
      upstream: null,
      unreachableAddress: null,
      heldBack: [],
      timelineBeforeGap: 0,
      refused: null,
      superuserNetworks: [],
      poolerAddresses: [],
      logical: null,
      checkpointedFor: null,
      isCheckpointing: false,
      isCheckpointStalled: false,
      restartedFor: null,
      rollCall: null,
      overrideEndLsn: null,
      recovered: null,
      upgradeAttempt: null,
      isLeaving: false,
      walEndLsn: null,
      divergence: options.persisted?.divergence ?? null,
      busy: null,
      problem: null,
      contents: null,
      interruptions: [],
    };
  }

  get values(): LocalStateValues {
    return this.#values;
  }

  /** The state of the latest run. Take it before the first `await` of any work that writes to it. */
  get run(): RunState {
    return this.#run;
  }

  /** Discards the state of the previous run. Call this before PostgreSQL starts. */
  beginRun(values: Partial<RunValues>): RunState {
    const before = this.#run;
    this.#run = new RunState(this.#options.onChange, values);
    if (hasChanges(before.values, this.#run.values)) this.#options.onChange();
    return this.#run;
  }

  set(changes: Partial<Omit<LocalStateValues, 'assignment' | 'positions'>>): void {
    const isNew = hasChanges<LocalStateValues>(this.#values, changes);
    this.#values = { ...this.#values, ...changes };
    if (isNew) this.#options.onChange();
  }

  /** Records that PostgreSQL, or all of its sessions, terminated unexpectedly. */
  interrupted(reason: InterruptionReason, message: string): void {
    this.#interruptions += 1;
    const id = `${this.#options.identity.bootId}.${this.#interruptions}`;
    const all = [...this.#values.interruptions, { id, reason, message }];
    this.#options.onInterruption?.(reason);
    this.set({ interruptions: all.slice(-MAX_RETAINED_INTERRUPTIONS) });
  }

  /**
   * Records a start of PostgreSQL. Any start satisfies a pending restart request, regardless of why
   * PostgreSQL was started.
   */
  recordRestart(): void {
    const { task } = this.#values.assignment ?? {};
    const restartFor = task !== undefined && 'restartFor' in task ? task.restartFor : null;
    if (restartFor !== null) this.set({ restartedFor: restartFor });
  }

  /**
   * Stores a new assignment. Does not call `onChange`, because the caller is responsible for
   * signalling the change.
   */
  assign(
    received: Assignment,
    positions: Readonly<Record<string, Lsn>>,
    reachedPositions: readonly Position[] = [],
  ): void {
    const before = this.#values.assignment?.settings;
    // Keep the same object for equal settings, because they are compared many times a second.
    const settings = isSame(before, received.settings)
      ? (before ?? received.settings)
      : received.settings;
    const isSameTask = received.task.kind === this.#values.assignment?.task.kind;
    const walEndLsn = isSameTask ? this.#values.walEndLsn : null;
    this.#values = {
      ...this.#values,
      assignment: { ...received, settings },
      positions,
      reachedPositions,
      walEndLsn,
    };
  }

  /**
   * The initial database and its owner role, if they still have to be created. Null if there is no
   * assignment yet. Also null once they have been created, so that they are not recreated after a
   * user drops them.
   */
  get provision(): InitialDatabaseInfo | null {
    const { assignment } = this.#values;
    const { rolesEnsured } = this.#run.values;
    if (assignment === null) return null;
    const { database, owner } = assignment.settings;
    const isDone = rolesEnsured?.database === database && rolesEnsured.owner === owner;
    return isDone ? null : { database, owner };
  }

  /** Returns the current position while the standbys may lack commits that an override let pass. */
  findOverrideNotice(postgres: PostgresReport): WalPosition | null {
    const { markers, assignment } = this.#values;
    if (postgres.state !== 'primary' || markers.syncOverride === undefined) return null;
    if (markers.syncOverride.term !== assignment?.term) return null;
    return { timeline: postgres.timeline, lsn: postgres.lsn };
  }

  /** Collects the state needed to choose the next action. */
  facts(
    postgres: PostgresPort,
    permissions: LeasePermissions & Pick<LocalServerState, 'mustDetach'>,
  ): LocalServerState {
    const { assignment } = this.#values;
    const { details } = postgres;
    return {
      ...this.#values,
      ...this.#run.values,
      ...permissions,
      task: assignment?.task ?? null,
      term: assignment?.term ?? null,
      postgres: postgres.report,
      hasSettings: this.#matchesAssignedSettings(this.#run.values.settingsApplied),
      hasRoles: this.#hasAssignedRoles(),
      slots: details?.slots ?? null,
      logicalSlots: details?.logicalSlots ?? [],
      queryProblem: postgres.queryProblem,
      streamProblem: postgres.streamProblem,
      isUpstreamUnreachable: postgres.isUpstreamUnreachable,
      isClientAccessDisabled: postgres.isClientAccessDisabled,
      isUnreadable: postgres.isUnreadable,
    };
  }

  /** Whether reconciliation of roles and databases has been attempted for the current spec. */
  get areDeclaredMade(): boolean {
    const { assignment } = this.#values;
    const { declared } = this.#run.values;
    const { roles, databases, logins, owner, database } = assignment?.settings ?? {};
    if (declared === null) {
      return (roles ?? databases ?? logins ?? assignment?.hasInheritedData) === undefined;
    }
    const of = declared.settings;
    return isSame(
      [of.roles, of.databases, of.logins, of.owner, of.database],
      [roles, databases, logins, owner, database],
    );
  }

  /**
   * Whether reconciliation of publications and subscriptions has been attempted for the current
   * spec.
   */
  get isLogicalMade(): boolean {
    const { logical, assignment } = this.#values;
    return logical !== null && isSame(logical.settings, assignment?.settings.logical);
  }

  /**
   * Builds the logical replication part of the report. Problems are included even if the spec no
   * longer declares any publications or subscriptions.
   */
  #logical(): { readonly logical?: LogicalReplicationReport } {
    const { logical, assignment } = this.#values;
    const { publications = [], subscriptions = [] } = assignment?.settings.logical ?? {};
    const problem = logical?.problem ?? null;
    const isSettled = problem === null && logical?.disabledByRestore === undefined;
    if (publications.length + subscriptions.length === 0 && isSettled) return {};
    const isDone = this.isLogicalMade;
    const { settings: _, ...found } = logical ?? { settings: null, subscriptions: [] };
    return { logical: { ...found, isDone, problem } };
  }

  #logins(): Pick<Report, 'loginsInData' | 'checkedOwner'> {
    const { loginsInData, rolesEnsured } = this.#run.values;
    if (rolesEnsured === null) return {};
    return { checkedOwner: rolesEnsured.owner, ...(loginsInData && { loginsInData }) };
  }

  #declared(): { readonly declared?: DeclaredObjectsReport } {
    const { declared } = this.#run.values;
    const isDone = this.areDeclaredMade;
    if (declared === null) {
      return isDone ? {} : { declared: { isDone, problem: null, passwordsChanged: [] } };
    }
    const { settings, ...result } = declared;
    const done = settings.logins;
    return {
      declared: {
        isDone,
        ...result,
        ...(done === undefined ? {} : { loginsDone: JSON.stringify(done) }),
      },
    };
  }

  #matchesAssignedSettings(settings: InstanceSettings | null): boolean {
    return isSame(settings, this.#values.assignment?.settings ?? null);
  }

  #address(): { readonly address?: string } {
    const subnet = this.#values.assignment?.settings.subnet;
    const address = subnet === undefined ? null : this.#options.ownAddress(subnet);
    return address === null ? {} : { address };
  }

  /** Opening the cluster changes no role, and the clients of a cutover are waiting for it. */
  #hasAssignedRoles(): boolean {
    const { rolesEnsured } = this.#run.values;
    if (this.#matchesAssignedSettings(rolesEnsured)) return true;
    if (rolesEnsured?.isClosed !== true) return false;
    const { isClosed: _, ...opened } = rolesEnsured;
    return this.#matchesAssignedSettings(opened);
  }

  #closure(): Pick<Report, 'isClosedToClients'> {
    const { assignment } = this.#values;
    const { settingsApplied } = this.#run.values;
    const isClosed = assignment?.settings.isClosed === true || settingsApplied?.isClosed === true;
    return isClosed ? { isClosedToClients: true } : {};
  }

  #appliedGeneration(): { readonly generation?: number | null } {
    const { assignment } = this.#values;
    const { settingsApplied } = this.#run.values;
    if (assignment?.generation === undefined) return {};
    const isApplied =
      this.#matchesAssignedSettings(settingsApplied) && this.#options.hasSeenReload();
    return { generation: isApplied ? assignment.generation : null };
  }

  /**
   * Returns the roll call to acknowledge in the report. A standby that must detach acknowledges it
   * only after detaching, because the standby's LSN can advance until then. A standby with a faulty
   * disk cannot detach. The operator ignores its LSN, so its answer only rules out promises.
   */
  #acknowledgedRollCall({ state }: PostgresReport, disk: Report['dataDisk']): string | null {
    const { assignment, rollCall } = this.#values;
    const { isDetached } = this.#run.values;
    const isFinal = assignment?.leaveUpstream !== true || state !== 'standby' || isDetached;
    return isFinal || (disk?.state ?? 'ok') !== 'ok' ? rollCall : null;
  }

  /** The current report, without a sequence number. */
  snapshot(postgres: PostgresReport): Omit<Report, 'sequence'> {
    const { assignment, volume, busy, problem, checkpointedFor } = this.#values;
    const { restartedFor, isLeaving, divergence, heldBack, refused, contents } = this.#values;
    const { interruptions } = this.#values;
    const { isPasswordChanged, synchronizedSlots } = this.#run.values;
    const { strayLsn, reclonedFor, losslessTerm, syncOverride } = this.#values.markers;
    const { through } = this.#values.upstream ?? {};
    const parts = this.#collectParts();
    const currentAssignment =
      assignment === null
        ? null
        : {
            leaderEpoch: assignment.leaderEpoch,
            term: assignment.term,
            task: assignment.task.kind,
            contract: contractOf(assignment),
            rollCall: this.#acknowledgedRollCall(postgres, parts.dataDisk),
          };
    return {
      ...parts,
      ...this.#options.identity,
      protocol: PROTOCOL_VERSION,
      currentAssignment,
      ...(strayLsn === undefined ? {} : { strayLsn }),
      ...(this.#isStranded(postgres) && { needsUpstream: true }),
      ...this.#inconsistency(),
      ...(reclonedFor === undefined ? {} : { reclonedFor }),
      ...(through === undefined ? {} : { follows: through.server }),
      volume,
      ...this.#address(),
      ...this.#closure(),
      postgres: withPendingRestart(postgres, assignment),
      settings: { heldBack, refused: refused?.problem ?? null, ...this.#appliedGeneration() },
      busy,
      problem,
      checkpointedFor,
      taskId: this.#options.taskId,
      promiseLeftMs: this.#options.promiseLeftMs(),
      isLeaving,
      restartedFor,
      ...(isPasswordChanged === null ? {} : { isPasswordChanged }),
      ...(postgres.state === 'primary'
        ? { ...this.#logins(), ...this.#declared(), ...this.#logical() }
        : {}),
      divergence,
      ...(losslessTerm === undefined ? {} : { losslessTerm }),
      ...(syncOverride === undefined ? {} : { syncOverride }),
      ...(contents === null ? {} : { contents }),
      ...(synchronizedSlots === null ? {} : { subscribersAwait: synchronizedSlots }),
      ...(interruptions.length === 0 ? {} : { interruptions }),
    };
  }

  #collectParts(): Partial<Report> & Pick<Report, keyof typeof IDLE> {
    return this.#options
      .parts()
      .reduce((all, part) => Object.assign(all, part.report()), { ...IDLE });
  }

  #inconsistency(): Pick<Report, 'inconsistency'> {
    if (this.#values.markers.isRewindInterrupted) return { inconsistency: 'rewind-interrupted' };
    return this.#options.lacksWal?.() === true ? { inconsistency: 'wal-missing' } : {};
  }

  #isStranded(postgres: PostgresReport): boolean {
    const { markers, rejoin } = this.#values;
    const isIntact = !markers.isRewindInterrupted && markers.strayLsn === undefined;
    return postgres.state === 'stopped' && isIntact && rejoin !== null && needsUpstream(rejoin);
  }

  /** The current report, with the next sequence number. */
  report(postgres: PostgresReport): Report {
    this.#sequence += 1;
    const { walEndLsn, isCheckpointing, isCheckpointStalled } = this.#values;
    const measured = walEndLsn === null ? {} : { walEndLsn };
    const progress = {
      ...(isCheckpointing && { isCheckpointing }),
      ...(isCheckpointStalled && { isCheckpointStalled }),
    };
    return { ...this.snapshot(postgres), ...measured, ...progress, sequence: this.#sequence };
  }
}
