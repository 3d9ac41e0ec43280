/**
 * Reconciles the spec's publications and subscriptions on the primary, once their databases exist.
 * Runs after spec changes and periodically, because users can alter them and publishers can become
 * unavailable.
 */
import { performance } from 'node:perf_hooks';
import {
  haveSynchronousStandbysCaughtUp,
  removeApplyWorkerPassfiles,
} from '../../adapters/postgres/apply-workers';
import { ensurePublications } from '../../adapters/postgres/publications';
import {
  ensureSubscriptions,
  isAnyPassfileMissing,
  subscriptionSlotName,
  writeSubscriptionPassfiles,
  type SubscriptionCheckResult,
} from '../../adapters/postgres/subscriptions';
import { subscriptionPasswordFile } from '../../core/base/names';
import { type ServerEnvironment } from '../../core/databases/settings';
import {
  type LogicalReplicationReport,
  type LogicalReplicationSettings,
} from '../../core/model/protocol';
import { type LocalState } from '../local-state';
import { readPasswordSecrets, type Passwords } from './password-secrets';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';
import { MAX_LISTED_NAMES } from '../../core/postgres/contents';
import { INHERITED_SUBSCRIPTIONS } from '../../adapters/stored/inherited-subscriptions';
import { type ActionDependencies } from '../action-context';

const POLL_INTERVAL_MS = 500;
const RECONCILE_INTERVAL_MS = workerInterval(10_000);
/** Delay before rechecking after a pass that made changes. */
const RECHECK_DELAY_MS = 1_000;
/**
 * Subscription errors are reported only after this delay, so that a switchover or failover on the
 * publisher or subscriber does not raise a false alarm.
 */
const ERROR_REPORT_DELAY_MS = 15_000;

type Dependencies = ActionDependencies<
  'directory' | 'environment' | 'log' | 'machine' | 'postgres' | 'state'
>;

/** Suspends the subscriptions of a synchronous cluster until its standbys have caught up. */
export async function holdSubscriptions(
  { values: { assignment, volume } }: LocalState,
  machine: ServerEnvironment,
): Promise<void> {
  if (assignment === null || volume.kind !== 'tagged') return;
  const { subscriptions = [], isSynchronous } = assignment.settings.logical ?? {};
  if ((assignment.isImportSynchronous ?? isSynchronous) !== true) return;
  const slots = subscriptions.map((each) => subscriptionSlotName(volume.tag, each));
  await removeApplyWorkerPassfiles(machine, slots);
}

export class LogicalReplicationReconciler implements Worker {
  readonly name = 'logical-replication';
  readonly intervalMs = POLL_INTERVAL_MS;
  readonly maxBackoffMs = RECONCILE_INTERVAL_MS;
  /**
   * The stall timeout is long because no progress is reported while table definitions are copied
   * from a publisher.
   */
  readonly stallAfterMs = 10 * 60_000;
  readonly #options: Dependencies;
  #dueAtMs = 0;
  /** The time at which each subscription started failing. */
  #failingSince: ReadonlyMap<string, number> = new Map();

  constructor(options: Dependencies) {
    this.#options = options;
  }

  isEnabled(): boolean {
    const { state, postgres } = this.#options;
    const { assignment } = state.values;
    const desired = assignment?.settings.logical;
    if (desired === undefined) return false;
    if (postgres.report.state === 'standby') return true;
    // Until a restore is accepted, the restored subscriptions must not advance the publisher's
    // slots, which are still needed if the restore is rolled back.
    if (postgres.report.state !== 'primary' || assignment?.task.kind !== 'primary') return false;
    return state.areDeclaredMade && !(state.isLogicalMade && this.#dueAtMs === Infinity);
  }

  isDue(): boolean {
    const { state, postgres } = this.#options;
    const isOutdated =
      postgres.report.state === 'standby' ? state.values.logical !== null : !state.isLogicalMade;
    return isOutdated || performance.now() >= this.#dueAtMs;
  }

  async run(): Promise<void> {
    const { report } = this.#options.postgres;
    const desired = this.#options.state.values.assignment?.settings.logical;
    if (desired === undefined) return;
    let pauseMs = RECONCILE_INTERVAL_MS;
    if (report.state === 'standby') await this.#prepare(desired, report.systemIdentifier);
    if (report.state === 'primary') {
      const isChanged = await this.#reconcile(desired, report.systemIdentifier);
      if (isChanged) pauseMs = RECHECK_DELAY_MS;
      else if (this.#hasNothingToReconcile(desired)) pauseMs = Infinity;
    }
    this.#dueAtMs = performance.now() + pauseMs;
  }

  /**
   * Returns true if no publications or subscriptions are declared and no problem remains. This is
   * the case in most clusters, which then need no polling until the spec changes.
   */
  #hasNothingToReconcile({ publications, subscriptions }: LogicalReplicationSettings): boolean {
    const { logical } = this.#options.state.values;
    const isSettled = logical?.problem === null && logical.disabledByRestore === undefined;
    return publications.length + subscriptions.length === 0 && isSettled;
  }

  /**
   * Writes the subscriptions' password files on a standby, because the standby may be promoted at
   * any time.
   */
  async #prepare(desired: LogicalReplicationSettings, systemIdentifier: string): Promise<void> {
    const { environment, machine, state } = this.#options;
    // Results from an earlier term as primary would be stale after the next promotion.
    if (state.values.logical !== null) state.set({ logical: null });
    const { passwords } = await this.#passwords(desired);
    const passwordOf = (secret: string): string | null => passwords.get(secret) ?? null;
    await writeSubscriptionPassfiles(
      { cluster: environment.cluster, passfile: machine.passfile, systemIdentifier },
      { subscriptions: desired.subscriptions, passwordOf },
    );
  }

  /** Reconciles the publications and subscriptions, and returns whether to check again soon. */
  async #reconcile(
    desired: LogicalReplicationSettings,
    systemIdentifier: string,
  ): Promise<boolean> {
    const { environment, machine, state, postgres, log } = this.#options;
    const published = await ensurePublications(machine, desired.publications);
    const subscriber = { ...environment, ...machine, address: machine, systemIdentifier };
    const isHeld =
      (await isAnyPassfileMissing(subscriber, desired.subscriptions)) &&
      !(await haveSynchronousStandbysCaughtUp(machine));
    if (isHeld) {
      if (state.values.logical !== null) state.set({ logical: null });
      return true;
    }
    const { passwords, problems } = await this.#passwords(desired);
    const subscribed = await ensureSubscriptions(subscriber, {
      subscriptions: desired.subscriptions,
      inherited: (await INHERITED_SUBSCRIPTIONS.read(this.#options.directory))?.subscriptions ?? [],
      isSynchronous: desired.isSynchronous === true,
      passwordOf: (secret) => passwords.get(secret) ?? null,
      getRecentError: (name) => postgres.subscriptionErrors.getRecentError(name, performance.now()),
    });
    const done = [...published.done, ...subscribed.done];
    if (done.length > 0) {
      log.info('Updated publications and subscriptions to match the cluster file', { done });
    }
    const [problem = null] = [...problems, ...published.problems, ...subscribed.problems];
    const subscriptions = this.#hideTransientProblems(subscribed.subscriptions);
    const tables = published.withoutIdentity;
    const withoutIdentity = { count: tables.length, names: tables.slice(0, MAX_LISTED_NAMES) };
    const { disabledByRestore } = subscribed;
    const disabled = disabledByRestore.length === 0 ? {} : { disabledByRestore };
    state.set({
      logical: { settings: desired, problem, subscriptions, withoutIdentity, ...disabled },
    });
    return done.length > 0;
  }

  /** Hides transient problems until they have lasted for `ERROR_REPORT_DELAY_MS`. */
  #hideTransientProblems(
    found: readonly SubscriptionCheckResult[],
  ): LogicalReplicationReport['subscriptions'] {
    const nowMs = performance.now();
    const keyOf = ({ database, name }: SubscriptionCheckResult): string =>
      JSON.stringify([database, name]);
    this.#failingSince = new Map(
      found
        .filter(({ problem }) => problem !== null)
        .map((each) => [keyOf(each), this.#failingSince.get(keyOf(each)) ?? nowMs]),
    );
    return found.map(({ mayBeTransient, ...each }) => {
      const sinceMs = this.#failingSince.get(keyOf({ mayBeTransient, ...each })) ?? nowMs;
      return mayBeTransient && nowMs - sinceMs < ERROR_REPORT_DELAY_MS
        ? { ...each, problem: null }
        : each;
    });
  }

  /** Reads the passwords, by secret name. */
  async #passwords({ subscriptions }: LogicalReplicationSettings): Promise<Passwords> {
    return await readPasswordSecrets(
      this.#options.environment.secretsDirectory,
      subscriptions.map(({ from: { passwordSecret: secret } }) => ({
        key: secret,
        secret,
        file: subscriptionPasswordFile(secret),
      })),
    );
  }
}
