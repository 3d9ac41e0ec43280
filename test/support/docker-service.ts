/** A fake Docker HTTP API with one service. It implements only what installation requires. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { type AddressInfo } from 'node:net';
import { type DockerReader } from '../../src/adapters/swarm/diagnostics';
import { type ServiceSpec } from '../../src/core/swarm/installation/service-spec';

export interface Request {
  readonly call: string;
  readonly body: unknown;
  /** The decoded X-Registry-Auth header. */
  readonly auth: unknown;
}

interface Task {
  readonly node: string;
  readonly state: string;
  readonly error?: string;
}

/** Determines the task states and update status that result from a service spec. */
export type Fate = (spec: ServiceSpec) => {
  readonly tasks: readonly Task[];
  readonly update?: string;
};

const manager = (number: number): unknown => ({
  ID: `id-n${number}`,
  Spec: { Role: 'manager', Availability: 'active' },
  Description: { Hostname: `n${number}`, Platform: {}, Engine: { EngineVersion: '27.3.1' } },
  Status: { State: 'ready', Addr: `192.0.2.${number}` },
  ManagerStatus: { Reachability: 'reachable', Addr: `192.0.2.${number}:2377` },
});

/** Answers the queries of `pgswarm doctor` for a healthy Swarm without services. */
export function emptySwarm(managers = 3): DockerReader {
  const Swarm = { NodeID: 'id-n1', LocalNodeState: 'active', ControlAvailable: true };
  const nodes = [1, 2, 3].slice(0, managers).map(manager);
  const answers: Record<string, unknown> = { '/info': { Name: 'n1', Swarm }, '/nodes': nodes };
  return { get: (path) => Promise.resolve(answers[path] ?? []) };
}

export class DockerService {
  spec: ServiceSpec | null = null;
  logDriver = 'local';
  fate: Fate = () => ({ tasks: [{ node: 'n1', state: 'running' }] });
  secrets: Record<string, string> = {};
  /** The data and labels of the secrets created through this API, keyed by name. */
  readonly made = new Map<string, { readonly Data: string; readonly Labels?: object }>();
  /** The number of write requests to accept before simulating an outage. */
  changesLeft = Infinity;
  /** The registry's digest for each image. */
  digests: Record<string, string> = {};
  images: Record<string, string> = {};
  /** The images that the clusters' servers use. */
  serverImages: readonly string[] = [];
  /** The POST requests received so far. */
  readonly requests: Request[] = [];
  /** The number of updates that will fail because of a simulated concurrent change. */
  rivals = 0;
  #before: ServiceSpec | null = null;
  #version = 1;
  #address = '';
  readonly #server = createServer((request, response) => {
    void this.#answer(request).then(({ status, value }) =>
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value)),
    );
  });

  get address(): string {
    return this.#address;
  }

  async start(): Promise<void> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    this.#address = `tcp://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #answer(request: IncomingMessage): Promise<{ status: number; value: unknown }> {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const text = Buffer.concat(chunks).toString();
    const url = new URL(request.url ?? '', 'http://docker');
    const path = decodeURIComponent(url.pathname).replace(/^\/v[\d.]+/, '');
    const auth = request.headers['x-registry-auth'] as string | undefined;
    const call = `${request.method ?? ''} ${path}`;
    const body = text === '' ? null : (JSON.parse(text) as unknown);
    if (request.method === 'POST') {
      const decoded = auth === undefined ? null : Buffer.from(auth, 'base64url').toString();
      this.requests.push({ call, body, auth: decoded === null ? null : JSON.parse(decoded) });
    }
    if (request.method !== 'GET') {
      if (this.changesLeft === 0) return { status: 503, value: { message: 'gone' } };
      this.changesLeft -= 1;
    }
    if (request.method === 'DELETE') {
      if (this.#isMounted(path)) return { status: 400, value: { message: 'secret is in use' } };
      this.#removeSecret(path);
    }
    const value = this.#value(call, body, url.searchParams);
    if (value === undefined) return { status: 404, value: { message: `${path} not found` } };
    return value instanceof Error
      ? { status: 500, value: { message: value.message } }
      : { status: 200, value };
  }

  #value(call: string, body: unknown, query: URLSearchParams): unknown {
    const spec = this.spec;
    const [, image] = /^GET \/(?:distribution|images)\/(.+)\/json$/.exec(call) ?? [];
    switch (call) {
      case 'GET /version':
        return {};
      case 'GET /info':
        return {
          Swarm: { LocalNodeState: 'active', ControlAvailable: true },
          LoggingDriver: this.logDriver,
        };
      case 'GET /secrets':
        return Object.entries(this.secrets).map(([Name, ID]) => ({
          ID,
          Spec: { Name, Labels: this.made.get(Name)?.Labels },
        }));
      case 'POST /secrets/create': {
        const { Name: name, ...rest } = body as { Name: string; Data: string; Labels?: object };
        this.secrets[name] = `id of ${name}${this.made.has(name) ? ', again' : ''}`;
        this.made.set(name, rest);
        return { ID: this.secrets[name] };
      }
      case 'GET /networks':
        return [{ Name: 'pgswarm_control_other' }];
      case 'POST /networks/create':
        return { Id: 'n1' };
      case 'GET /nodes':
        return ['n1', 'n2', 'n3'].map((name) => ({ ID: name, Description: { Hostname: name } }));
      case 'GET /containers/self/json':
        return { Config: { Labels: { 'com.docker.swarm.service.name': 'pgswarm_operator' } } };
      case 'GET /containers/json':
        return [{ ImageID: 'running' }];
      case 'POST /services/create':
        this.spec = body as ServiceSpec;
        return { ID: 's1' };
      case 'GET /services':
        return this.serverImages.map((Image) => ({
          Spec: { TaskTemplate: { ContainerSpec: { Image } } },
        }));
      case 'GET /tasks':
        return this.#tasks();
      case 'GET /services/pgswarm_operator':
        return spec === null ? undefined : this.#service(spec);
      case 'POST /services/s1/update':
        return this.#update(body as ServiceSpec, Number(query.get('version')));
    }
    if (call.startsWith('DELETE /secrets')) return {};
    if (image === undefined) return undefined;
    if (call.startsWith('GET /images')) {
      return this.images[image] === undefined ? undefined : { Id: this.images[image] };
    }
    const digest = this.digests[image];
    return digest === undefined ? undefined : { Descriptor: { digest }, Platforms: [] };
  }

  #isMounted(path: string): boolean {
    const { Secrets: secrets } = this.spec?.TaskTemplate.ContainerSpec ?? {};
    return (secrets ?? []).some(({ SecretID: id }) => path === `/secrets/${id}`);
  }

  #removeSecret(path: string): void {
    const left = Object.entries(this.secrets).filter(([, id]) => path !== `/secrets/${id}`);
    this.secrets = Object.fromEntries(left);
  }

  #service(spec: ServiceSpec): unknown {
    const state = this.#before === null ? undefined : this.fate(spec).update;
    const UpdateStatus = state === undefined ? {} : { UpdateStatus: { State: state, Message: '' } };
    return {
      ID: 's1',
      Version: { Index: this.#version },
      Spec: spec,
      PreviousSpec: this.#before,
      ...UpdateStatus,
    };
  }

  #tasks(): unknown {
    if (this.spec === null) return [];
    return this.fate(this.spec).tasks.map(({ node, state, error }, index) => ({
      ID: `${node}-${this.#version}-${index}`,
      NodeID: node,
      DesiredState: state === 'rejected' ? 'shutdown' : 'running',
      Status: { State: state, ...(error === undefined ? {} : { Err: error }) },
    }));
  }

  #update(spec: ServiceSpec, version: number): unknown {
    if (this.rivals > 0) {
      this.rivals -= 1;
      this.#version += 1;
    }
    if (version !== this.#version) {
      return new Error('rpc error: code = Unknown desc = update out of sequence');
    }
    this.#version += 1;
    this.#before = this.spec;
    this.spec = spec;
    return {};
  }
}
