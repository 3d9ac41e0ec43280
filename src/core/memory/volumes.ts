/**
 * Tracks when the leading operator learned that a user declared a server's data lost, and which
 * volumes the operator has removed itself.
 */
import { type ClusterState } from '../state';

export interface Volumes {
  /** The servers that have a volume in the state record. */
  readonly known: readonly string[];
  readonly forgottenAtMs: Readonly<Record<string, number>>;
  /** The servers whose volumes were removed during cluster deletion. */
  readonly removed: readonly string[];
}

export const NO_VOLUMES: Volumes = { known: [], forgottenAtMs: {}, removed: [] };

export function volumesRead(before: Volumes, state: ClusterState | null, nowMs: number): Volumes {
  const known = Object.keys(state?.volumes ?? {});
  const gone = before.known.filter((server) => !known.includes(server));
  const forgotten = Object.fromEntries(gone.map((server) => [server, nowMs]));
  return { ...before, known, forgottenAtMs: { ...before.forgottenAtMs, ...forgotten } };
}

export const volumesRemoved = (before: Volumes, server: string): Volumes =>
  before.removed.includes(server) ? before : { ...before, removed: [...before.removed, server] };
