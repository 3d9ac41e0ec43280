/** `pgswarm connect`: prints connection settings that let clients find the primary. */
import { OperatingError } from '../../core/base/errors';
import {
  applicationNetworkName,
  endpointAlias,
  networkName,
  POSTGRES_PORT,
  serviceName,
} from '../../core/base/names';
import { isReadOnlyByDefault } from '../../core/databases/read-only-default';
import { loginName } from '../../core/databases/logins';
import { hasDelayedReplay } from '../../core/model/delayed-standby';
import { listEndpointAddresses } from '../../core/swarm/endpoint/addresses';
import { type ClusterView } from '../../core/model/situation';
import { type PostgresCluster } from '../../core/model/spec/generated';
import { type Spec } from '../../core/model/spec/spec';
import { type ServerStatus, type ClusterStatus } from '../../core/reporting/status';
import { loadCluster } from '../cluster';
import { createCommandError } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts, type Credentials } from '../ports';
import { CONNECTION_FORMATS, type ConnectionFormat } from '../text/connection-formats';
import { type ConnectionUriParts, type SessionAccessMode } from '../text/uri';
import { publishesServerPorts } from '../../core/model/spec/published-ports';

export interface ConnectOptions {
  readonly role: SessionAccessMode;
  readonly withPassword?: boolean;
  /**
   * The database role to log in as, which must be declared in the spec. Defaults to the database
   * owner.
   */
  readonly as?: string;
  /**
   * The database to connect to. Defaults to the role's own database if it has one, and otherwise to
   * the cluster's initial database.
   */
  readonly database?: string;
  /** The output format. Defaults to a URI. */
  readonly format?: ConnectionFormat;
  /** Print the CA certificate instead of the connection settings. */
  readonly ca?: boolean;
  /** The path at which the client has the CA certificate. If set, the server is verified. */
  readonly caFile?: string;
  /** Connect directly to the servers even if the cluster has an endpoint. */
  readonly direct?: boolean;
  /** Store the settings in a Docker secret with this name, for use by Swarm services. */
  readonly secret?: string;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  options: ConnectOptions,
): Promise<void> {
  if (options.ca === true) {
    const { operator } = ports.connect();
    const pem = await queryLeaderWithRetry(ports, () => operator.authority(cluster));
    ports.output.print(pem.trimEnd());
    return;
  }
  const { view, status } = await loadCluster(ports, cluster);
  const { owner, database, password } = await resolveLogin(ports, view, options);
  const tls = chooseTls(ports, view.spec, options);
  const { role, format = 'uri' } = options;
  const isReadOnly = isReadOnlyByDefault(view.spec, options.as, database);
  const parts = { owner, password, database, role, isReadOnly, ...tls };
  if (options.secret !== undefined) {
    return storeInSecret(ports, view.spec, { name: options.secret, format, ...parts });
  }
  const endpoints = options.direct === true ? [] : listEndpointAddresses(view, role);
  const [endpoint, ...others] = endpoints;
  if (endpoint === undefined && !publishesServerPorts(view.spec)) {
    const { network, ...route } = findOverlayRoute(view.spec, status, options);
    ports.output.print(CONNECTION_FORMATS[format]({ ...parts, ...route }));
    ports.output.note(
      `This address works only in containers on the Docker network ${network}. For a session from here, run: pgswarm psql ${cluster}\nFor clients outside the Swarm, set ${suggestPublishing(view, options)} in the cluster file.`,
    );
    return;
  }
  const hosts =
    endpoint === undefined
      ? orderServers(view.spec, status, role).flatMap(({ address }) => address ?? [])
      : [endpoint];
  if (hosts.length === 0) {
    const sentence = `Could not determine an address for ${cluster}: none of its nodes was found in the Swarm. See: pgswarm why ${cluster}`;
    throw createCommandError('NoAddress', sentence);
  }
  const isOneAddress = endpoint !== undefined;
  ports.output.print(CONNECTION_FORMATS[format]({ ...parts, hosts, isOneAddress }));
  if (others.length > 0) {
    ports.output.note(`The endpoint is also available at: ${others.join(', ')}`);
  }
}

function suggestPublishing({ spec, situation }: ClusterView, options: ConnectOptions): string {
  const file = situation.record.document as Partial<PostgresCluster>;
  const isDisabled = file.spec?.network?.publishPorts === false;
  if (isDisabled || options.direct === true || spec.endpoint === undefined) {
    return 'network.publishPorts to true';
  }
  const { port } = spec.endpoint;
  return options.role === 'rw'
    ? `endpoint.port to ${port}`
    : `endpoint.readOnlyPort to ${port + 1}`;
}

function findOverlayRoute(
  spec: Spec,
  status: ClusterStatus,
  { role, direct }: ConnectOptions,
): { readonly hosts: readonly string[]; readonly isOneAddress: boolean; readonly network: string } {
  const { cluster, endpoint } = spec;
  const isOneAddress =
    direct !== true && (role === 'rw' ? endpoint : endpoint?.readOnlyPort) != null;
  const names = isOneAddress
    ? [endpointAlias(cluster, role)]
    : orderServers(spec, status, role).map(({ name }) => serviceName(cluster, name));
  return {
    hosts: names.map((name) => `${name}:${POSTGRES_PORT}`),
    isOneAddress,
    network: (isOneAddress ? applicationNetworkName : networkName)(cluster),
  };
}

function chooseTls(
  { output }: CliPorts,
  { cluster, tls }: Spec,
  { caFile }: ConnectOptions,
): Pick<ConnectionUriParts, 'tls'> {
  if (caFile !== undefined) return { tls: { sslmode: 'verify-full', sslrootcert: caFile } };
  if (tls.mode !== 'required') return {};
  if (tls.secret === undefined) {
    output.note(
      `Some drivers, such as node-postgres, always verify the certificate. For these, run \`pgswarm connect ${cluster} --ca > FILE\`, and add --ca-file FILE.`,
    );
  }
  return { tls: { sslmode: 'require' } };
}

interface Login extends Pick<Credentials, 'owner' | 'database'> {
  /** The password, or null if the user did not request it. */
  readonly password: string | null;
}

interface SecretOptions extends Login, Pick<ConnectionUriParts, 'tls'> {
  readonly name: string;
  readonly format: ConnectionFormat;
  readonly role: SessionAccessMode;
}

const STORED_SUBJECTS: Partial<Record<ConnectionFormat, string>> = {
  uri: 'URI is',
  password: 'password is',
};

/**
 * Stores the settings, including the password, in a Docker secret without displaying them. Prints the
 * stack file entries needed to use the secret.
 */
async function storeInSecret(
  ports: CliPorts,
  { cluster, endpoint }: Spec,
  { name, format, role, ...login }: SecretOptions,
): Promise<void> {
  const port = role === 'rw' ? endpoint?.port : endpoint?.readOnlyPort;
  if (port == null) {
    const field = role === 'rw' ? 'endpoint' : 'endpoint.readOnlyPort';
    const sentence = `Could not create the secret: ${cluster} has no endpoint port for this connection type, and Swarm services must connect through an endpoint. Add \`spec.${field}\` to the cluster file.`;
    throw createCommandError('NoEndpoint', sentence);
  }
  const hosts = [`${endpointAlias(cluster, role)}:${POSTGRES_PORT}`];
  await ports
    .connect()
    .createSecret(name, CONNECTION_FORMATS[format]({ ...login, role, hosts, isOneAddress: true }));
  const stored = STORED_SUBJECTS[format] ?? 'connection settings are';
  ports.output.print(
    [
      ...(format === 'password'
        ? [
            `# Connect to ${hosts.join()} as ${login.owner}, with the database ${JSON.stringify(login.database)}.`,
          ]
        : []),
      `# The ${stored} stored in the Docker secret ${name}. Add the following to your stack file:`,
      'services:',
      `  ${login.owner.replaceAll('_', '-')}:`,
      `    networks: [${cluster}]`,
      `    secrets: [${name}] # /run/secrets/${name}`,
      'networks:',
      `  ${cluster}: { external: true, name: ${applicationNetworkName(cluster)} }`,
      'secrets:',
      `  ${name}: { external: true }`,
    ].join('\n'),
  );
}

/**
 * Resolves the login name and password. Both must come from the same operator response, because a
 * password rotation changes both.
 */
async function resolveLogin(
  ports: CliPorts,
  { spec, state }: ClusterView,
  { as, database, withPassword, secret, format }: ConnectOptions,
): Promise<Login> {
  if (withPassword === true || secret !== undefined || format === 'password') {
    const valid = await fetchValidCredentials(ports, spec, as);
    return { ...valid, database: database ?? valid.database };
  }
  const { operator } = ports.connect();
  const { cluster, postgres } = spec;
  const { owner } = postgres;
  const defaults =
    as === undefined
      ? { ...postgres, owner: loginName(owner, state.logins?.[owner]) }
      : await queryLeaderWithRetry(ports, async () => await operator.credentials(cluster, as));
  return { owner: defaults.owner, database: database ?? defaults.database, password: null };
}

async function fetchValidCredentials(
  ports: CliPorts,
  { cluster, postgres }: Spec,
  role: string | undefined,
): Promise<Credentials> {
  const { operator } = ports.connect();
  const credentials = await queryLeaderWithRetry(ports, async () => {
    const response = await operator.credentials(cluster, role);
    if (response.isUnverified !== true) return response;
    const sentence = `Could not verify the password for ${response.owner}: the primary is not running or has not checked the password yet. See: pgswarm status ${cluster}`;
    throw new OperatingError('transient', 'NoCredentials', sentence);
  });
  if (credentials.isChanged !== true) return credentials;
  const sentence = `pgswarm does not know the password for ${credentials.owner} because it was imported, was set with ALTER ROLE, comes from a Docker secret, or was generated with keys that are no longer available. Omit --with-password and --secret to print the URI without a password, and keep using the existing password or the role's passwordSecret. To replace the password with a generated one, run: pgswarm password ${cluster} ${role ?? postgres.owner} --rotate`;
  throw createCommandError('PasswordChanged', sentence);
}

/**
 * Returns the servers in the order in which libpq should try them: the primary first for
 * read-write sessions, and the standbys first for read-only sessions. Read-only sessions never use
 * delayed standbys.
 */
function orderServers(
  spec: Spec,
  { servers, primary }: ClusterStatus,
  role: SessionAccessMode,
): readonly ServerStatus[] {
  const late = spec.servers.filter(hasDelayedReplay).map(({ name }) => name);
  const rank = ({ name }: ServerStatus): number => Number((name === primary) !== (role === 'rw'));
  return servers
    .filter(({ name }) => role === 'rw' || name === primary || !late.includes(name))
    .toSorted((a, b) => rank(a) - rank(b));
}
