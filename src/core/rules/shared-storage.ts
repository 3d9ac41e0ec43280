/** Records that the data on shared storage has been copied to the new primary's folder. */
import { fillingId, hasTaken, holderOf } from '../shared-storage/shared-storage';
import { recorded, rule, type Rule } from './rule';
import { sharedDataMoved } from '../transitions/roles';

export const sharedStorageRules: readonly Rule[] = [
  rule<string>({
    id: 'shared-data-taken',
    section: 'switchover',
    about:
      'Records that the new primary has copied the data into its own directory on shared storage, which allows it to accept writes.',
    when: (view) => (hasTaken(view) ? view.state.primary : null),
    because: (primary, { state }) =>
      `${primary} has copied the data directory of ${holderOf(state) ?? ''}`,
    steps: (primary, { state }) =>
      recorded(sharedDataMoved(state, primary, fillingId(state, primary)), {
        summary: `start ${primary} with its copy of the data`,
        message: `${primary} now holds the current data on the shared storage`,
      }),
  }),
];
