/**
 * Finds the user's registry credentials in the same way as the `docker` command: from a credential
 * helper if `~/.docker/config.json` specifies a helper, and otherwise from the file itself. The
 * credentials are sent in the X-Registry-Auth header, and Swarm stores them with the service so
 * that every node can pull the image.
 */
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { errorMessage, OperatingError } from '../core/base/errors';
import { imageRegistry } from '../core/swarm/services/image-name';
import { requireText } from '../core/base/text';

type Environment = Readonly<Record<string, string | undefined>>;

/** Corresponds to `AuthConfig` in the Docker API. */
export interface RegistryCredentials {
  readonly username?: string;
  readonly password?: string;
  readonly identitytoken?: string;
  readonly registrytoken?: string;
  readonly serveraddress: string;
}

export interface DockerConfig {
  readonly auths?: Readonly<Record<string, StoredCredentials>>;
  /**
   * The name of the default credential helper, which is run as `docker-credential-NAME`. Entries in
   * `credHelpers` take precedence.
   */
  readonly credsStore?: string;
  readonly credHelpers?: Readonly<Record<string, string>>;
}

interface StoredCredentials {
  /** The Base64-encoded `user:password` string. */
  readonly auth?: string;
  readonly identitytoken?: string;
  readonly registrytoken?: string;
}

/**
 * The timeout for a credential helper. It is long enough for the user to answer a keychain prompt.
 */
const HELPER_TIMEOUT_MS = 20_000;
/** Time allowed for reading the remaining output after a helper exits. */
const OUTPUT_LEFT_MS = 500;

/** The key for Docker Hub in config.json and in credential helpers. */
const DOCKER_HUB = 'https://index.docker.io/v1/';
/** A helper returns this user name if the secret is an identity token rather than a password. */
const TOKEN_USER = '<token>';

/** Header value that clears the credentials Swarm has stored for a service. */
export const ANONYMOUS_REGISTRY_AUTH = encodeRegistryAuth({ serveraddress: '' });

/**
 * Returns the X-Registry-Auth value, or null if the user is not logged in to the image's registry.
 */
export async function resolveRegistryAuth(
  image: string,
  environment: Environment = process.env,
): Promise<string | null> {
  const found = await findRegistryCredentials(imageRegistry(image), environment);
  return found === null ? null : encodeRegistryAuth(found);
}

/** Returns the credentials that `docker login` saved for the registry, or null. */
export async function findRegistryCredentials(
  registry: string,
  environment: Environment = process.env,
): Promise<RegistryCredentials | null> {
  const config = readConfig(environment);
  const server = registryServer(registry);
  const helper = config.credHelpers?.[server] ?? config.credsStore ?? '';
  return helper === ''
    ? findStoredCredentials(config, registry)
    : await queryCredentialHelper(helper, server, environment);
}

const registryServer = (registry: string): string =>
  registry === 'docker.io' ? DOCKER_HUB : registry;

/**
 * Encodes credentials for the X-Registry-Auth header. The Base64 padding is kept because Docker's
 * decoder (Go's `base64.URLEncoding`) requires it.
 */
export function encodeRegistryAuth(credentials: RegistryCredentials): string {
  const base64 = Buffer.from(JSON.stringify(credentials)).toString('base64');
  return base64.replaceAll('+', '-').replaceAll('/', '_');
}

function readConfig(environment: Environment): DockerConfig {
  const file = join(environment['DOCKER_CONFIG'] ?? join(homedir(), '.docker'), 'config.json');
  if (!existsSync(file)) return {};
  try {
    return JSON.parse(requireText(readFileSync(file), file)) as DockerConfig;
  } catch {
    // Omit the parser's message, which could quote a password from the file.
    const message = `${file} is unreadable or is not valid JSON. Check the file's permissions and syntax, and save it as UTF-8.`;
    throw new OperatingError('refused', 'DockerConfigBroken', message);
  }
}

/** Returns the credentials stored directly in config.json, or null. */
export function findStoredCredentials(
  { auths = {} }: DockerConfig,
  registry: string,
): RegistryCredentials | null {
  const server = registryServer(registry);
  // Older clients used URLs as keys, such as https://registry.example.com/v1/.
  const name = server in auths ? server : Object.keys(auths).find((key) => hostOf(key) === server);
  const { auth = '', ...tokens } = auths[name ?? server] ?? {};
  const { identitytoken, registrytoken } = tokens;
  const found = {
    ...decodeBasicAuth(auth),
    ...(identitytoken === undefined ? {} : { identitytoken }),
    ...(registrytoken === undefined ? {} : { registrytoken }),
  };
  // The entry is empty if `docker login` stored the credentials in a credential helper.
  return Object.keys(found).length === 0 ? null : { ...found, serveraddress: server };
}

function decodeBasicAuth(auth: string): Pick<RegistryCredentials, 'username' | 'password'> {
  const text = Buffer.from(auth, 'base64').toString();
  const end = text.indexOf(':');
  return end < 1 ? {} : { username: text.slice(0, end), password: text.slice(end + 1) };
}

const hostOf = (address: string): string => address.replace(/^\w+:\/\//, '').replace(/\/.*$/s, '');

// ── helpers ──────────────────────────────────────────────────────────────────────────────────

interface HelperOutput {
  readonly Username: string;
  readonly Secret: string;
}

/**
 * Runs `docker-credential-NAME get`, which reads the registry address from standard input and
 * prints the credentials as JSON.
 */
async function queryCredentialHelper(
  name: string,
  server: string,
  environment: Environment,
): Promise<RegistryCredentials | null> {
  const program = `docker-credential-${name}`;
  const { status, output } = await run(program, server, environment);
  if (status !== 0) {
    if (output.includes('credentials not found')) return null;
    throw helperError(program, server, output.trim() || `the credential helper failed (${status})`);
  }
  try {
    const { Username: username, Secret: secret } = JSON.parse(output) as HelperOutput;
    return username === TOKEN_USER
      ? { identitytoken: secret, serveraddress: server }
      : { username, password: secret, serveraddress: server };
  } catch {
    // Omit the helper's output, which could contain a password.
    throw helperError(program, server, 'the credential helper returned invalid JSON');
  }
}

const helperError = (program: string, server: string, why: string): OperatingError => {
  const text = `Could not get credentials for ${server} from ${program}, the credential helper set in Docker's config.json: ${why}.`;
  return new OperatingError('refused', 'CredentialHelperFailed', text);
};

interface HelperResult {
  readonly status: number | string;
  readonly output: string;
}

function run(program: string, input: string, env: Environment): Promise<HelperResult> {
  const child = spawn(program, ['get'], {
    stdio: ['pipe', 'pipe', 'ignore'],
    env: { ...env },
    timeout: HELPER_TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (part: string) => (output += part));
  // Ignore write errors, because the helper may exit without reading its input.
  child.stdin.on('error', () => undefined);
  child.stdin.end(input);
  return new Promise((resolve) => {
    const end = (status: number | string): void => {
      child.stdout.destroy();
      resolve({ status, output });
    };
    const timeoutMessage = `timed out after ${HELPER_TIMEOUT_MS / 1000} s`;
    child.once('error', (error) => end(errorMessage(error)));
    child.once('close', (code) => end(code ?? timeoutMessage));
    // Do not wait indefinitely for the output pipe to close. A background process started by the
    // helper may keep it open.
    child.once('exit', (code) =>
      setTimeout(() => end(code ?? timeoutMessage), OUTPUT_LEFT_MS).unref(),
    );
  });
}
