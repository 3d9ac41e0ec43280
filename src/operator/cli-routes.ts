/** The operator leader's API routes for the CLI, the web UI and webhooks. */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ApiRequest, type ApiRoute } from '../adapters/control/routes';
import { decodeControlKey, deriveRolePassword } from '../adapters/keys';
import { generateCaCertificate } from '../adapters/tls/certificates';
import { version } from '../adapters/version';
import { OperatingError } from '../core/base/errors';
import { loginName } from '../core/databases/logins';
import { type Keyring } from './keyring';
import { type Operator } from './operator';
import { type WebUiAccess } from './page';
import {
  admitSuperuserOnStandbys,
  requestSuperuserLogin,
  SuperuserLoginIds,
} from './superuser-access';
import { type GitPoller } from './git/poller';
import { type Notifier } from './notifications/notifier';
import { type OverlayMonitor } from './overlay-monitor';
import { ACTIVITY_API_PATH, CLIENTS_API_PATH } from '../adapters/control/peer-server';
import { askInstance, type InstanceRequest } from './instance-request';
import { encodeObservation } from '../adapters/control/codec';

/** Login details for a database role. `owner` is the login name. */
export interface DatabaseCredentials {
  readonly owner: string;
  readonly database: string;
  readonly password: string;
  /** True if `password` is not valid, for example because a user has set a different one. */
  readonly isChanged: boolean;
  /** True if the primary has not yet confirmed whether `password` is valid. */
  readonly isUnverified?: boolean;
  /** Why a temporary superuser cannot log in on some standbys. */
  readonly standbyErrors?: readonly string[];
  /** True if the servers are known to offer TLS. */
  readonly isEncrypted?: boolean;
}

/** Creates the API routes for the CLI. `page` is null if the web UI is disabled. */
export const createCliRoutes = (
  operator: Operator,
  keyring: Keyring,
  page: WebUiAccess | null,
): readonly ApiRoute[] => [
  { method: 'GET', path: '/v1/clusters', handle: () => operator.clusters() },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster',
    handle: async ({ cluster = '' }) => {
      await operator.untilInformed(cluster);
      const response = operator.getStatus(cluster);
      return { ...response, observation: encodeObservation(response.observation) };
    },
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/activity/:server',
    handle: ({ cluster = '', server = '' }) =>
      readSessions(operator, keyring, { cluster, server, path: ACTIVITY_API_PATH }),
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/clients/:server',
    handle: ({ cluster = '', server = '' }) =>
      readSessions(operator, keyring, { cluster, server, path: CLIENTS_API_PATH }),
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/history/:since',
    handle: ({ cluster = '', since = '' }) =>
      operator.controller(cluster).history(since === 'ever' ? '' : since),
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/recordings',
    handle: async ({ cluster = '' }) =>
      (await operator.controller(cluster).recordings()).map((each) => each.toString('base64')),
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/credentials',
    handle: async ({ cluster = '' }) => {
      await operator.untilInformed(cluster);
      return credentials(operator, keyring, cluster);
    },
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/credentials/:role',
    handle: ({ cluster = '', role = '' }) => roleCredentials(operator, keyring, { cluster, role }),
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/superuser/:by',
    handle: async ({ cluster = '', by = '' }) => {
      await operator.untilInformed(cluster);
      return await superuserCredentials(operator, keyring, { cluster, by });
    },
  },
  {
    method: 'GET',
    path: '/v1/clusters/:cluster/authority',
    handle: async ({ cluster = '' }) => await caCertificates(operator, keyring, cluster),
  },
  {
    method: 'GET',
    path: '/v1/overview/:cluster',
    handle: async ({ cluster = '' }) => {
      await operator.untilInformed(null);
      return operator.overview(cluster);
    },
  },
  { method: 'GET', path: '/v1/version', handle: () => ({ version: version() }) },
  { method: 'GET', path: '/v1/page', handle: () => page ?? refusePage() },
];

function refusePage(): never {
  const message = 'the web UI is disabled; to enable it, run: pgswarm install --page';
  throw new OperatingError('refused', 'PageOff', message);
}

/**
 * Creates the route that returns the ID of the Docker secret containing the next root key. The
 * operator generates the key, so the key is never sent over the CLI's Docker connection.
 */
export const createNextRootKeyRoute = (ensureKey: () => Promise<string>): ApiRoute => ({
  method: 'GET',
  path: '/v1/next-root-key',
  handle: async () => ({ id: await ensureKey() }),
});

/** The request that notifies the operator leader of a Git push. */
export const GIT_PUSH_NOTIFICATION: ApiRequest = {
  method: 'POST',
  path: '/v1/git/look',
  body: null,
};

/** `poller` is null if no repository is configured. */
export const createGitRoutes = (
  poller: Pick<GitPoller, 'requestPoll' | 'status'> | null,
): readonly ApiRoute[] => [
  { method: 'POST', path: GIT_PUSH_NOTIFICATION.path, handle: () => poller?.requestPoll() },
  { method: 'GET', path: '/v1/git', handle: () => ({ git: poller?.status ?? null }) },
];

export const createOverlayRoute = (monitor: Pick<OverlayMonitor, 'faults'>): ApiRoute => ({
  method: 'GET',
  path: '/v1/overlay',
  isLocal: true,
  handle: () => ({ faults: monitor.faults() }),
});

/** `notifier` is null if no receivers are configured. */
export const createNotificationTestRoute = (notifier: Pick<Notifier, 'test'> | null): ApiRoute => ({
  method: 'GET',
  path: '/v1/notifications/test',
  handle: async () => {
    if (notifier !== null) return await notifier.test();
    const message =
      'notifications are disabled; to enable them, run: pgswarm install --notify SECRET';
    throw new OperatingError('refused', 'NotificationsOff', message);
  },
});

/**
 * Returns the credentials for a role declared in the spec. They use the first database that the
 * role owns, falling back to the cluster's initial database.
 */
function roleCredentials(
  operator: Operator,
  keyring: Keyring,
  { cluster, role }: { readonly cluster: string; readonly role: string },
): DatabaseCredentials {
  const { loginSpec: spec, uid, key, passwordsChanged } = operator.controller(cluster);
  const secrets = uid === null ? null : keyring.secrets(cluster, uid, key);
  if (spec === null || secrets === null) throw notCreatedYet(cluster);
  const { roles = [], databases = [], postgres } = spec;
  if (role === postgres.owner) return credentials(operator, keyring, cluster);
  const declared = roles.find(({ name }) => name === role);
  if (declared === undefined) {
    const names = [postgres.owner, ...roles.map(({ name }) => name)].join(', ');
    const message = `the role ${role} is not declared in the cluster file for ${cluster}; declared roles: ${names}`;
    throw new OperatingError('refused', 'UnknownRole', message);
  }
  const login = operator.controller(cluster).login(role);
  return {
    owner: loginName(role, login),
    database: databases.find(({ owner }) => owner === role)?.name ?? postgres.database,
    password: deriveRolePassword(decodeControlKey(secrets), role, login?.number),
    isChanged:
      declared.password === 'none' ||
      declared.passwordSecret !== undefined ||
      passwordsChanged.includes(role),
    isUnverified: operator.controller(cluster).isPasswordUnverified(role),
  };
}

/** Shorter than the timeout with which a follower forwards the request. */
const ACTIVITY_TIMEOUT_MS = 3_500;

async function readSessions(
  operator: Operator,
  keyring: Keyring,
  { cluster, server, path }: Pick<InstanceRequest, 'cluster' | 'server' | 'path'>,
): Promise<unknown> {
  const { uid, key } = operator.controller(cluster);
  const secrets = uid === null ? null : keyring.secrets(cluster, uid, key);
  if (secrets === null) throw notCreatedYet(cluster);
  return await askInstance({
    cluster,
    server,
    control: secrets.control,
    path,
    timeoutMs: ACTIVITY_TIMEOUT_MS,
    failure: { code: 'QueryFailed', attempted: `could not read the sessions of ${server}` },
  });
}

const superuserLoginIds = new SuperuserLoginIds();

/** Asks the primary to create a temporary superuser login, which expires after a few minutes. */
async function superuserCredentials(
  operator: Operator,
  keyring: Keyring,
  { cluster, by }: { readonly cluster: string; readonly by: string },
): Promise<DatabaseCredentials> {
  const { loginSpec: spec, uid, key, isEncrypted } = operator.controller(cluster);
  const secrets = uid === null ? null : keyring.secrets(cluster, uid, key);
  const { primary = null, servers = [] } = operator.getStatus(cluster).status ?? {};
  if (spec === null || secrets === null || primary === null) throw notCreatedYet(cluster);
  const id = superuserLoginIds.next(cluster, performance.now());
  const request = { cluster, primary, control: secrets.control, by, id };
  const standbys = servers.filter(({ streaming }) => streaming).map(({ name }) => name);
  const [login, standbyErrors] = await Promise.all([
    requestSuperuserLogin(request),
    admitSuperuserOnStandbys(request, standbys),
  ]);
  const { database } = spec.postgres;
  const { role: owner, password } = login;
  return { owner, database, password, isChanged: false, standbyErrors, isEncrypted };
}

/** Returns the CA certificates that clients need to verify the servers. */
async function caCertificates(
  operator: Operator,
  keyring: Keyring,
  cluster: string,
): Promise<{ readonly pem: string }> {
  const { uid, spec } = operator.controller(cluster);
  const own = spec?.value.spec.tls.secret;
  if (own !== undefined) {
    const message = `${cluster} uses the certificate in the Docker secret ${own}; configure clients to trust the CA that issued that certificate`;
    throw new OperatingError('refused', 'OwnCertificate', message);
  }
  const secrets = uid === null ? [] : keyring.authorities(cluster, uid);
  if (secrets.length === 0) throw notCreatedYet(cluster);
  const all = secrets.map(async (secret) => {
    const directory = await mkdtemp(join(tmpdir(), 'pgswarm-ca-'));
    return await generateCaCertificate({ cluster, secret, directory });
  });
  return { pem: (await Promise.all(all)).join('') };
}

function notCreatedYet(cluster: string): OperatingError {
  const message = `the cluster ${cluster} has no credentials yet; it is still being created`;
  return new OperatingError('transient', 'NoCredentials', message);
}

function credentials(operator: Operator, keyring: Keyring, cluster: string): DatabaseCredentials {
  const { loginSpec: spec, uid, key, isPasswordChanged: isChanged } = operator.controller(cluster);
  const secrets = uid === null ? null : keyring.secrets(cluster, uid, key);
  if (spec === null || secrets === null) throw notCreatedYet(cluster);
  const { owner, database } = spec.postgres;
  const controller = operator.controller(cluster);
  const login = controller.login(owner);
  const isUnverified = controller.isPasswordUnverified(owner);
  const { isEncrypted } = controller;
  if (login === undefined) {
    return { owner, database, password: secrets.owner, isChanged, isUnverified, isEncrypted };
  }
  return {
    owner: loginName(owner, login),
    database,
    password: deriveRolePassword(decodeControlKey(secrets), owner, login.number),
    isChanged: controller.passwordsChanged.includes(owner),
    isUnverified,
    isEncrypted,
  };
}
