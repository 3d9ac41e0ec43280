/** Consults the table of conflicts before the operators restart themselves. */
import { findWait } from '../core/operations/conflicts';
import { listRecordedOperations } from '../core/operations/recorded';
import { type Store } from '../core/ports';
import { type ClusterState } from '../core/state';

export async function mayRestartOperators(store: Store): Promise<boolean> {
  const states = (await store.list()).flatMap(({ name, value }) =>
    name.endsWith('.state') && value !== null ? [value as ClusterState] : [],
  );
  return states.every(
    (state) => findWait({ kind: 'operatorUpgrade' }, listRecordedOperations(state)) === null,
  );
}
