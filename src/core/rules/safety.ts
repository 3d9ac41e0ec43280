/** Rules that check the preconditions for acting on a cluster. */
import { isRestoring } from '../restore/task';
import { unlistedPrimary, type ServerView } from '../situation';
import { type ChangePhase, type RoleChange } from '../state';
import { rule, type Rule } from './rule';

const PHASES: Readonly<Record<ChangePhase, true>> = {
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
    about: 'Swarm has not answered lately: its objects are unknown, and none is made or changed.',
    when: ({ swarm }) => (swarm === null ? true : null),
    because: () => 'Swarm has not answered; see docker node ls on a manager',
    condition: { type: 'ObjectsReady', reason: 'SwarmUnknown' },
  }),
  rule<ServerView>({
    id: 'unlisted-primary-silent',
    section: 'safety',
    about:
      'The server that is primary accepts no writes, and the spec does not list it any more: nobody is promoted before it does.',
    when: (view) => {
      const unlisted = unlistedPrimary(view);
      return unlisted?.asPrimary === null && !isRestoring(view.state) ? unlisted : null;
    },
    because: ({ name, report }) =>
      report === null
        ? `${name} is the primary and has not reported`
        : `${name} is the primary and is ${report.busy ?? report.postgres.state}`,
    condition: { type: 'Ready', reason: 'PrimaryUnknown' },
  }),
  rule<string>({
    id: 'primary-not-among-servers',
    section: 'safety',
    about:
      'The spec does not list the server that is primary any more: nothing is done until it does, and the primary goes on.',
    when: ({ primary, state }) => (primary === null ? state.primary : null),
    because: (name, { spec }) =>
      `${name} is the primary, but not among the servers of the spec: list it again, declare ${spec.primary} as primary, and remove ${name} when that is done`,
    condition: { type: 'SpecValid', reason: 'PrimaryNotAmongServers' },
    blocks: true,
  }),
  rule<RoleChange>({
    id: 'change-unknown',
    section: 'safety',
    about:
      'A later version has begun a change of role in a way that this one does not know: it is left alone.',
    when: ({ state: { change } }) =>
      change === null || (change.phase in PHASES && change.kind in KINDS) ? null : change,
    because: ({ kind, phase, from }) =>
      `a later pgswarm has begun a ${kind} from ${from} (${phase}), which this operator does not know: upgrade it again, pgswarm upgrade`,
    condition: { type: 'Ready', reason: 'ChangeUnknown' },
    blocks: true,
  }),
  rule<ServerView>({
    id: 'second-primary',
    section: 'safety',
    about: 'A server accepts writes that is not the primary of this term; it is told to stop.',
    when: ({ servers, state }) =>
      servers.find(
        ({ name, asPrimary, report }) =>
          asPrimary !== null && name !== state.primary && report?.obeys?.term === state.term,
      ) ?? null,
    because: ({ name }, { state }) =>
      `${name} accepts writes, but ${state.primary ?? 'nobody'} is the primary of term ${state.term}; it is told to stop`,
    condition: { type: 'Ready', reason: 'SecondPrimary' },
  }),
];
