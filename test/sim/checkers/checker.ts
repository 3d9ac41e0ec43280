/** Checks one invariant, with access to every event and to the true state of the simulation. */
import { type Spec } from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { type WorldEvent, type ServerTruth } from '../world/journal';

export interface Checker {
  readonly invariant: string;
  /** Returns a description of the violation, or null if the invariant holds. */
  see(happening: WorldEvent, atMs: number): string | null;
}

export interface Truth {
  servers(): readonly ServerTruth[];
  readonly state: ClusterState | null;
  readonly spec: Spec;
}
