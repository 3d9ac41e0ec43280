/** Builds, pulls and pushes images, and copies them between Docker daemons. */
import { Readable } from 'node:stream';
import { type DockerProgressMessage } from '../../core/swarm/images/progress';
import { nullOnErrorCode } from '../../core/base/errors';
import { CLUSTER_LABEL } from '../../core/base/names';
import { withDefaultImageTag } from '../../core/swarm/services/image-name';
import { type ServiceSpec } from '../../core/swarm/installation/service-spec';
import { ANONYMOUS_REGISTRY_AUTH } from '../registry-credentials';
import { type Docker } from './docker';
import { classifyDockerError } from './errors';
import {
  type InfoResponse,
  type NodeResponse,
  type ServiceResponse,
  type ContainerResponse,
} from './responses';

/** The timeout for registry queries, which go through the daemon. */
export const REGISTRY_TIMEOUT_MS = 15_000;

export interface ImageInfo {
  /**
   * The creation time. Images are compared by creation time and layers, because the same image can
   * have different IDs in different image stores.
   */
  readonly createdAt: string;
  readonly layers: readonly string[];
  /** The CPU architecture, such as `amd64`, or an empty string if unknown. */
  readonly architecture: string;
  /** The image's references by digest. Docker's containerd store also gives one to a local build. */
  readonly digests: readonly string[];
  /** The image's environment variables. */
  readonly environment: readonly string[];
}

export interface ImageBuildRequest {
  readonly name: string;
  /** The build context, a tar archive that contains a Dockerfile. */
  readonly context: Readable;
  /** Values for the Dockerfile's `ARG` instructions. */
  readonly values: Readonly<Record<string, string>>;
  /** Equivalent to `docker build --network`. If absent, Docker's default is used. */
  readonly network?: string;
  /** Whether layers from earlier builds may be reused. */
  readonly usesCache: boolean;
}

/** Docker's progress messages. The consumer must check them for errors. */
export type DockerProgressStream = AsyncIterable<DockerProgressMessage>;

export class ImageClient {
  readonly #docker: Docker;
  readonly #signal: AbortSignal;

  /** `signal` cancels long-running operations. */
  constructor(docker: Docker, signal: AbortSignal) {
    this.#docker = docker;
    this.#signal = signal;
  }

  /** The Docker daemon's address, for use in user-facing messages. */
  get address(): string {
    return this.#docker.address;
  }

  /** Looks up an image by name. Returns null if it does not exist. */
  async find(name: string): Promise<ImageInfo | null> {
    const found = await this.#docker.get(`/images/${name}/json`).catch(nullOnErrorCode('NotFound'));
    if (found === null) return null;
    const response = found as ImageResponse;
    const { Created: createdAt = '', RootFS: files, Config: config } = response;
    return {
      createdAt,
      layers: files?.Layers ?? [],
      architecture: response.Architecture ?? '',
      digests: response.RepoDigests ?? [],
      environment: config?.Env ?? [],
    };
  }

  /** Throws unless the registry has the image. Nothing is downloaded. */
  async assertPublished(reference: string, registryAuth: string | null): Promise<void> {
    const options = { registryAuth, timeoutMs: REGISTRY_TIMEOUT_MS };
    await this.#docker.get(`/distribution/${reference}/json`, options);
  }

  /** A manager knows all clusters. Any other daemon knows only the containers that it runs. */
  async isUsedByCluster(name: string): Promise<boolean> {
    const query = { filters: { label: [CLUSTER_LABEL] } };
    const { Swarm: swarm } = (await this.#docker.get('/info')) as InfoResponse;
    const used =
      swarm?.ControlAvailable === true
        ? (
            (await this.#docker.get('/services', {
              query,
            })) as readonly ServiceResponse<ServiceSpec>[]
          ).map(({ Spec: spec }) => spec.TaskTemplate.ContainerSpec)
        : ((await this.#docker.get('/containers/json', { query })) as readonly ContainerResponse[]);
    return used.some(({ Image }) => withDefaultImageTag(Image) === withDefaultImageTag(name));
  }

  /** `name` must have a tag or digest. Otherwise Docker pulls every tag of the repository. */
  async *pull(name: string, registryAuth: string | null): DockerProgressStream {
    const query = { fromImage: name };
    yield* this.#postWithProgress('/images/create', { query, registryAuth });
  }

  async *build(request: ImageBuildRequest): DockerProgressStream {
    const { name, context, values, network, usesCache } = request;
    const networkmode = network === undefined ? {} : { networkmode: network };
    const query = {
      t: name,
      buildargs: values,
      forcerm: true,
      nocache: !usesCache,
      ...networkmode,
    };
    yield* this.#postWithProgress('/build', { query, body: context });
  }

  /** Gives an image an additional name, which must have a tag. */
  async tag(image: string, name: string): Promise<void> {
    const colon = name.lastIndexOf(':');
    const query = { repo: name.slice(0, colon), tag: name.slice(colon + 1) };
    await this.#docker.post(`/images/${image}/tag`, { query });
  }

  /** The daemon's CPU architecture, in the notation of `ImageInfo`. */
  async architecture(): Promise<string> {
    return ((await this.#docker.get('/version')) as { readonly Arch?: string }).Arch ?? '';
  }

  async *push(name: string, registryAuth: string | null): DockerProgressStream {
    const tag = /:([^:/]+)$/.exec(name)?.[1] ?? 'latest';
    const path = `/images/${name.replace(/:[^:/]+$/, '')}/push`;
    // Docker requires the X-Registry-Auth header even for an anonymous push.
    const auth = registryAuth ?? ANONYMOUS_REGISTRY_AUTH;
    yield* this.#postWithProgress(path, { query: { tag }, registryAuth: auth });
  }

  /**
   * Copies an image from another Docker daemon, preserving the image name. `sent` is called with
   * the number of bytes transferred so far.
   */
  async *load(
    name: string,
    from: ImageClient,
    sent: (bytes: number) => void,
  ): DockerProgressStream {
    const image = await from.#docker.stream(`/images/${name}/get`, { signal: from.#signal });
    const body = Readable.from(countBytes(image, sent), { objectMode: false });
    try {
      yield* this.#postWithProgress('/images/load', { query: { quiet: true }, body });
    } finally {
      image.destroy();
    }
  }

  /** Returns the Swarm's nodes and this daemon's node ID. Throws if the daemon is not a manager. */
  async nodes(): Promise<{ readonly own: string; readonly all: readonly SwarmNodeRef[] }> {
    const [info, nodes] = await Promise.all([
      this.#docker.get('/info') as Promise<InfoResponse>,
      this.#docker.get('/nodes') as Promise<readonly NodeResponse[]>,
    ]);
    const all = nodes.flatMap(({ ID: id, Description: { Hostname: name } }) =>
      name === undefined ? [] : { id, name },
    );
    return { own: info.Swarm?.NodeID ?? '', all };
  }

  async *#postWithProgress(
    path: string,
    options: Parameters<Docker['postStream']>[1],
  ): DockerProgressStream {
    const answer = await this.#docker.postStream(path, { ...options, signal: this.#signal });
    try {
      yield* parseMessages(answer);
    } catch (error) {
      throw classifyDockerError(
        error,
        `Could not complete Docker request POST ${path}`,
        this.address,
      );
    } finally {
      answer.destroy();
    }
  }
}

async function* countBytes(
  image: AsyncIterable<Buffer>,
  sent: (bytes: number) => void,
): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const part of image) {
    yield part;
    sent((bytes += part.length));
  }
}

export interface SwarmNodeRef {
  readonly id: string;
  readonly name: string;
}

/** Parses newline-delimited JSON. */
async function* parseMessages(answer: Readable): DockerProgressStream {
  let partialLine = '';
  for await (const part of answer.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = `${partialLine}${part}`.split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) {
      if (line.trim() !== '') yield JSON.parse(line) as DockerProgressMessage;
    }
  }
  if (partialLine.trim() !== '') yield JSON.parse(partialLine) as DockerProgressMessage;
}

// ── Docker API responses ─────────────────────────────────────────────────────────────────────────

interface ImageResponse {
  readonly Created?: string;
  readonly Architecture?: string;
  readonly RepoDigests?: readonly string[] | null;
  readonly RootFS?: { readonly Layers?: readonly string[] };
  readonly Config?: { readonly Env?: readonly string[] | null } | null;
}
