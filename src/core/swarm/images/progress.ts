/** Formats Docker's progress messages for image builds, pulls, pushes and loads. */

/** A progress message (`BuildInfo`, `CreateImageInfo` or `PushImageInfo` in the Docker API). */
export interface DockerProgressMessage {
  /** Build output. */
  readonly stream?: string;
  readonly status?: string;
  /** The layer ID. */
  readonly id?: string;
  readonly progressDetail?: { readonly current?: number; readonly total?: number } | null;
  /** Deprecated since API 1.48, in favor of `errorDetail`. */
  readonly error?: string;
  readonly errorDetail?: { readonly message?: string };
}

/** The transfer progress of each layer, in bytes. */
export type LayerProgress = ReadonlyMap<string, { readonly done: number; readonly all: number }>;

/** Matches the first line of a build step, such as `Step 3/17 : RUN apt-get update`. */
const STEP = /^Step (\d+)\/(\d+) : (.*)/;
const STEP_WIDTH = 60;
/** The messages of the Dockerfiles that users should see even if the build succeeds. */
const NOTICE = /^(?:A test upgrade from .* succeeded\.|warning: (?:PGDG|there is no package) .*)/m;

export function parseBuildStep({ stream = '' }: DockerProgressMessage): string | null {
  const notice = NOTICE.exec(stream)?.[0];
  if (notice !== undefined) return notice;
  const [, number, count, text = ''] = STEP.exec(stream) ?? [];
  if (number === undefined) return null;
  const instruction = text.replaceAll(/\s+/g, ' ').trim();
  const short =
    instruction.length > STEP_WIDTH ? `${instruction.slice(0, STEP_WIDTH)}…` : instruction;
  return `step ${number} of ${count ?? ''}: ${short}`;
}

const TRANSFER_STATUSES: readonly string[] = ['Downloading', 'Pushing'];

/** Updates a layer's progress from a message. */
export function updateLayerProgress(
  layers: LayerProgress,
  message: DockerProgressMessage,
): LayerProgress {
  const { id, status = '', progressDetail } = message;
  if (id === undefined || !TRANSFER_STATUSES.includes(status)) return layers;
  const { current: done = 0, total = 0 } = progressDetail ?? {};
  return new Map([...layers, [id, { done, all: Math.max(done, total) }]]);
}

const MEGABYTE = 1e6;

/**
 * Formats the combined transfer progress of all layers. Returns null if no transfer has started.
 */
export function formatTransferProgress(layers: LayerProgress): string | null {
  const sum = (key: 'done' | 'all'): number =>
    Math.round([...layers.values()].reduce((total, each) => total + each[key], 0) / MEGABYTE);
  return layers.size === 0 ? null : `${sum('done')} of ${sum('all')} MB`;
}
