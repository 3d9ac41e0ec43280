/** Client for Docker's HTTP API, with timeouts and readable errors. */
import { readFileSync } from 'node:fs';
import { type Agent } from 'node:http';
import { join } from 'node:path';
import { type Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import type Dockerode from 'dockerode';
import { hasErrorCode, OperatingError } from '../../core/base/errors';
import { runWithTimeout } from '../timeout';
import { ApiVersionNegotiator } from './api-version';
import { DockerClient } from './dockerode';
import { findDockerEndpoint, type DockerEndpoint } from './endpoint';
import { classifyDockerError } from './errors';
import { SshHttpAgent } from './ssh';
import { type InfoResponse } from './responses';

/**
 * The default request timeout. A healthy manager responds in milliseconds, but requests hang while
 * there is no Raft leader.
 */
const CALL_TIMEOUT_MS = 5_000;

/**
 * The timeout for requests over SSH. It is longer than the default, because each request opens a
 * new connection and may prompt the user to enter a passphrase or confirm a host key.
 */
const LOGIN_TIMEOUT_MS = 60_000;

const MANAGER_PATH = /^\/(configs|nodes|secrets|services|tasks)\b/;
const DEMOTION_RETRY_MS = 500;

export interface DockerCallOptions {
  /** The URL query parameters. Object values, such as `filters`, are encoded as JSON. */
  readonly query?: Readonly<Record<string, unknown>>;
  readonly body?: unknown;
  readonly timeoutMs?: number;
  /** The X-Registry-Auth header (see `resolveRegistryAuth`), or null to omit it. */
  readonly registryAuth?: string | null;
}

type Method = 'GET' | 'POST' | 'DELETE';

export class Docker {
  /** The daemon's address, for use in error messages. */
  readonly address: string;
  readonly #modem: Dockerode['modem'];
  readonly #version: ApiVersionNegotiator;
  readonly #loginMs: number;
  readonly #demotionWaitMs: number;
  #wasManager = false;

  /** If the daemon stops being a manager, each request waits up to `demotionWaitMs` for its promotion. */
  constructor(endpoint: DockerEndpoint, demotionWaitMs = 0) {
    this.#demotionWaitMs = demotionWaitMs;
    this.address = endpoint.address;
    this.#modem = new DockerClient(dockerConnectionOptions(endpoint)).modem;
    this.#version = new ApiVersionNegotiator(this.#modem);
    this.#loginMs = endpoint.address.startsWith('ssh:') ? LOGIN_TIMEOUT_MS : 0;
  }

  get(path: string, options: DockerCallOptions = {}): Promise<unknown> {
    return this.#call('GET', path, options);
  }

  post(path: string, options: DockerCallOptions = {}): Promise<unknown> {
    return this.#call('POST', path, options);
  }

  delete(path: string, options: DockerCallOptions = {}): Promise<unknown> {
    return this.#call('DELETE', path, options);
  }

  /** Opens a streaming response, such as `/events`. Abort `signal` to close it. */
  async stream(
    path: string,
    options: DockerCallOptions & { signal: AbortSignal },
  ): Promise<Readable> {
    return (await this.#dial('GET', path, { ...options, isStream: true })) as Readable;
  }

  /**
   * Posts a long-running request that streams progress, such as `/build`, with an optional tar
   * body. Abort `signal` to cancel it.
   */
  async postStream(
    path: string,
    options: Omit<DockerCallOptions, 'body'> & { signal?: AbortSignal; body?: Readable },
  ): Promise<Readable> {
    const { body: file, signal = new AbortController().signal, ...others } = options;
    const sent = file === undefined ? {} : { file };
    return (await this.#dial('POST', path, {
      ...others,
      ...sent,
      signal,
      isStream: true,
    })) as Readable;
  }

  async #call(method: Method, path: string, options: DockerCallOptions): Promise<unknown> {
    const timeoutMs = this.#loginMs + (options.timeoutMs ?? CALL_TIMEOUT_MS);
    const deadlineMs = performance.now() + this.#demotionWaitMs;
    for (;;) {
      try {
        const answer = await runWithTimeout(timeoutMs, [], (signal) =>
          this.#dial(method, path, { ...options, signal, isStream: false }),
        );
        this.#wasManager ||= MANAGER_PATH.test(path);
        return answer;
      } catch (error) {
        const isDemoted = hasErrorCode(error, 'NotManager') || hasErrorCode(error, 'SwarmInactive');
        if (!isDemoted || !this.#wasManager || performance.now() >= deadlineMs) throw error;
        await sleep(DEMOTION_RETRY_MS);
      }
    }
  }

  async #dial(
    method: Method,
    path: string,
    options: DockerCallOptions & {
      readonly signal: AbortSignal;
      readonly isStream: boolean;
      readonly file?: Readable;
    },
  ): Promise<unknown> {
    await this.#version.negotiate(options.signal);
    const { registryAuth = null, file } = options;
    return await new Promise((resolve, reject) => {
      this.#modem.dial(
        {
          method,
          // docker-modem only appends the query if the path contains a question mark.
          path: `${path}?`,
          options: { _query: options.query ?? {}, _body: options.body ?? {} },
          ...(registryAuth === null ? {} : { authconfig: { base64: registryAuth } }),
          ...(file === undefined ? {} : { file }),
          isStream: options.isStream,
          abortSignal: options.signal,
          statusCodes: SUCCESS,
        },
        (error, answer) => {
          if (error === null) resolve(answer);
          else {
            reject(
              classifyDockerError(
                error,
                `Could not complete Docker request ${method} ${path}`,
                this.address,
              ),
            );
          }
        },
      );
    });
  }
}

const SUCCESS = { 200: true, 201: true, 202: true, 204: true };

/** Creates a client for the Docker daemon selected by the environment. Does not connect yet. */
export function createDockerClient(): Docker {
  return new Docker(findDockerEndpoint());
}

/** Throws an error with a hint unless the daemon is a Swarm manager. */
export async function requireSwarmManager(docker: Docker): Promise<void> {
  const info = (await docker.get('/info')) as InfoResponse;
  if (info.Swarm?.ControlAvailable === true) return;
  const state = info.Swarm?.LocalNodeState ?? 'inactive';
  if (state === 'active') {
    const text = `The Docker daemon at ${docker.address} is a Swarm worker. Connect to a manager instead, or promote this node by running \`docker node promote\` on a manager.`;
    throw new OperatingError('refused', 'NotManager', text);
  }
  const remedy =
    state === 'locked' ? 'Run `docker swarm unlock`.' : 'Run `docker swarm init` first.';
  const text = `The Docker daemon at ${docker.address} is not an active member of a Swarm (its state is ${state}). ${remedy}`;
  throw new OperatingError('refused', 'SwarmInactive', text);
}

/**
 * Dockerode's options plus `agent`, which docker-modem supports but does not declare in its types.
 */
type Connection = Dockerode.DockerOptions & { readonly agent?: Agent };

/** Converts a Docker endpoint to dockerode options. */
export function dockerConnectionOptions({ address, certificates }: DockerEndpoint): Connection {
  const url = new URL(address);
  // Set these explicitly, or docker-modem would take defaults from the environment.
  const common = { host: undefined, port: undefined, socketPath: undefined };
  switch (url.protocol) {
    case 'unix:':
      return { ...common, socketPath: url.pathname };
    case 'ssh:':
      // The host name is only a placeholder for the HTTP request. `SshHttpAgent` determines the
      // actual destination.
      return {
        ...common,
        protocol: 'http',
        host: 'docker',
        port: 80,
        agent: new SshHttpAgent(address),
      };
    case 'tcp:':
    case 'http:':
    case 'https:':
      return {
        ...common,
        host: url.hostname,
        ...(certificates === null
          ? { protocol: 'http', port: url.port === '' ? 2375 : url.port }
          : { protocol: 'https', port: url.port === '' ? 2376 : url.port, ...tls(certificates) }),
      };
    default:
      throw new OperatingError(
        'refused',
        'DockerAddressUnknown',
        `The Docker address ${address} has an unsupported scheme. Use unix://, tcp:// or ssh://.`,
      );
  }
}

function tls(directory: string): Pick<Dockerode.DockerOptions, 'ca' | 'cert' | 'key'> {
  const read = (name: string): Buffer => readFileSync(join(directory, name));
  return { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem') };
}
