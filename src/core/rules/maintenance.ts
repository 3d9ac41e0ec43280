/**
 * Rules for fencing, rolling restarts and reclones. A restart proceeds to the next server only when
 * the previous one is healthy again, so a setting that prevents startup takes down one standby
 * rather than the cluster.
 */
import { isFed } from '../replication/cascade';
import { isDelayed } from '../replication/delayed';
import { recloneAsked, whyNotYet, whyRecloneOver, type RecloneAsked } from '../replication/reclone';
import { whyNotNow } from '../restarts/rollout';
import { isIdle } from '../shared-storage/shared-storage';
import { type ServerView, type View } from '../situation';
import { recloneEnded, serverRestarted } from '../transitions/maintenance';
import { isToBeRelieved, turnOf } from '../restarts/turn';
import { isBeingReplaced, isDrifted } from '../swarm/drift';
import { recorded, rule, type Rule } from './rule';
import { isFollowing } from '../servers/following';

interface UnderRestart {
  readonly name: string;
  /** Null if the server is no longer in the spec. */
  readonly server: ServerView | null;
  /** The remaining servers, in restart order. */
  readonly others: readonly string[];
}

/** The server that is currently due to restart. */
function underRestart({ state, servers }: View): UnderRestart | null {
  const name = turnOf(state);
  if (name === null) return null;
  const others = (state.restart?.servers ?? []).filter((each) => each !== name);
  return { name, others, server: servers.find((each) => each.name === name) ?? null };
}

/** Why the server's restart is complete or unnecessary; null while it is pending. */
function whyDone({ name, server }: UnderRestart, view: View): string | null {
  if (server === null) return `${name} is not in the spec any more`;
  if (view.state.fenced.includes(name)) return `${name} is kept stopped`;
  if (isIdle(server, view)) return `PostgreSQL does not run on ${name}`;
  if (server.report?.restartedFor !== view.state.restart?.id) return null;
  // PostgreSQL has restarted, but the container must also be up to date.
  if (isDrifted(server, view) || isBeingReplaced(server, view)) return null;
  if (server.asPrimary !== null) return `${name} has been restarted and accepts writes`;
  if (isDelayed(server.spec)) {
    return isFollowing(server, view) ? `${name} has been restarted and replays again` : null;
  }
  return streamsAgain(server, view) ? `${name} has been restarted and streams again` : null;
}

/** Also checks the standby's own report, because the primary's may predate the restart. */
const streamsAgain = (server: ServerView, view: View): boolean =>
  server.asStandby?.receiver?.status === 'streaming' && isFed(server, view);

function whatItDoes({ name, server }: UnderRestart, view: View): string {
  const { state } = view;
  const report = server?.report ?? null;
  if (report === null) return `${name} does not answer`;
  if (report.problem !== null) return `${name}: ${report.problem.message}`;
  if (report.restartedFor !== state.restart?.id) return whatItWaitsFor(name, view);
  return server?.asStandby == null
    ? `PostgreSQL on ${name} is ${report.postgres.state}`
    : `${name} has been restarted, and does not stream yet`;
}

function whatItWaitsFor(name: string, view: View): string {
  if (isToBeRelieved(view.state)) return `a standby has to take over from ${name} first`;
  const isRollout = view.state.restart?.rollout !== undefined;
  const why = isRollout ? whyNotNow(view, name) : null;
  return why === null
    ? `${name} is told to restart PostgreSQL`
    : `${name} is to be restarted, but ${why}`;
}

function whatItsCopyWaitsFor(asked: RecloneAsked, view: View): string {
  const { name, server } = asked;
  const reason = whyNotYet(asked, view);
  if (reason !== null) return `${name} is to be cloned again, but ${reason}`;
  const report = server?.report ?? null;
  if (report?.problem != null) return `${name}: ${report.problem.message}`;
  if (report?.busy != null) return `${name} is ${report.busy}`;
  return report?.reclonedFor === asked.id
    ? `${name} has been cloned again, and does not follow the primary yet`
    : `${name} is told to replace its data by a new copy`;
}

const isFenced = (view: View, { name }: ServerView): boolean => view.state.fenced.includes(name);

export const maintenanceRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'primary-fenced',
    section: 'maintenance',
    about: 'The primary is kept stopped by a person: nobody accepts writes, nobody is promoted.',
    when: (view) => (view.primary !== null && isFenced(view, view.primary) ? view.primary : null),
    because: ({ name }, { spec }) =>
      `${name} is the primary and is kept stopped by \`pgswarm fence\`: nobody accepts writes; pgswarm unfence ${spec.cluster} ${name} ends it`,
    condition: { type: 'Ready', reason: 'Fenced' },
  }),
  rule<readonly ServerView[]>({
    id: 'fenced-server',
    section: 'maintenance',
    about: 'A standby is kept stopped by a person.',
    when: (view) => {
      const fenced = view.servers.filter((each) => each !== view.primary && isFenced(view, each));
      return fenced.length === 0 ? null : fenced;
    },
    because: (fenced, { spec }) =>
      fenced
        .map(
          ({ name }) =>
            `${name} is kept stopped by \`pgswarm fence\`; pgswarm unfence ${spec.cluster} ${name} ends it`,
        )
        .join('; '),
    condition: { type: 'ServersReady', reason: 'Fenced' },
  }),
  rule<UnderRestart & { why: string }>({
    id: 'restart-next',
    section: 'maintenance',
    about: 'A server has been restarted and does its work again: the next one has its turn.',
    when: (view) => {
      const found = underRestart(view);
      const why = found === null ? null : whyDone(found, view);
      return found === null || why === null ? null : { ...found, why };
    },
    because: ({ why, others }) => `${why}; ${nextOf(others)}`,
    steps: ({ name, why, others }, view) =>
      recorded(serverRestarted(view.state, name), {
        summary: summaryOf(others, view),
        message: `restart: ${why}; ${nextOf(others)}`,
      }),
  }),
  rule<UnderRestart>({
    id: 'restart-waits',
    section: 'maintenance',
    about: 'A server is being restarted; the others wait until it does its work again.',
    when: underRestart,
    because: (found, view) => {
      const then = found.others.length === 0 ? '' : `; then ${found.others.join(', ')}`;
      return `${whatItDoes(found, view)}${then}`;
    },
    condition: { type: 'ServersReady', reason: 'RestartUnderWay' },
  }),
  rule<{ name: string; why: string }>({
    id: 'reclone-over',
    section: 'maintenance',
    about:
      'A standby has replaced its data by a new copy, or there is nothing to replace any more.',
    when: (view) => {
      const asked = recloneAsked(view);
      const why = asked === null ? null : whyRecloneOver(asked, view);
      return asked === null || why === null ? null : { name: asked.name, why };
    },
    because: ({ why }) => why,
    steps: ({ name, why }, view) =>
      recorded(recloneEnded(view.state, name), {
        summary: `end the request to clone ${name} again`,
        message: why,
      }),
  }),
  rule<RecloneAsked>({
    id: 'reclone-waits',
    section: 'maintenance',
    about: 'A standby replaces its data by a new copy of the primary’s, since a person wants that.',
    when: recloneAsked,
    because: whatItsCopyWaitsFor,
    condition: { type: 'ServersReady', reason: 'RecloneUnderWay' },
  }),
];

function summaryOf([next]: readonly string[], { state }: View): string {
  if (next === undefined) return 'end the restart';
  return next === state.primary && state.restart?.rollout?.primary === 'relieved'
    ? `the turn of the primary ${next} to be restarted`
    : `restart PostgreSQL on ${next}`;
}

const nextOf = (others: readonly string[]): string =>
  others[0] === undefined ? 'it was the last one' : `${others[0]} is next`;
