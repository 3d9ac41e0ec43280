/** Records that the data on shared storage has been copied to the new primary's folder. */
import { fillingId, hasTaken, holderOf } from '../shared-storage/shared-storage';
import { recorded, rule, type Rule } from './rule';
import { sharedDataMoved } from '../transitions/roles';

export const sharedStorageRules: readonly Rule[] = [
  rule<string>({
    id: 'shared-data-taken',
    section: 'switchover',
    about:
      'On shared storage: the new primary has copied the data into its own folder. From now on the data is there, and it may accept writes.',
    when: (view) => (hasTaken(view) ? view.state.primary : null),
    because: (primary, { state }) =>
      `${primary} has copied the data from the folder of ${holderOf(state) ?? ''}`,
    steps: (primary, { state }) =>
      recorded(sharedDataMoved(state, primary, fillingId(state, primary)), {
        summary: `start ${primary} on its copy`,
        message: `the data is in the folder of ${primary} now`,
      }),
  }),
];
