/** Rules that check the preconditions for acting on a cluster. */
import { type ServerView } from '../../model/situation';
import { type RoleChange } from '../../model/state';
import { isKnownPhase } from '../transitions/role-change-machine';
import { rule, type Rule } from './rule';

const KINDS: Readonly<Record<RoleChange['kind'], true>> = {
  switchover: true,
  failover: true,
  restore: true,
};

export const safetyRules: readonly Rule[] = [
  rule<true>({
    id: 'swarm-unseen',
    appliesDuringRollback: true,
    about:
      'Swarm has not responded recently. The operator does not create or change Swarm objects while their state is unknown.',
    when: ({ swarm }) => (swarm === null ? true : null),
    because: () => 'Swarm is not responding; run `docker node ls` on a manager to check the nodes',
    condition: { type: 'ObjectsReady', reason: 'SwarmUnknown' },
  }),
  rule<RoleChange>({
    id: 'change-unknown',
    about:
      'A newer operator started a role change that this version does not support. The operator takes no action.',
    when: ({ state: { change } }) =>
      change === null || (isKnownPhase(change.phase) && change.kind in KINDS) ? null : change,
    because: ({ kind, phase, from }) =>
      `this operator cannot continue the ${kind} from ${from} (phase ${phase}), which was started by a newer pgswarm version. To upgrade the operator, run: pgswarm upgrade`,
    condition: { type: 'Ready', reason: 'ChangeUnknown' },
    blocks: true,
  }),
  rule<ServerView>({
    id: 'second-primary',
    about:
      'A server other than the recorded primary is accepting writes. The operator instructs that server to stop.',
    when: ({ servers, state }) =>
      servers.find(
        ({ name, asPrimary, report }) =>
          asPrimary !== null &&
          name !== state.primary &&
          report?.currentAssignment?.term === state.term,
      ) ?? null,
    because: ({ name }, { state }) =>
      `${name} is accepting writes, but ${state.primary ?? 'no server'} is the primary for term ${state.term}; stopping ${name}`,
    condition: { type: 'Ready', reason: 'SecondPrimary' },
  }),
];
