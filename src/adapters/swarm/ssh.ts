/**
 * Connects to a remote daemon as the `docker` command does, through the user's `ssh` program, so
 * known hosts, user keys and `~/.ssh/config` apply. On the remote host, `docker system dial-stdio`
 * relays the connection to the Docker socket.
 */
import { spawn, type ChildProcessByStdio } from 'node:child_process';
import { Agent } from 'node:http';
import { type Socket } from 'node:net';
import { Duplex, type Readable, type Writable } from 'node:stream';
import { OperatingError, type ErrorKind } from '../../core/base/errors';
import { quoteShellArgument } from '../shell';

/** An HTTP agent whose connections are `ssh` processes. An idle one is reused. */
export class SshHttpAgent extends Agent {
  readonly #address: string;
  readonly #options: readonly string[];

  constructor(address: string) {
    super({ keepAlive: true });
    this.#address = address;
    this.#options = buildSshArguments(address);
  }

  override createConnection(): Duplex {
    return dial(this.#address, this.#options);
  }
}

/**
 * Builds the `ssh` arguments. Throws if the URL has no host, or has a password, query or fragment.
 */
export function buildSshArguments(address: string): readonly string[] {
  const { hostname, port, username, password, pathname, search, hash } = new URL(address);
  const host = hostname.replace(/^\[(.*)\]$/, '$1');
  if (host === '' || password !== '' || search !== '' || hash !== '') {
    // Omit the address from the error message because it may contain a password.
    const message =
      'An SSH address for Docker must have the form ssh://USER@HOST:PORT and cannot contain a password. Authenticate with a key (ssh-add), and put other options in `~/.ssh/config`.';
    throw new OperatingError('refused', 'DockerAddressUnknown', message);
  }
  const socket = ['', '/'].includes(pathname)
    ? []
    : ['--host', quoteShellArgument(`unix://${pathname}`)];
  return [
    '-o',
    `ConnectTimeout=${CONNECT_TIMEOUT_S}`,
    '-T',
    ...(username === '' ? [] : ['-l', decodeURIComponent(username)]),
    ...(port === '' ? [] : ['-p', port]),
    '--',
    host,
    'docker',
    ...socket,
    'system',
    'dial-stdio',
  ];
}

const CONNECT_TIMEOUT_S = 30;

type Program = ChildProcessByStdio<Writable, Readable, Readable>;

function dial(address: string, options: readonly string[]): Duplex {
  const program: Program = spawn('ssh', options, { stdio: ['pipe', 'pipe', 'pipe'] });
  let stderr = '';
  const connection = new Duplex({
    read: () => void program.stdout.resume(),
    write: (chunk: Buffer, _, done) => void program.stdin.write(chunk, () => done()),
    final: (done) => void program.stdin.end(done),
    destroy: (error, done) => {
      program.kill();
      done(error);
    },
  });
  // Otherwise, the agent would reuse an idle connection that the daemon has closed.
  connection.once('end', () => connection.destroy());
  program.stdout.on('data', (chunk: Buffer) => {
    if (!connection.push(chunk)) program.stdout.pause();
  });
  program.stderr.on('data', (chunk: Buffer) => {
    stderr = (stderr + chunk.toString()).slice(-STDERR_LENGTH_MAX);
  });
  // Ignore write errors, which occur if ssh exits before reading all its input. The `close` handler
  // reports the cause.
  program.stdin.on('error', () => undefined);
  program.once('error', (error) => connection.destroy(sshError(address, error.message)));
  // Close stderr shortly after ssh exits. With ControlPersist, older ssh versions leave a
  // background process that holds stderr open, which would prevent the `close` event from firing.
  program.once('exit', () => setTimeout(() => program.stderr.destroy(), STDERR_DRAIN_MS).unref());
  program.once('close', (code) => {
    if (code === 0) connection.push(null);
    else {
      connection.destroy(
        sshError(
          address,
          stderr.trim() || `ssh exited with ${code === null ? 'a signal' : `status ${code}`}`,
        ),
      );
    }
  });
  return Object.assign(connection, socketControls(program));
}

/**
 * The methods that `Agent` calls on an idle socket. An idle connection must not keep the CLI running;
 * `ssh` exits when the CLI's end of its input closes.
 */
function socketControls(program: Program): object {
  const pipes = [program.stdin, program.stdout, program.stderr] as unknown as readonly Socket[];
  return {
    ref: () => [program, ...pipes].forEach((handle) => handle.ref()),
    unref: () => [program, ...pipes].forEach((handle) => handle.unref()),
    setKeepAlive: () => undefined,
    setTimeout: () => undefined,
  };
}

const STDERR_LENGTH_MAX = 2_000;
const STDERR_DRAIN_MS = 500;

interface SshRule {
  readonly pattern: RegExp;
  readonly kind: ErrorKind;
  readonly remedy: (login: string) => string;
}

/** Maps errors from `ssh` or the remote command to hints. The first match wins. */
const RULES: readonly SshRule[] = [
  {
    pattern: /ENOENT/,
    kind: 'refused',
    remedy: () => 'Install the OpenSSH client, or add its directory to PATH.',
  },
  {
    pattern: /REMOTE HOST IDENTIFICATION HAS CHANGED/,
    kind: 'refused',
    remedy: () =>
      "Ask the host's administrator whether the host key has changed. If so, remove the old key with `ssh-keygen -R HOST`.",
  },
  {
    pattern: /Host key verification failed/,
    kind: 'refused',
    remedy: (login) => `Connect once with \`${login}\`, verify the host key, and accept it.`,
  },
  {
    pattern:
      /docker(\.exe)?['"]?: (command )?not found|dial-stdio.*(unknown|not a docker command)/i,
    kind: 'refused',
    remedy: (login) =>
      `Install Docker 18.09 or later on the remote host, and check that \`${login} docker version\` works.`,
  },
  {
    pattern: /permission denied.*(docker|socket)/i,
    kind: 'refused',
    remedy: () => 'Add the SSH user to the `docker` group on the remote host, then log in again.',
  },
  {
    pattern: /Permission denied/,
    kind: 'refused',
    remedy: (login) =>
      `Check that \`${login}\` works and that your key is loaded (\`ssh-add -l\`).`,
  },
];

function sshError(address: string, stderr: string): OperatingError {
  const { hostname, username, port } = new URL(address);
  const login = `ssh ${port === '' ? '' : `-p ${port} `}${username === '' ? '' : `${username}@`}${hostname}`;
  const rule = RULES.find(({ pattern }) => pattern.test(stderr));
  const remedy = rule?.remedy(login) ?? `Check that \`${login}\` works.`;
  const cause = `${stderr}${/[.?!]$/.test(stderr) ? '' : '.'}`;
  const text = `Could not connect to Docker at ${address} over SSH: ${cause} ${remedy}`;
  return new OperatingError(rule?.kind ?? 'transient', 'DockerUnreachable', text);
}
