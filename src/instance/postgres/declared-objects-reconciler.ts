/**
 * Reconciles the spec's roles and databases on the primary, after spec changes and periodically to
 * catch manual changes. It runs as a worker, because creating an extension can be slow. On a
 * standby, it only ends the sessions of removed roles.
 */
import { performance } from 'node:perf_hooks';
import { deriveRolePassword } from '../../adapters/keys';
import { reconcileDeclaredObjects } from '../../adapters/postgres/declared-objects';
import { endLockedSessions } from '../../adapters/postgres/declared-record';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { ensureLoginRoles } from '../../adapters/postgres/logins';
import {
  describeDeclaringCluster,
  type DeclaringCluster,
} from '../../core/databases/declared-record';
import { type InstanceSettings } from '../../core/model/protocol';
import { rolePasswordFileName } from '../../core/base/names';
import { type RoleSpec } from '../../core/model/spec/spec';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';
import { readPasswordSecrets } from './password-secrets';
import { type ActionDependencies } from '../action-context';

const POLL_INTERVAL_MS = 500;
const RECONCILE_INTERVAL_MS = workerInterval(20_000);
/** Applies while the report names the position of a drop, which another drop would outdate. */
const DROP_WATCH_INTERVAL_MS = 1000;

export type DeclaredObjectsReconcilerOptions = ActionDependencies<
  'environment' | 'log' | 'machine' | 'postgres' | 'secrets' | 'state'
>;

export class DeclaredObjectsReconciler implements Worker {
  readonly name = 'declared-objects';
  readonly intervalMs = POLL_INTERVAL_MS;
  readonly maxBackoffMs = 5000;
  /**
   * The stall timeout is long because no progress is reported while a database or extension is
   * created.
   */
  readonly stallAfterMs = 10 * 60_000;
  readonly #options: DeclaredObjectsReconcilerOptions;
  readonly #dropWatch = new Map<number, string>();
  #dueAtMs = 0;

  constructor(options: DeclaredObjectsReconcilerOptions) {
    this.#options = options;
  }

  /**
   * Whether the reconciler can run. It waits until the owner role exists, because that role may own
   * declared databases.
   */
  isEnabled(): boolean {
    const { state, postgres } = this.#options;
    const { report } = postgres;
    if (report.state === 'standby') return report.isWarm !== true;
    return report.state === 'primary' && state.run.values.rolesEnsured !== null;
  }

  isDue(): boolean {
    const { state, postgres } = this.#options;
    const isOutdated = state.run.values.declared === null || !state.areDeclaredMade;
    return (
      (postgres.report.state === 'primary' && isOutdated) || performance.now() >= this.#dueAtMs
    );
  }

  async run(): Promise<void> {
    const { machine, state, postgres } = this.#options;
    const { assignment } = state.values;
    // Wait until the password rotations found in the existing database have been merged into the
    // state record. Until then, the record may be outdated, and applying it could restore revoked
    // passwords.
    if (assignment === null || assignment.settings.inheritedPasswords === 'pending') return;
    const cluster = describeDeclaringCluster(assignment);
    await (postgres.report.state === 'standby'
      ? withLocalConnection(machine, (connection) => endLockedSessions(connection, cluster))
      : this.#reconcile(assignment.settings, cluster));
    const { missingDatabases = [] } = state.run.values.declared ?? {};
    const isWatching = missingDatabases.some(({ dropLsn }) => dropLsn !== undefined);
    this.#dueAtMs =
      performance.now() + (isWatching ? DROP_WATCH_INTERVAL_MS : RECONCILE_INTERVAL_MS);
  }

  async #reconcile(settings: InstanceSettings, cluster: DeclaringCluster): Promise<void> {
    const { environment, machine, secrets, state, log } = this.#options;
    const { run } = state;
    const { roles = [], databases = [], logins = {} } = settings;
    const { passwords: own, problems } = await readPasswordSecrets(
      environment.secretsDirectory,
      roles.flatMap(({ name, passwordSecret: secret }) =>
        secret === undefined ? [] : { key: name, secret, file: rolePasswordFileName(name) },
      ),
    );
    const passwordOf = (role: string, number?: number): string =>
      own.get(role) ?? deriveRolePassword(secrets.control, role, number);
    const shouldSkipPassword = ({ name, passwordSecret }: RoleSpec): boolean =>
      Object.hasOwn(logins, name) || (passwordSecret !== undefined && !own.has(name));
    const { done, ...declared } = await reconcileDeclaredObjects(machine, {
      // Skip passwords that were changed with `pgswarm password`, and passwords whose secret is
      // not text or will not be mounted until the container is replaced.
      roles: roles.map((role) => (shouldSkipPassword(role) ? { ...role, password: 'none' } : role)),
      databases,
      passwordOf,
      cluster,
      binDirectory: environment.binDirectory,
      dropWatch: this.#dropWatch,
      keepsPasswords: settings.inheritedPasswords !== undefined,
    });
    const changed = await ensureLoginRoles(machine, logins, passwordOf);
    const problem = declared.problem ?? changed.problem ?? problems[0] ?? null;
    const passwordsChanged = [...declared.passwordsChanged, ...changed.passwordsChanged];
    if (done.length > 0) {
      log.info('Updated roles and databases to match the cluster file', { done });
    }
    if (problem !== null && problem !== run.values.declared?.problem) {
      log.warn('Could not reconcile a role or database declared in the cluster file', { problem });
    }
    run.set({ declared: { ...declared, settings, problem, passwordsChanged } });
  }
}
