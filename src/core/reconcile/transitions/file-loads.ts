/** State transitions for the loads that `pgswarm load` runs from a file. */
import { type FileLoad } from '../../model/types/backup';
import { type ClusterState } from '../../model/state';

export const findFileLoad = ({ fileLoads }: ClusterState, id: string): FileLoad | null =>
  fileLoads.find((each) => each.id === id) ?? null;

/** Adds a load, or replaces the entry with its ID. */
export function recordFileLoad(state: ClusterState, load: FileLoad): ClusterState {
  const { fileLoads } = state;
  return {
    ...state,
    fileLoads:
      findFileLoad(state, load.id) === null
        ? [...fileLoads, load]
        : fileLoads.map((each) => (each.id === load.id ? load : each)),
  };
}

/** Returns `state` unchanged if it has no such load. */
export function removeFileLoad(state: ClusterState, id: string): ClusterState {
  const fileLoads = state.fileLoads.filter((each) => each.id !== id);
  return fileLoads.length === state.fileLoads.length ? state : { ...state, fileLoads };
}
