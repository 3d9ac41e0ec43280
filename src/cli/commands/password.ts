/**
 * `pgswarm password`: rotates the password of a database role. The previous password stays valid
 * until the user has updated all clients and runs `--finish`.
 */
import { type LoginRotation } from '../../core/postgres/types';
import { type ClusterState } from '../../core/model/state';
import { loadCluster, type LoadedCluster } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import {
  recordPasswordRotation,
  revokePreviousPassword,
} from '../../core/reconcile/transitions/credentials';
import { OperatingError } from '../../core/base/errors';
import { queryLeaderWithRetry } from '../operator/leader';
import { pauseOrFail } from '../pause';

export interface PasswordOptions {
  readonly rotate?: boolean;
  readonly finish?: boolean;
}

const WAIT_SECONDS = 60;
const POLL_INTERVAL_MS = 300;

export async function run(
  ports: CliPorts,
  cluster: string,
  role: string,
  { rotate = false, finish = false }: PasswordOptions,
): Promise<void> {
  const known = await queryLeaderWithRetry(ports, () => loadWithLogins(ports, cluster));
  requireRole(known, role);
  const login = known.view.state.logins?.[role];
  if (!rotate && !finish) {
    ports.output.print(describeRotation(cluster, role, login));
    return;
  }
  requirePrimary(known);
  const verb = rotate ? 'rotated the password' : 'revoked the previous password';
  const { after } = await submitRequest(ports, cluster, {
    verb: 'password',
    message: `${ports.user} ${verb} for role ${role}`,
    grant: (state) => (rotate ? startRotation(state, role) : finishRotation(state, role)),
  });
  await waitForPasswordChange(ports, after, role);
  ports.output.print(
    rotate
      ? `Role ${role} has a new password. Update all clients with the URI from: pgswarm connect ${cluster} --as ${role} --with-password\nThe previous password remains valid until you run: pgswarm password ${cluster} ${role} --finish`
      : `The previous password for role ${role} has been revoked. Existing sessions are not affected.`,
  );
}

async function loadWithLogins(ports: CliPorts, cluster: string): Promise<LoadedCluster> {
  const loaded = await loadCluster(ports, cluster);
  if (loaded.view.state.inheritedPasswords !== 'pending') return loaded;
  const sentence = `The primary has not yet reported the password rotation state of the existing roles. See: pgswarm status ${cluster}`;
  throw new OperatingError('transient', 'NoCredentials', sentence);
}

function describeRotation(cluster: string, role: string, login: LoginRotation | undefined): string {
  const again = `pgswarm password ${cluster} ${role}`;
  return login?.isOverlapping === true
    ? `Both the new and previous passwords for role ${role} are valid. Revoke the previous password with: ${again} --finish`
    : `Role ${role} has one valid password. Rotate it with: ${again} --rotate`;
}

function startRotation(state: ClusterState, role: string): ClusterState {
  if (state.logins?.[role]?.isOverlapping === true) {
    const sentence = `A password rotation is already in progress for role ${role}. Finish it first: pgswarm password ${state.cluster} ${role} --finish`;
    throw createCommandError('PasswordsOverlap', sentence);
  }
  return recordPasswordRotation(state, role);
}

function finishRotation(state: ClusterState, role: string): ClusterState {
  const login = state.logins?.[role];
  if (login === undefined) {
    const sentence = `No password rotation is in progress for role ${role}. Start a rotation with: pgswarm password ${state.cluster} ${role} --rotate`;
    throw createCommandError('NothingToFinish', sentence);
  }
  return revokePreviousPassword(state, role);
}

function requireRole({ view: { spec } }: LoadedCluster, role: string): void {
  const secret = spec.roles?.find(({ name }) => name === role)?.passwordSecret;
  if (secret !== undefined) {
    const sentence = `The password for role ${role} comes from the Docker secret ${secret}. To change the password, create a new secret and update passwordSecret in the cluster file.`;
    throw createCommandError('PasswordInSecret', sentence);
  }
  const names = [spec.postgres.owner, ...(spec.roles ?? []).map(({ name }) => name)];
  if (names.includes(role)) return;
  const sentence = `pgswarm manages passwords only for the roles in the cluster file (${names.join(', ')}). Use ALTER ROLE to change the password for ${role}.`;
  throw createCommandError('UnknownRole', sentence);
}

function requirePrimary({ view: { primary } }: LoadedCluster): void {
  if (primary?.report != null) return;
  throw createCommandError(
    'NoPrimary',
    'Cannot change the password: the primary is not responding.',
  );
}

/** Whether a role's rotation has reached the requested step. Each rotation has two steps. */
function containsRotation(current?: LoginRotation, requested?: LoginRotation): boolean {
  const stepOf = (login?: LoginRotation): number =>
    login === undefined ? 0 : 2 * login.number - Number(login.isOverlapping);
  return stepOf(current) >= stepOf(requested);
}

async function waitForPasswordChange(
  ports: CliPorts,
  submitted: ClusterState,
  role: string,
): Promise<void> {
  const { cluster } = submitted;
  const sinceMs = ports.clock.monotonicMs();
  for (;;) {
    const { view } = await loadCluster(ports, cluster);
    if (!containsRotation(view.state.logins?.[role], submitted.logins?.[role])) {
      const sentence = `Could not change the password: the request was discarded by a rollback. See: pgswarm events ${cluster}`;
      throw createCommandError('PasswordChangeDiscarded', sentence);
    }
    const declared = view.primary?.report?.declared;
    if (declared?.loginsDone === JSON.stringify(view.state.logins)) {
      if (declared.problem === null) return;
      throw createCommandError(
        'StatementRefused',
        `Could not change the password: ${declared.problem}`,
      );
    }
    if (ports.clock.monotonicMs() - sinceMs > WAIT_SECONDS * 1000) {
      const sentence = `Timed out after ${WAIT_SECONDS} s waiting for the primary to apply the password change. The change remains pending. See: pgswarm status ${cluster}`;
      throw createCommandError('NotDoneInTime', sentence);
    }
    await pauseOrFail(
      ports,
      POLL_INTERVAL_MS,
      'Interrupted. The password change continues in the background.',
    );
  }
}
