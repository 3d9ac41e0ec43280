/** Tracks volumes that a user has declared lost and volumes that the operator has removed. */
import { type ClusterState } from '../../model/state';

export interface TrackedVolumes {
  /** The servers that have a volume in the state record. */
  readonly known: readonly string[];
  readonly forgottenAtMs: Readonly<Record<string, number>>;
  /** The servers whose volumes were removed during cluster deletion. */
  readonly removed: readonly string[];
}

export const EMPTY_TRACKED_VOLUMES: TrackedVolumes = { known: [], forgottenAtMs: {}, removed: [] };

export function updateTrackedVolumes(
  before: TrackedVolumes,
  state: ClusterState | null,
  nowMs: number,
): TrackedVolumes {
  const known = Object.keys(state?.volumes ?? {});
  const gone = before.known.filter((server) => !known.includes(server));
  const forgotten = Object.fromEntries(gone.map((server) => [server, nowMs]));
  return { ...before, known, forgottenAtMs: { ...before.forgottenAtMs, ...forgotten } };
}

export const markVolumesRemoved = (before: TrackedVolumes, server: string): TrackedVolumes =>
  before.removed.includes(server) ? before : { ...before, removed: [...before.removed, server] };
