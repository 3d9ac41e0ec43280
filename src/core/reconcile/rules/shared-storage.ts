/** Records that the data on shared storage has been copied to the new primary's directory. */
import {
  volumeIdForTerm,
  hasCopiedSharedData,
  sharedDataOwner,
} from '../../swarm/storage/shared-storage';
import { rule, type Rule } from './rule';

export const sharedStorageRules: readonly Rule[] = [
  rule<string>({
    id: 'shared-data-taken',
    about:
      'Records that the new primary has copied the data into its own directory on shared storage. The new primary can then accept writes.',
    when: (view) => (hasCopiedSharedData(view) ? view.state.primary : null),
    because: (primary, { state }) =>
      `${primary} has copied the data directory from ${sharedDataOwner(state) ?? ''}`,
    update: (primary, { state }) => ({
      next: { ...state, volumes: { [primary]: { volumeId: volumeIdForTerm(state, primary) } } },
      summary: `start ${primary} with its copy of the data`,
      message: `${primary} now owns the active data directory on shared storage`,
    }),
  }),
];
