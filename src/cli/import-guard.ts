import { isClosedForImport } from '../core/import/task';
import { type ClusterState } from '../core/state';
import { createCommandError } from './exit';

/** Rejects a command that would change data that must still match an import's source. */
export function assertImportComplete(state: ClusterState): void {
  if (!isClosedForImport(state)) return;
  const text = `Cannot change the data of ${state.cluster} before its import is complete. See: pgswarm status ${state.cluster}`;
  throw createCommandError('ImportUnderWay', text);
}
