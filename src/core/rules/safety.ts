/** Rules that check the preconditions for acting on a cluster. */
import { isRestoring } from '../restore/task';
import { findPrimaryMissingFromSpec, type ServerView } from '../situation';
import { type RoleChangePhase, type RoleChange } from '../state';
import { rule, type Rule } from './rule';

const PHASES: Readonly<Record<RoleChangePhase, true>> = {
  electing: true,
  checkpointing: true,
  stopping: true,
  promoting: true,
};
const KINDS: Readonly<Record<RoleChange['kind'], true>> = {
  switchover: true,
  failover: true,
  restore: true,
};

export const safetyRules: readonly Rule[] = [
  rule<true>({
    id: 'swarm-unseen',
    section: 'safety',
    about:
      'Swarm has not responded recently. The operator does not create or change Swarm objects while their state is unknown.',
    when: ({ swarm }) => (swarm === null ? true : null),
    because: () => 'Swarm is not responding; run `docker node ls` on a manager to check the nodes',
    condition: { type: 'ObjectsReady', reason: 'SwarmUnknown' },
  }),
  rule<ServerView>({
    id: 'unlisted-primary-silent',
    section: 'safety',
    about:
      'The primary is not accepting writes and has been removed from the spec. No standby is promoted until the primary is added back to `spec.servers`.',
    when: (view) => {
      const unlisted = findPrimaryMissingFromSpec(view);
      return unlisted?.asPrimary === null && !isRestoring(view.state) ? unlisted : null;
    },
    because: ({ name, report }) =>
      report === null
        ? `the primary ${name} has not reported its status`
        : `the primary ${name} is ${report.busy ?? report.postgres.state}`,
    condition: { type: 'Ready', reason: 'PrimaryUnknown' },
  }),
  rule<string>({
    id: 'primary-not-among-servers',
    section: 'safety',
    about:
      'The current primary has been removed from the spec. The server keeps running, and the operator takes no action until the server is added back.',
    when: ({ primary, state }) => (primary === null ? state.primary : null),
    because: (name, { spec }) =>
      `${name} is the primary but is missing from spec.servers. Add it back, declare ${spec.primary} as primary, and remove ${name} after the switchover`,
    condition: { type: 'SpecValid', reason: 'PrimaryNotAmongServers' },
    blocks: true,
  }),
  rule<RoleChange>({
    id: 'change-unknown',
    section: 'safety',
    about:
      'A newer operator started a role change that this version does not support. The operator takes no action.',
    when: ({ state: { change } }) =>
      change === null || (change.phase in PHASES && change.kind in KINDS) ? null : change,
    because: ({ kind, phase, from }) =>
      `this operator cannot continue the ${kind} from ${from} (phase ${phase}), which was started by a newer pgswarm version. To upgrade the operator, run: pgswarm upgrade`,
    condition: { type: 'Ready', reason: 'ChangeUnknown' },
    blocks: true,
  }),
  rule<ServerView>({
    id: 'second-primary',
    section: 'safety',
    about:
      'A server other than the recorded primary is accepting writes. The operator instructs that server to stop.',
    when: ({ servers, state }) =>
      servers.find(
        ({ name, asPrimary, report }) =>
          asPrimary !== null && name !== state.primary && report?.obeys?.term === state.term,
      ) ?? null,
    because: ({ name }, { state }) =>
      `${name} is accepting writes, but ${state.primary ?? 'no server'} is the primary for term ${state.term}; stopping ${name}`,
    condition: { type: 'Ready', reason: 'SecondPrimary' },
  }),
];
