/** What has been applied to one run of PostgreSQL. The invariant is stated at `PostmasterRun`. */
import {
  type DeclaredObjectsReport,
  type InstanceSettings,
  type Report,
} from '../core/model/protocol';

export interface RunValues {
  /** The running standby has detached from its upstream and from the archives. */
  readonly isDetached: boolean;
  /** The running server is prepared for a switchover. */
  readonly isPreparedForSwitchover: boolean;
  /** The settings applied to the running server. */
  readonly settingsApplied: InstanceSettings | null;
  /** Replay needs a limit, such as `max_connections`, above the running value. */
  readonly lacksPrimaryLimits: boolean;
  /**
   * The settings used for the last reconciliation of database roles, or null if none has run since
   * this server became primary.
   */
  readonly rolesEnsured: InstanceSettings | null;
  /** Whether a user changed the owner's password. Null until this primary has checked. */
  readonly isPasswordChanged: boolean | null;
  /**
   * The password rotation state found in the existing database. Null unless
   * `inheritedPasswords` is `pending` or `logins` is outdated.
   */
  readonly loginsInData: NonNullable<Report['loginsInData']> | null;
  /**
   * The result of reconciling the declared roles and databases, with the settings that were used.
   * Null before the first pass.
   */
  readonly declared:
    (Omit<DeclaredObjectsReport, 'isDone'> & { readonly settings: InstanceSettings }) | null;
  /** The value of `synchronous_standby_names` applied to the running server. */
  readonly syncApplied: string | null;
  readonly syncAttempted: readonly string[];
  /** The slots in `synchronized_standby_slots`, or null if there are no logical subscribers. */
  readonly synchronizedSlots: readonly string[] | null;
}

const INITIAL_VALUES: RunValues = {
  isDetached: false,
  isPreparedForSwitchover: false,
  settingsApplied: null,
  lacksPrimaryLimits: false,
  rolesEnsured: null,
  isPasswordChanged: null,
  loginsInData: null,
  declared: null,
  syncApplied: null,
  syncAttempted: [],
  synchronizedSlots: null,
};

export const isSame = (a: unknown, b: unknown): boolean =>
  a === b || JSON.stringify(a) === JSON.stringify(b);

export const hasChanges = <Values extends object>(
  values: Values,
  changes: Partial<Values>,
): boolean =>
  Object.entries(changes).some(([name, value]) => !isSame(values[name as keyof Values], value));

export class RunState {
  readonly #onChange: () => void;
  #values: RunValues;

  constructor(onChange: () => void, values: Partial<RunValues> = {}) {
    this.#onChange = onChange;
    this.#values = { ...INITIAL_VALUES, ...values };
  }

  get values(): RunValues {
    return this.#values;
  }

  set(changes: Partial<RunValues>): void {
    const isNew = hasChanges(this.#values, changes);
    this.#values = { ...this.#values, ...changes };
    if (isNew) this.#onChange();
  }
}
