/** What this instance knows of itself, beside what PostgreSQL says; and the report made of both. */
import {
  PROTOCOL,
  type Assignment,
  type Contract,
  type DeclaredReport,
  type Divergence,
  type InstanceSettings,
  type Interruption,
  type InterruptionReason,
  type LogicalReport,
  type LogicalSettings,
  type PostgresReport,
  type Problem,
  type Report,
  type Upstream,
  type VolumeReport,
} from '../core/protocol';
import { INTERRUPTIONS_MAX } from '../core/interruptions';
import { type Contents } from '../core/postgres/contents';
import { type Lsn } from '../core/postgres/lsn';
import { type Provision, type RareFacts } from '../adapters/postgres/observe';
import { type LocalFacts, type Permission } from './next-action/facts';
import { type InstancePart, type PartsReport } from './instance-part';
import { type Rejoin } from './rejoin/ladder';
import { NO_MARKS, type VolumeMarks } from './volume/volume';

export interface Identity {
  readonly cluster: string;
  readonly server: string;
  readonly bootId: string;
}

/** What `LocalPostgres` shows. */
export interface SeenOfPostgres {
  readonly report: PostgresReport;
  readonly rare: RareFacts | null;
  readonly silence: Problem | null;
  readonly streamProblem: Problem | null;
  readonly isOutOfReach: boolean;
  /** Absent: it is not. */
  readonly isSecluded?: boolean;
  /** Absent: it can be read. */
  readonly isUnreadable?: boolean;
}

interface Values {
  readonly assignment: Assignment | null;
  /** How far each standby's WAL is on disk, by the leader's knowledge. */
  readonly positions: Readonly<Record<string, Lsn>>;
  readonly volume: VolumeReport;
  readonly marks: VolumeMarks;
  /** What is known of the way back to the upstream; null when there is nothing of note. */
  readonly rejoin: Rejoin | null;
  /** The upstream written by this boot. */
  readonly upstream: Upstream | null;
  /** The running standby takes WAL from nobody. */
  readonly hasLeft: boolean;
  /** The running server has done what can be done before a switchover. */
  readonly isReadyToChange: boolean;
  /** An address where the upstream was not, whatever it had said. */
  readonly misledBy: string | null;
  /** The settings that the running server has been told. */
  readonly settingsApplied: InstanceSettings | null;
  /** Limits that are not in force here before the primary has them so low. */
  readonly heldBack: readonly string[];
  /** Text of the settings with which PostgreSQL has not started, and why. */
  readonly refused: { readonly text: string; readonly problem: Problem } | null;
  /** The settings for which the roles were looked at since the server became primary. */
  readonly rolesEnsured: InstanceSettings | null;
  /** A person has given the owner another password; null: this primary has not looked yet. */
  readonly isPasswordChanged: boolean | null;
  /** Networks from which a superuser may log in; none before a person has asked for it. */
  readonly superusersFrom: readonly string[];
  /** The roles and databases of these settings; null: they were not looked at yet. */
  readonly declared: (Omit<DeclaredReport, 'isDone'> & { readonly of: InstanceSettings }) | null;
  /** Publications and subscriptions, by these settings; null: they were not looked at yet. */
  readonly logical: (Omit<LogicalReport, 'isDone'> & { readonly of: LogicalSettings }) | null;
  readonly checkpointedFor: string | null;
  readonly restartedFor: string | null;
  /** The roll call for which the server has been looked at anew. */
  readonly rollCall: string | null;
  /** The set that the running server has been told, as its setting's text. */
  readonly syncApplied: string | null;
  /** Slots for which the server lets subscribers wait; null: it has none. */
  readonly awaited: readonly string[] | null;
  /** The restore whose point was in none of the WAL. */
  readonly missed: string | null;
  readonly isLeaving: boolean;
  readonly divergence: Divergence | null;
  readonly busy: string | null;
  readonly problem: Problem | null;
  /** null until its databases were looked into. */
  readonly contents: Contents | null;
  /** The newest, oldest first. */
  readonly interruptions: readonly Interruption[];
}

export interface Remembered {
  readonly marks: VolumeMarks;
  readonly divergence: Divergence | null;
}

export interface LocalStateOptions {
  readonly identity: Identity;
  readonly taskId: string | null;
  readonly volume: VolumeReport;
  /** What the volume remembers of earlier boots. */
  readonly remembered?: Remembered;
  readonly onChange: () => void;
  /** To be counted; absent: nobody does. */
  readonly onInterruption?: (reason: InterruptionReason) => void;
  readonly parts: () => readonly Pick<InstancePart, 'report'>[];
  /** How long this instance will not be promoted yet; null when it may be. */
  readonly promiseLeftMs: () => number | null;
  /** What PostgreSQL waits for a restart with is known since it was told its settings. */
  readonly hasSeenReload: () => boolean;
  /** In the cluster's network. */
  readonly ownAddress: (subnet: string) => string | null;
}

/** Without any work beside PostgreSQL. */
const IDLE: PartsReport = {
  dataVolume: null,
  archive: null,
  backup: null,
  backups: [],
  rehearsal: null,
  prospect: null,
  restored: null,
};

/** A warm standby cannot be asked whether it waits for a restart. */
function withPending(postgres: PostgresReport, assignment: Assignment | null): PostgresReport {
  if (postgres.state !== 'standby' || postgres.isWarm !== true || assignment === null) {
    return postgres;
  }
  const isRight = assignment.settings.late?.hotStandby === false;
  return isRight ? postgres : { ...postgres, pendingRestart: ['hot_standby'] };
}

/** The contract that an instance has understood. */
const contractOf = ({ task }: Assignment): Contract | null =>
  task.kind === 'primary' ? task.contract : null;

const isSame = (a: unknown, b: unknown): boolean =>
  a === b || JSON.stringify(a) === JSON.stringify(b);

export class LocalState {
  readonly #options: LocalStateOptions;
  #sequence = 0;
  #interruptions = 0;
  #values: Values;

  constructor(options: LocalStateOptions) {
    this.#options = options;
    this.#values = {
      assignment: null,
      positions: {},
      volume: options.volume,
      marks: options.remembered?.marks ?? NO_MARKS,
      rejoin: null,
      upstream: null,
      hasLeft: false,
      isReadyToChange: false,
      misledBy: null,
      settingsApplied: null,
      heldBack: [],
      refused: null,
      rolesEnsured: null,
      isPasswordChanged: null,
      superusersFrom: [],
      declared: null,
      logical: null,
      checkpointedFor: null,
      restartedFor: null,
      rollCall: null,
      syncApplied: null,
      awaited: null,
      missed: null,
      isLeaving: false,
      divergence: options.remembered?.divergence ?? null,
      busy: null,
      problem: null,
      contents: null,
      interruptions: [],
    };
  }

  get values(): Values {
    return this.#values;
  }

  set(changes: Partial<Omit<Values, 'assignment' | 'positions'>>): void {
    const known: Readonly<Record<string, unknown>> = { ...this.#values };
    const isNew = Object.entries(changes).some(([name, value]) => !isSame(known[name], value));
    this.#values = { ...this.#values, ...changes };
    if (isNew) this.#options.onChange();
  }

  /** PostgreSQL has ended, or all of its sessions, and nobody had asked for it. */
  interrupted(reason: InterruptionReason, message: string): void {
    this.#interruptions += 1;
    const id = `${this.#options.identity.bootId}.${this.#interruptions}`;
    const all = [...this.#values.interruptions, { id, reason, message }];
    this.#options.onInterruption?.(reason);
    this.set({ interruptions: all.slice(-INTERRUPTIONS_MAX) });
  }

  /** Whatever PostgreSQL is started for, a start is what a restart that is asked for wants. */
  noteRestart(): void {
    const { task } = this.#values.assignment ?? {};
    const restartFor = task !== undefined && 'restartFor' in task ? task.restartFor : null;
    if (restartFor !== null) this.set({ restartedFor: restartFor });
  }

  /** Without notice: who calls this says himself that there is a new assignment. */
  assign(told: Assignment, positions: Readonly<Record<string, Lsn>>): void {
    const before = this.#values.assignment?.settings;
    // The same object while they are the same: they are compared many times a second.
    const settings = isSame(before, told.settings) ? (before ?? told.settings) : told.settings;
    this.#values = { ...this.#values, assignment: { ...told, settings }, positions };
  }

  /**
   * What may not be there yet; null: it was, or nothing is known of it. Who drops it later does not want
   * it.
   */
  get provision(): Provision | null {
    const { assignment, rolesEnsured } = this.#values;
    if (assignment === null) return null;
    const { database, owner } = assignment.settings;
    const isDone = rolesEnsured?.database === database && rolesEnsured.owner === owner;
    return isDone ? null : { database, owner };
  }

  /** What `nextAction` looks at. */
  facts(seen: SeenOfPostgres, tenure: Permission & Pick<LocalFacts, 'isToLeave'>): LocalFacts {
    const { assignment, volume, upstream, checkpointedFor } = this.#values;
    const { report, rare, silence, streamProblem, isOutOfReach } = seen;
    return {
      task: assignment?.task ?? null,
      term: assignment?.term ?? null,
      volume,
      marks: this.#values.marks,
      rejoin: this.#values.rejoin,
      postgres: report,
      upstream,
      hasLeft: this.#values.hasLeft,
      isReadyToChange: this.#values.isReadyToChange,
      hasSettings: this.#isOfAssignment(this.#values.settingsApplied),
      hasRoles: this.#isOfAssignment(this.#values.rolesEnsured),
      slots: rare?.slots ?? null,
      logicalSlots: rare?.logicalSlots ?? [],
      awaited: this.#values.awaited,
      checkpointedFor,
      silence,
      streamProblem,
      isOutOfReach,
      misledBy: this.#values.misledBy,
      isSecluded: seen.isSecluded ?? false,
      isUnreadable: seen.isUnreadable ?? false,
      missed: this.#values.missed,
      ...tenure,
      syncApplied: this.#values.syncApplied,
      restartedFor: this.#values.restartedFor,
      positions: this.#values.positions,
    };
  }

  /** Whether the roles and databases of the spec were made, or refused, as it has them now. */
  get areDeclaredMade(): boolean {
    const { declared, assignment } = this.#values;
    const { roles, databases, logins } = assignment?.settings ?? {};
    if ((roles ?? databases ?? logins) === undefined) return true;
    const of = declared?.of;
    return (
      of !== undefined && isSame([of.roles, of.databases, of.logins], [roles, databases, logins])
    );
  }

  /** The same of its publications and subscriptions. */
  get isLogicalMade(): boolean {
    const { logical, assignment } = this.#values;
    return logical !== null && isSame(logical.of, assignment?.settings.logical);
  }

  /** Also of what the spec has no more, as long as something is the matter with it. */
  #logical(): { readonly logical?: LogicalReport } {
    const { logical, assignment } = this.#values;
    const { publications = [], subscriptions = [] } = assignment?.settings.logical ?? {};
    const problem = logical?.problem ?? null;
    if (publications.length + subscriptions.length === 0 && problem === null) return {};
    const isDone = this.isLogicalMade;
    const { of: _, ...found } = logical ?? { of: null, subscriptions: [] };
    return { logical: { ...found, isDone, problem } };
  }

  #declared(): { readonly declared?: DeclaredReport } {
    const { declared, assignment } = this.#values;
    const { roles, databases, logins } = assignment?.settings ?? {};
    if ((roles ?? databases ?? logins) === undefined) return {};
    const { problem = null, passwordsChanged = [] } = declared ?? {};
    const done = declared?.of.logins;
    return {
      declared: {
        isDone: this.areDeclaredMade,
        problem,
        passwordsChanged,
        ...(done === undefined ? {} : { loginsDone: JSON.stringify(done) }),
      },
    };
  }

  #isOfAssignment(settings: InstanceSettings | null): boolean {
    return isSame(settings, this.#values.assignment?.settings ?? null);
  }

  #address(): { readonly address?: string } {
    const subnet = this.#values.assignment?.settings.subnet;
    const address = subnet === undefined ? null : this.#options.ownAddress(subnet);
    return address === null ? {} : { address };
  }

  #told(): { readonly generation?: number | null } {
    const { assignment, settingsApplied } = this.#values;
    if (assignment?.generation === undefined) return {};
    const isTold = this.#isOfAssignment(settingsApplied) && this.#options.hasSeenReload();
    return { generation: isTold ? assignment.generation : null };
  }

  /** A standby that still takes WAL, or does again, has not answered: it may have more in a moment. */
  #answered({ state }: PostgresReport): string | null {
    const { assignment, rollCall, hasLeft } = this.#values;
    const isFinal = assignment?.leaveUpstream !== true || state !== 'standby' || hasLeft;
    return isFinal ? rollCall : null;
  }

  /** The present, without a sequence number. */
  picture(postgres: PostgresReport): Omit<Report, 'sequence'> {
    const { assignment, volume, busy, problem, checkpointedFor } = this.#values;
    const { restartedFor, isLeaving, divergence, heldBack, refused, contents } = this.#values;
    const { isPasswordChanged, interruptions, awaited } = this.#values;
    const { strayLsn, reclonedFor, losslessTerm } = this.#values.marks;
    const { through } = this.#values.upstream ?? {};
    const obeys =
      assignment === null
        ? null
        : {
            leaderEpoch: assignment.leaderEpoch,
            term: assignment.term,
            task: assignment.task.kind,
            contract: contractOf(assignment),
            rollCall: this.#answered(postgres),
          };
    return {
      ...this.#options.identity,
      protocol: PROTOCOL,
      obeys,
      ...(strayLsn === undefined ? {} : { strayLsn }),
      ...(reclonedFor === undefined ? {} : { reclonedFor }),
      ...(through === undefined ? {} : { follows: through.server }),
      volume,
      ...this.#address(),
      postgres: withPending(postgres, assignment),
      settings: { heldBack, refused: refused?.problem ?? null, ...this.#told() },
      busy,
      problem,
      checkpointedFor,
      taskId: this.#options.taskId,
      promiseLeftMs: this.#options.promiseLeftMs(),
      isLeaving,
      restartedFor,
      ...(isPasswordChanged === null ? {} : { isPasswordChanged }),
      ...(postgres.state === 'primary' ? { ...this.#declared(), ...this.#logical() } : {}),
      divergence,
      ...(losslessTerm === undefined ? {} : { losslessTerm }),
      ...this.#options.parts().reduce((all, part) => ({ ...all, ...part.report() }), IDLE),
      ...(contents === null ? {} : { contents }),
      ...(awaited === null ? {} : { subscribersAwait: awaited }),
      ...(interruptions.length === 0 ? {} : { interruptions }),
    };
  }

  /** A report that is newer than all before it. */
  report(postgres: PostgresReport): Report {
    this.#sequence += 1;
    return { ...this.picture(postgres), sequence: this.#sequence };
  }
}
