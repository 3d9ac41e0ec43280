/** Runs programs in the operator's container, like `docker exec`. */
import { Duplex, type Readable, type Writable } from 'node:stream';
import type Dockerode from 'dockerode';
import { OperatingError } from '../../core/base/errors';
import { OPERATOR_SERVICE } from '../../core/base/names';
import { ApiVersionNegotiator } from '../../adapters/swarm/api-version';
import { DockerClient } from '../../adapters/swarm/dockerode';
import { dockerConnectionOptions } from '../../adapters/swarm/docker';
import { type DockerEndpoint } from '../../adapters/swarm/endpoint';
import { classifyDockerError } from '../../adapters/swarm/errors';
import { createDockerStreamDemuxer } from '../../adapters/frames';

/** A program to run, and the local streams to attach to it. */
export interface ExecRequest {
  readonly command: readonly string[];
  /**
   * Environment variables in `NAME=value` form. They are visible to anyone with access to the
   * Docker daemon.
   */
  readonly environment: readonly string[];
  /** The user to run the program as. Defaults to the container's user. */
  readonly user?: string;
  readonly streams: ExecStreams;
}

export interface ExecStreams {
  readonly stdin: Readable;
  readonly stdout: Writable;
  readonly stderr: Writable;
  /** The local terminal to attach, or null to run without a TTY. */
  readonly terminal: AttachedTerminal | null;
}

export interface AttachedTerminal {
  /** Starts passing all keystrokes to the program, including Ctrl-C. */
  begin(): void;
  end(): void;
  size(): { readonly h: number; readonly w: number };
  /** Calls `changed` on every resize. Returns a function that removes the listener. */
  resized(changed: () => void): () => void;
}

const SWARM_SERVICE_LABEL = 'com.docker.swarm.service.name';

export class DockerExec {
  readonly #engine: Dockerode;
  readonly #version: ApiVersionNegotiator;
  readonly #address: string;

  constructor(endpoint: DockerEndpoint) {
    this.#engine = new DockerClient(dockerConnectionOptions(endpoint));
    this.#version = new ApiVersionNegotiator(this.#engine.modem);
    this.#address = endpoint.address;
  }

  /**
   * Returns a stream connected to a program's standard input and output. If the program writes a
   * message to standard error, the stream fails with an error that includes the message.
   */
  async tunnel(command: readonly string[]): Promise<Duplex> {
    const { stream } = await this.#start({ Cmd: [...command] });
    return createTunnelStream(stream);
  }

  /** Runs a program to completion and returns its exit code. */
  async run({ command, environment, streams, user }: ExecRequest): Promise<number> {
    const { terminal, stdin, stdout, stderr } = streams;
    const Tty = terminal !== null;
    const { exec, stream } = await this.#start({
      Cmd: [...command],
      Env: [...environment],
      ...(user === undefined ? {} : { User: user }),
      Tty,
    });
    const resize = (): void => void exec.resize(terminal?.size() ?? {}).catch(ignore);
    const stopResizing = terminal?.resized(resize);
    terminal?.begin();
    if (Tty) resize();
    const frames = createDockerStreamDemuxer((name, bytes) =>
      (name === 'stdout' ? stdout : stderr).write(bytes),
    );
    stream.on('data', Tty ? (bytes: Buffer) => stdout.write(bytes) : frames);
    stdin.pipe(stream);
    try {
      await waitForStreamEnd(stream);
    } finally {
      stopResizing?.();
      terminal?.end();
      stdin.unpipe(stream);
      stdin.pause();
    }
    return (await exec.inspect()).ExitCode ?? 1;
  }

  async #start(
    options: Dockerode.ExecCreateOptions,
  ): Promise<{ readonly exec: Dockerode.Exec; readonly stream: Duplex }> {
    // Look up the container on every call, because it may be replaced while a command waits.
    const container = await this.#findOperator();
    const attached = { AttachStdin: true, AttachStdout: true, AttachStderr: true };
    const Tty = options.Tty ?? false;
    // The connection stays open even if Docker rejects the request, and an open connection would
    // prevent this process from exiting. Abort it explicitly on failure.
    const abortController = new AbortController();
    const hijacked = { hijack: true, stdin: true, abortSignal: abortController.signal };
    try {
      const exec = await container.exec({ ...attached, ...options });
      return { exec, stream: await exec.start({ ...hijacked, Tty }) };
    } catch (error) {
      abortController.abort();
      throw classifyDockerError(
        error,
        'Could not run `docker exec` in the operator container',
        this.#address,
      );
    }
  }

  async #findOperator(): Promise<Dockerode.Container> {
    const filters = { label: [`${SWARM_SERVICE_LABEL}=${OPERATOR_SERVICE}`], status: ['running'] };
    let found: Dockerode.ContainerInfo[];
    try {
      await this.#version.negotiate();
      found = await this.#engine.listContainers({ filters });
    } catch (error) {
      throw classifyDockerError(error, 'Could not find the operator container', this.#address);
    }
    const [container] = found;
    if (container !== undefined) return this.#engine.getContainer(container.Id);
    const sentence = `No operator is running on the manager at ${this.#address}. If the operators are restarting, try again shortly. If pgswarm is not installed, run: pgswarm install`;
    // The error is transient because Swarm may be replacing the container.
    throw new OperatingError('transient', 'OperatorMissing', sentence);
  }
}

/** Ignores resize errors, which occur if the terminal has already closed. */
const ignore = (): void => undefined;

function waitForStreamEnd(stream: Duplex): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.once('end', resolve).once('close', resolve).once('error', reject);
  });
}

function createTunnelStream(stream: Duplex): Duplex {
  let stderrText = '';
  const tunnel = new Duplex({
    read: () => void stream.resume(),
    write: (chunk: Buffer, _, done) => void stream.write(chunk, done),
    final: (done) => void stream.end(done),
    destroy: (error, done) => {
      stream.destroy();
      done(error);
    },
  });
  const frames = createDockerStreamDemuxer((name, bytes) => {
    if (name === 'stderr') stderrText += bytes.toString();
    else if (!tunnel.push(bytes)) stream.pause();
  });
  stream.on('data', frames);
  stream.once('error', (error) => tunnel.destroy(error));
  stream.once('end', () => {
    if (stderrText === '') tunnel.push(null);
    else tunnel.destroy(new Error(stderrText.trim()));
  });
  return tunnel;
}
