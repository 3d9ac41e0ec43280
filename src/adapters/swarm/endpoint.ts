/**
 * Locates the daemon as the `docker` command does, trying DOCKER_HOST, DOCKER_CONTEXT, the current
 * context in `~/.docker/config.json`, and finally the default socket. A context's directory is
 * named after the SHA-256 of its name (Docker CLI manual, "Docker contexts").
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { errorMessage, OperatingError } from '../../core/base/errors';

export interface DockerEndpoint {
  /** A URL such as `unix:///var/run/docker.sock`, `tcp://host:2375` or `ssh://user@host`. */
  readonly address: string;
  /** The directory that contains `ca.pem`, `cert.pem` and `key.pem`, or null if TLS is not used. */
  readonly certificates: string | null;
}

/** Whether the connection is protected against eavesdropping. */
export const isSecureDockerEndpoint = ({ address, certificates }: DockerEndpoint): boolean =>
  certificates !== null || /^(unix|ssh):/.test(address);

type Environment = Readonly<Record<string, string | undefined>>;

const DEFAULT_SOCKET = 'unix:///var/run/docker.sock';

export function findDockerEndpoint(environment: Environment = process.env): DockerEndpoint {
  const { DOCKER_HOST: host } = environment;
  if (host !== undefined && host !== '') {
    const isTls = (environment['DOCKER_TLS_VERIFY'] ?? '') !== '';
    const certificates = environment['DOCKER_CERT_PATH'] ?? configDirectory(environment);
    return { address: withScheme(host), certificates: isTls ? certificates : null };
  }
  const context = environment['DOCKER_CONTEXT'] ?? currentContext(environment);
  if (context !== '' && context !== 'default') return endpointOfContext(context, environment);
  return { address: defaultSocket(), certificates: null };
}

function configDirectory(environment: Environment): string {
  return environment['DOCKER_CONFIG'] ?? join(homedir(), '.docker');
}

function currentContext(environment: Environment): string {
  const file = join(configDirectory(environment), 'config.json');
  if (!existsSync(file)) return '';
  return (readJson(file) as { currentContext?: string }).currentContext ?? '';
}

function endpointOfContext(name: string, environment: Environment): DockerEndpoint {
  const contexts = join(configDirectory(environment), 'contexts');
  const id = createHash('sha256').update(name).digest('hex');
  const file = join(contexts, 'meta', id, 'meta.json');
  if (!existsSync(file)) {
    const problem = `The Docker context "${name}" does not exist: ${file} is missing.`;
    const remedy = 'Choose a context listed by `docker context ls`, or unset DOCKER_CONTEXT.';
    throw new OperatingError('refused', 'DockerContextMissing', `${problem} ${remedy}`);
  }
  const meta = readJson(file) as { Endpoints?: { docker?: { Host?: string } } };
  const certificates = join(contexts, 'tls', id, 'docker');
  return {
    address: withScheme(meta.Endpoints?.docker?.Host ?? defaultSocket()),
    certificates: existsSync(certificates) ? certificates : null,
  };
}

function readJson(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch (error) {
    const message = `Could not read ${file} as JSON: ${errorMessage(error)}. Fix the file and try again.`;
    throw new OperatingError('refused', 'DockerConfigBroken', message, error);
  }
}

/**
 * Returns the default Docker socket. A socket in the user's home directory takes precedence,
 * because Docker Desktop and rootless Docker may create it there.
 */
function defaultSocket(): string {
  const own = join(homedir(), '.docker', 'run', 'docker.sock');
  return existsSync(own) ? `unix://${own}` : DEFAULT_SOCKET;
}

function withScheme(address: string): string {
  if (address.includes('://')) return address;
  if (!/^[./~]/.test(address)) return `tcp://${address}`;
  const message = `The Docker address "${address}" has no scheme. For a socket path, use unix://${address}`;
  throw new OperatingError('refused', 'DockerAddressUnknown', message);
}
