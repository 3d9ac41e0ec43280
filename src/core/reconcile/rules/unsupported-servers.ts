/** Stops all changes to a cluster that has a server older than 0.5.0. */
import { listUnsupportedServers } from '../../model/unsupported-servers';
import { rule, type Rule } from './rule';

export const unsupportedServerRules: readonly Rule[] = [
  rule<string>({
    id: 'servers-too-old',
    about: 'A server is older than 0.5.0. The operator only renews the lease of the primary.',
    when: (view) => listUnsupportedServers(view).join(', ') || null,
    because: (names, { spec }) =>
      `the operator makes no changes and does not fail over, because these servers are older than pgswarm 0.5.0: ${names}. Deploy the operators with the 0.5.0 image, ${spec.image === null ? `run pgswarm upgrade ${spec.cluster}` : 'set spec.image to a 0.5.0 image'}, and then upgrade the operators again`,
    condition: { type: 'UpToDate', reason: 'ServersTooOld' },
    blocks: true,
    appliesDuringRollback: true,
  }),
];
