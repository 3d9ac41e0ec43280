/** The endpoint's configuration, read once from the container environment. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type EndpointKind } from '../core/model/types/endpoint';
import { OperatingError } from '../core/base/errors';
import { PEER_PORT, POSTGRES_PORT } from '../core/base/names';

export interface EndpointEnvironment {
  readonly cluster: string;
  readonly kind: EndpointKind;
  /** The seed servers. The endpoint discovers the current server list from their responses. */
  readonly servers: readonly string[];
  /** Host names and addresses that clients connect to. */
  readonly names: readonly string[];
  /** The port for client connections. */
  readonly port: number;
  /** The client limit of a transparent endpoint, or null if the endpoint pools connections. */
  readonly proxyClients: number | null;
  /** The port of the instance managers' peer API. */
  readonly peerPort: number;
  /**
   * The directory for PgBouncer's files. It must be on an in-memory file system, because it holds a
   * password.
   */
  readonly directory: string;
  readonly secretsDirectory: string;
}

/**
 * Parses the endpoint's environment variables. Throws `EnvironmentIncomplete` if a required
 * variable is not set.
 */
export function parseEndpointEnvironment(variables: NodeJS.ProcessEnv): EndpointEnvironment {
  const text = (name: string, fallback?: string): string => {
    const value = variables[name] ?? fallback;
    if (value !== undefined && value !== '') return value;
    throw new OperatingError('fatal', 'EnvironmentIncomplete', `${name} is not set`);
  };
  return {
    cluster: text('PGSWARM_CLUSTER'),
    kind: text('PGSWARM_ENDPOINT', 'rw') === 'ro' ? 'ro' : 'rw',
    servers: text('PGSWARM_SERVERS').split(','),
    names: text('PGSWARM_NAMES', 'localhost').split(','),
    port: Number(text('PGSWARM_PORT', String(POSTGRES_PORT))),
    proxyClients:
      'PGSWARM_PROXY_CLIENTS' in variables ? Number(text('PGSWARM_PROXY_CLIENTS')) : null,
    peerPort: Number(text('PGSWARM_PEER_PORT', String(PEER_PORT))),
    directory: text('PGSWARM_RUN_DIR', '/dev/shm/pgswarm'),
    secretsDirectory: text('PGSWARM_SECRETS_DIR', '/run/secrets'),
  };
}

/** Reads the hex-encoded endpoint key from its mounted secret. */
export async function readEndpointKey({ secretsDirectory }: EndpointEnvironment): Promise<Buffer> {
  const key = Buffer.from(
    (await readFile(join(secretsDirectory, 'endpoint'), 'utf8')).trim(),
    'hex',
  );
  if (key.length > 0) return key;
  throw new OperatingError('fatal', 'SecretMissing', 'the secret file "endpoint" is empty');
}
