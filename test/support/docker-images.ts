/** A fake Docker HTTP API that builds, pulls, pushes and loads images. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

interface Image {
  readonly Created: string;
  readonly Architecture: string;
  readonly RepoDigests?: readonly string[];
  readonly RootFS: { readonly Layers: readonly string[] };
  readonly Config: { readonly Env: readonly string[] };
}

export const image = (layer: string, ...Env: readonly string[]): Image => ({
  Created: '2026-01-01T00:00:00Z',
  Architecture: 'amd64',
  RootFS: { Layers: [layer] },
  Config: { Env },
});

const digestOf = (name: string, { RootFS }: Image): string =>
  `${name}@sha256:${RootFS.Layers.join()}`;

export class DockerImages {
  images: Record<string, Image> = {};
  /** The images that are available in registries. */
  registry: Record<string, Image> = {
    'debian:trixie-slim': image('debian'),
    'node:24-slim': image('node'),
  };
  architecture = 'amd64';
  isManager = true;
  /** The images of the clusters' services or, on a worker, of their containers. */
  used: readonly string[] = [];
  #builds = 0;
  /** The layer of the next image that is built. */
  builtLayer = 'built';
  /** The names of the Swarm's nodes. This daemon is the first node. */
  nodes: readonly string[] = ['n1'];
  /** The messages that a build emits after its first step. The last one may be an error. */
  says: readonly object[] = [];
  /** The POST requests received, each with its decoded X-Registry-Auth header. */
  readonly requests: { readonly call: string; readonly auth: unknown }[] = [];
  /** The files in the last build context, with their contents. */
  context: Record<string, string> = {};
  /** A registry keeps the digests that its tags have had. */
  readonly #published: string[] = [];
  #port = 0;
  readonly #server = createServer((request, response) => void this.#answer(request, response));

  get address(): string {
    return `tcp://127.0.0.1:${this.#port}`;
  }

  async start(): Promise<this> {
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    this.#port = (this.#server.address() as AddressInfo).port;
    return this;
  }

  stop(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = [];
    for await (const chunk of request) chunks.push(chunk as Buffer);
    const body = Buffer.concat(chunks);
    const url = new URL(request.url ?? '', 'http://docker');
    const path = decodeURIComponent(url.pathname).replace(/^\/v[\d.]+/, '');
    if (request.method === 'POST') {
      const auth = request.headers['x-registry-auth'] as string | undefined;
      const decoded: unknown =
        auth === undefined ? null : JSON.parse(Buffer.from(auth, 'base64url').toString());
      this.requests.push({ call: `POST ${path}${decodeURIComponent(url.search)}`, auth: decoded });
    }
    const messages = this.#messages(path, url.searchParams, body);
    if (messages !== null) {
      response.writeHead(200, { 'content-type': 'application/json' });
      // Split the response, because a line can span network chunks.
      const text = messages.map((message) => `${JSON.stringify(message)}\r\n`).join('');
      response.write(text.slice(0, text.length / 2));
      response.end(text.slice(text.length / 2));
      return;
    }
    const value = this.#value(path);
    response.writeHead(value === undefined ? 404 : 200);
    response.end(JSON.stringify(value ?? { message: `No such image: ${path}` }));
  }

  #messages(path: string, query: URLSearchParams, body: Buffer): readonly object[] | null {
    const from = query.get('fromImage');
    if (path === '/images/create' && from !== null) {
      const found = this.registry[from];
      if (found === undefined) return [{ error: `pull access denied for ${from}` }];
      this.images[from] = { ...found, RepoDigests: [digestOf(from, found)] };
      this.#published.push(digestOf(from, found));
      return [{ status: 'Downloading', id: 'a', progressDetail: { current: 5e6, total: 9e6 } }];
    }
    if (path === '/images/load') {
      const { name, image } = JSON.parse(body.toString()) as { name: string; image: Image };
      this.images[name] = image;
      return [{ stream: `Loaded image: ${name}\n` }];
    }
    if (path.endsWith('/tag')) {
      const source = this.images[path.slice('/images/'.length, -'/tag'.length)]!;
      this.images[`${query.get('repo')}:${query.get('tag')}`] = source;
      return [{}];
    }
    if (path === '/build') {
      this.context = unpacked(body);
      this.#builds += 1;
      const Created = new Date(Date.UTC(2026, 1, this.#builds)).toISOString();
      this.images[query.get('t') ?? ''] = { ...image(this.builtLayer), Created };
      return [{ stream: 'Step 1/2 : FROM somewhere\n' }, ...this.says];
    }
    return path.endsWith('/push') ? [{ status: 'Pushed', id: 'a' }, ...this.says] : null;
  }

  #value(path: string): unknown {
    if (path === '/version') return { MinAPIVersion: '1.24', Arch: this.architecture };
    if (path === '/info') return { Swarm: { NodeID: 'id-n1', ControlAvailable: this.isManager } };
    const users = this.used.map((Image) => ({ Image }));
    if (path === '/containers/json') return users;
    if (path === '/services' && this.isManager) {
      return users.map((ContainerSpec) => ({ Spec: { TaskTemplate: { ContainerSpec } } }));
    }
    if (this.#published.some((digest) => path === `/distribution/${digest}/json`)) return {};
    if (path === '/nodes') {
      return this.nodes.map((name) => ({ ID: `id-${name}`, Description: { Hostname: name } }));
    }
    const [, name = '', what] = /^\/images\/(.+)\/(json|get)$/.exec(path) ?? [];
    const found = this.images[name];
    return found === undefined || what === 'json' ? found : { name, image: found };
  }
}

/** Extracts with the system's tar, to verify that the archive is in the standard format. */
function unpacked(tar: Buffer): Record<string, string> {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-context-'));
  try {
    execFileSync('tar', ['-x', '-C', folder], { input: tar });
    const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
    const files = names.filter((name) => statSync(join(folder, name)).isFile());
    return Object.fromEntries(
      files.map((name) => [name, readFileSync(join(folder, name), 'utf8')]),
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
}
