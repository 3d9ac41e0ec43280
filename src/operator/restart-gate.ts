/** Consults the table of conflicts before the operators restart themselves. */
import { findWait } from '../core/availability/operations/conflicts';
import { listRecordedOperations } from '../core/availability/operations/recorded';
import { type Store } from '../core/model/ports';
import { type ClusterState } from '../core/model/state';

export async function mayRestartOperators(store: Store): Promise<boolean> {
  const states = (await store.list()).flatMap(({ name, value }) =>
    name.endsWith('.state') && value !== null ? [value as ClusterState] : [],
  );
  return states.every(
    (state) => findWait({ kind: 'operatorUpgrade' }, listRecordedOperations(state)) === null,
  );
}
