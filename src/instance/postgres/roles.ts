/**
 * Creates database roles when a primary starts, and rechecks them periodically for manual changes.
 */
import { deriveEndpointKey, deriveEndpointLogin, deriveRolePassword } from '../../adapters/keys';
import { isDatabaseMissing, lockRemovedRoles } from '../../adapters/postgres/declared-record';
import { withLocalConnection } from '../../adapters/postgres/local-connection';
import { reconcileRotationMarkers } from '../../adapters/postgres/logins';
import { ensureRoles } from '../../adapters/postgres/roles';
import { StatementRunner } from '../../adapters/postgres/statement-runner';
import { describeDeclaringCluster } from '../../core/databases/declared-record';
import { getAssignedSettings } from './configuration';
import { workerInterval } from '../workers/interval';
import { type Worker } from '../workers/worker';
import { type ActionDependencies } from '../action-context';

const RECONCILE_INTERVAL_MS = workerInterval(20_000);

type RoleDependencies = ActionDependencies<'machine' | 'postgres' | 'secrets' | 'state'>;

/**
 * Reconciles the database roles. A new connection is opened so that privileges are granted in the
 * same database that new sessions connect to.
 */
export async function reconcileRoles(dependencies: RoleDependencies): Promise<void> {
  const { machine, secrets, state } = dependencies;
  const settings = getAssignedSettings(state);
  const { owner, database } = settings;
  const { run } = state;
  const cluster = describeDeclaringCluster({ ...state.values.assignment, settings });
  await withLocalConnection(machine, async (connection) => {
    const endpoints =
      settings.endpoint === undefined
        ? []
        : secrets.controls.map((key) => deriveEndpointLogin(deriveEndpointKey(key)));
    const { replication } = secrets;
    // Once the owner's password has been changed with `pgswarm password`, it is managed through the
    // `logins` setting instead.
    const isChanged = Object.hasOwn(settings.logins ?? {}, owner);
    const laterOwner = deriveRolePassword(secrets.control, owner);
    const passwords = { replication, owner: isChanged ? null : secrets.owner, laterOwner };
    const keepsPasswords = settings.inheritedPasswords !== undefined;
    const desired = { owner, database, passwords, endpoints, keepsPasswords };
    const result = await ensureRoles(connection, {
      ...desired,
      isDatabaseMissing: await isDatabaseMissing(connection, cluster),
    });
    const rotations = await reconcileRotationMarkers(connection, settings);
    // A later owner's password is that of rotation 0. Once the operator has recorded this, it is
    // printed, rotated and exported like every other entry of `logins`.
    const loginsInData = result.isLaterOwner
      ? { [owner]: { number: 0, isOverlapping: false }, ...rotations }
      : rotations;
    run.set({ rolesEnsured: settings, loginsInData, isPasswordChanged: result.isPasswordChanged });
  });
}

/** Locks the roles that were removed from the cluster file after the recovery target. */
export async function lockRestoredRoles({ machine, state }: RoleDependencies): Promise<void> {
  const settings = getAssignedSettings(state);
  const cluster = describeDeclaringCluster({ ...state.values.assignment, settings });
  const declared = (settings.roles ?? []).map(({ name }) => name);
  await withLocalConnection(machine, async (connection) => {
    const changes = new StatementRunner(connection);
    await lockRemovedRoles({ connection, changes, cluster }, declared);
    if (changes.problems.length > 0) throw new Error(changes.problems.join('; '));
  });
}

export function createRolesWorker(dependencies: RoleDependencies): Worker {
  const { state, postgres } = dependencies;
  return {
    name: 'roles',
    intervalMs: RECONCILE_INTERVAL_MS,
    maxBackoffMs: RECONCILE_INTERVAL_MS,
    isEnabled: () => postgres.report.state === 'primary' && state.run.values.rolesEnsured !== null,
    run: () => reconcileRoles(dependencies),
  };
}
