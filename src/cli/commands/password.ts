/**
 * `pgswarm password`: rotates the password of a database role. The previous password stays valid
 * until the user has updated all clients and runs `--finish`.
 */
import { type Login } from '../../core/postgres/logins';
import { PROTOCOL_OF_HANDOVER } from '../../core/protocol';
import { type ClusterState } from '../../core/state';
import { loadCluster, type Known } from '../cluster';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { fileWish } from '../record';
import { passwordRotated, previousPasswordRevoked } from '../../core/transitions/credentials';

export interface PasswordOptions {
  readonly rotate?: boolean;
  readonly finish?: boolean;
}

const WAIT_SECONDS = 60;
const LOOK_EVERY_MS = 300;

export async function run(
  ports: CliPorts,
  cluster: string,
  role: string,
  { rotate = false, finish = false }: PasswordOptions,
): Promise<ExitCode> {
  const known = await loadCluster(ports, cluster);
  requireRole(known, role);
  const login = known.view.state.logins?.[role];
  if (!rotate && !finish) {
    ports.output.print(stateText(cluster, role, login));
    return DONE;
  }
  requireVersion(known);
  const verb = rotate ? 'a new password' : 'only the new password';
  await fileWish(ports, cluster, {
    verb: 'password',
    message: `${ports.user} wants ${verb} for ${role}`,
    grant: (state) =>
      rotate ? rotated(state, { cluster, role }) : finished(state, { cluster, role }),
  });
  await untilMade(ports, cluster);
  ports.output.print(
    rotate
      ? `${role} has a new password. Give it to every client: pgswarm connect ${cluster} --as ${role} --with-password\nThe one from before works until: pgswarm password ${cluster} ${role} --finish`
      : `Only the new password of ${role} works now. Sessions that are open go on.`,
  );
  return DONE;
}

function stateText(cluster: string, role: string, login: Login | undefined): string {
  const again = `pgswarm password ${cluster} ${role}`;
  return login?.isOverlapping === true
    ? `Two passwords of ${role} work, the new one and the one from before. End that one: ${again} --finish`
    : `One password of ${role} works. Change it: ${again} --rotate`;
}

interface Wanted {
  readonly cluster: string;
  readonly role: string;
}

function rotated(state: ClusterState, { cluster, role }: Wanted): ClusterState {
  if (state.logins?.[role]?.isOverlapping === true) {
    const sentence = `Two passwords of ${role} work already. First: pgswarm password ${cluster} ${role} --finish`;
    throw refusal('PasswordsOverlap', sentence);
  }
  return passwordRotated(state, role);
}

function finished(state: ClusterState, { cluster, role }: Wanted): ClusterState {
  const login = state.logins?.[role];
  if (login === undefined) {
    const sentence = `The password of ${role} was not changed yet. First: pgswarm password ${cluster} ${role} --rotate`;
    throw refusal('NothingToFinish', sentence);
  }
  return previousPasswordRevoked(state, role);
}

function requireRole({ view: { spec } }: Known, role: string): void {
  const secret = spec.roles?.find(({ name }) => name === role)?.passwordSecret;
  if (secret !== undefined) {
    const sentence = `The password of ${role} is in the Docker secret ${secret}: make another secret, and name it in the cluster file.`;
    throw refusal('PasswordInSecret', sentence);
  }
  const names = [spec.postgres.owner, ...(spec.roles ?? []).map(({ name }) => name)];
  if (names.includes(role)) return;
  const sentence = `pgswarm gives passwords to the roles of the cluster file: ${names.join(', ')}. Change that of ${role} with ALTER ROLE.`;
  throw refusal('UnknownRole', sentence);
}

function requireVersion({ view: { primary, spec } }: Known): void {
  if ((primary?.report?.protocol ?? 1) >= PROTOCOL_OF_HANDOVER) return;
  const sentence = `The primary does not answer, or runs an earlier version that cannot change passwords: pgswarm upgrade ${spec.cluster}`;
  throw refusal('ServersTooOld', sentence);
}

async function untilMade(ports: CliPorts, cluster: string): Promise<void> {
  const sinceMs = ports.clock.monotonicMs();
  for (;;) {
    const { view } = await loadCluster(ports, cluster);
    const declared = view.primary?.report?.declared;
    if (declared?.loginsDone === JSON.stringify(view.state.logins)) {
      if (declared.problem === null) return;
      throw refusal('StatementRefused', `PostgreSQL refuses it: ${declared.problem}`);
    }
    if (ports.clock.monotonicMs() - sinceMs > WAIT_SECONDS * 1000) {
      const sentence = `The primary has not done it after ${WAIT_SECONDS} s; it goes on. See: pgswarm status ${cluster}`;
      throw refusal('NotDoneInTime', sentence);
    }
    if (!(await ports.clock.pause(LOOK_EVERY_MS))) {
      throw refusal('Interrupted', 'No longer waiting; the primary goes on.');
    }
  }
}
