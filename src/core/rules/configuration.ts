/**
 * Rules that roll out spec changes to running servers. Instance managers apply reloadable settings
 * themselves. Changes that need a restart or a new container are applied to one server at a time,
 * and the rollout stops if a server fails to start with them.
 */
import { type Problem } from '../protocol';
import { fencedSuccessorOf, successorsOf, whyNotNow } from '../restarts/rollout';
import { type ServerView, type View } from '../situation';
import { type ClusterState, type Restart, type Rollout } from '../state';
import { restartEnded, restartInPlace, rolloutBegun } from '../transitions/maintenance';
import { isToBeRelieved, turnOf } from '../restarts/turn';
import { driftOfPrimary } from '../swarm/drift';
import { recorded, rule, type ConditionRaised, type Rule } from './rule';
import { heldBackOn, pendingOf } from '../restarts/pending';

const notApplied = (reason: string): ConditionRaised => ({ type: 'UpToDate', reason });

/** After this many rollouts for one generation, further attempts use exponential backoff. */
export const ROLLOUTS_MAX = 4;
const ROLLOUTS_WITHIN_MS = 3_600_000;

/**
 * The earliest start of the next rollout, measured from the first. It doubles with each attempt.
 */
const heldBackMs = (count: number): number =>
  count < ROLLOUTS_MAX ? 0 : ROLLOUTS_WITHIN_MS * 2 ** (count - ROLLOUTS_MAX);

const REFUSED_WHEN_TRIED: readonly string[] = ['ParameterRefused', 'HbaRefused'];

interface Refusal {
  readonly server: string;
  readonly problem: Problem;
}

/** The servers that rejected the new settings and kept the previous ones, with the reasons. */
const refusalsIn = ({ servers }: View): readonly Refusal[] =>
  servers.flatMap(({ name, report }) => {
    const tried = report?.problem ?? null;
    const isTried = tried !== null && REFUSED_WHEN_TRIED.includes(tried.reason);
    const problem = report?.settings?.refused ?? (isTried ? tried : null);
    return problem === null ? [] : [{ server: name, problem }];
  });

const isFenced = ({ state }: View, name: string): boolean => state.fenced.includes(name);

// ── required restarts ────────────────────────────────────────────────────────────────────────

interface Need {
  readonly servers: readonly string[];
  readonly primary: Rollout['primary'];
  readonly parameters: readonly string[];
}

/** The parameters that a standby cannot apply until the primary has restarted with them. */
function waitingFor(primary: ServerView, standby: ServerView): readonly string[] {
  const awaited = pendingOf(primary);
  return heldBackOn(standby).filter((name) => awaited.includes(name));
}

/**
 * The next round of restarts. Standbys normally restart before the primary. If limits are being
 * lowered, standbys first restart for their other changes. A separate round then restarts the
 * primary, followed by the standbys that were waiting for it.
 */
export function needOf(view: View): Need | null {
  const { primary, spec } = view;
  if (primary === null) return null;
  const pending = (server: ServerView): readonly string[] =>
    pendingOf(server).filter((name) => !waitingFor(primary, server).includes(name));
  const standbys = view.servers.filter((each) => each !== primary && !isFenced(view, each.name));
  const own = standbys.filter((each) => pending(each).length > 0);
  const waiting = standbys.filter((each) => waitingFor(primary, each).length > 0);
  const isLowered = waiting.length > 0;
  const isPrimaryAllowed = spec.update.primary === 'automatic' && pendingOf(primary).length > 0;
  const primaries = isPrimaryAllowed ? [primary] : [];
  const isPrimaryFirst = isLowered && own.length === 0;
  const isPrimaryLater = isLowered || (own.length > 0 && fencedSuccessorOf(view) !== null);
  const round = isPrimaryFirst
    ? primaries.flatMap((each) => [each, ...waiting])
    : [...own, ...(isPrimaryLater ? [] : primaries)];
  if (round.length === 0) return null;
  return {
    servers: round.map(({ name }) => name),
    primary: isPrimaryFirst ? 'first' : relief(view),
    parameters: [...new Set(round.flatMap((each) => pendingOf(each)))].toSorted(),
  };
}

const relief = (view: View): Rollout['primary'] =>
  successorsOf(view).length > 0 ? 'relieved' : 'last';

/** The first server to restart, and the restart strategy for the primary. */
interface Beginning {
  readonly server: string;
  readonly primary: Rollout['primary'];
}

/** Why a required rollout must wait; null if it may begin. */
function whyNotYet(view: View, beginning: Beginning): string | null {
  const { state, situation, generation } = view;
  const { rollouts } = state;
  if (refusalsIn(view).length > 0) return 'a server rejected the new settings';
  const untold = view.servers.find((each) => !isTold(view, each));
  if (untold !== undefined) return `${untold.name} has not received the new settings yet`;
  if (state.backup?.begun != null) return 'a backup is being taken';
  if (state.load?.begun != null) return 'a dump is being loaded';
  const isEnough =
    rollouts?.generation === generation &&
    Date.parse(situation.now) - Date.parse(rollouts.since) < heldBackMs(rollouts.count);
  if (isEnough) {
    return `the change has not taken effect after ${rollouts.count} rolling restarts`;
  }
  return whyNotInPlace(view, beginning) ?? whyNotNow(view, beginning.server);
}

/**
 * Postpones an in-place restart of the primary if unfencing a standby would allow a switchover
 * instead.
 */
function whyNotInPlace(view: View, { server, primary }: Beginning): string | null {
  if (server !== view.state.primary || primary !== 'last') return null;
  const kept = fencedSuccessorOf(view)?.name;
  if (kept === undefined) return null;
  const { cluster } = view.spec;
  return `a switchover is not possible while ${kept} is fenced; run pgswarm unfence ${cluster} ${kept}, or restart ${server} in place with pgswarm restart ${cluster} ${server}`;
}

/** A server's pending restarts are known only after it has received the current settings. */
function isTold({ generation }: View, { report, asPrimary, asStandby }: ServerView): boolean {
  const told = report?.settings?.generation;
  return told === undefined || told === generation || (asPrimary ?? asStandby) === null;
}

const isAtRest = ({ state, primary }: View): boolean =>
  state.restart === null &&
  state.change === null &&
  state.restore === null &&
  state.request === null &&
  primary?.asPrimary != null;

function beginning(view: View): (Need & { readonly because: string }) | null {
  const need = isAtRest(view) ? needOf(view) : null;
  const [first] = need?.servers ?? [];
  if (need === null || first === undefined || driftOfPrimary(view) !== null) return null;
  if (whyNotYet(view, { server: first, primary: need.primary }) !== null) return null;
  return { ...need, because: `${need.parameters.join(', ')} changed` };
}

// ── the primary's container ──────────────────────────────────────────────────────────────────

interface Update {
  readonly name: string;
  readonly paths: readonly string[];
}

function updateOfPrimary(view: View): Update | null {
  const drift = isAtRest(view) ? driftOfPrimary(view) : null;
  return drift === null ? null : { name: drift.server.name, paths: drift.paths };
}

const whyNoUpdateYet = (view: View, { name }: Update): string | null =>
  whyNotYet(view, { server: name, primary: relief(view) });

const mayUpdate = (view: View, update: Update): boolean =>
  view.spec.update.primary === 'automatic' && whyNoUpdateYet(view, update) === null;

// ── messages ─────────────────────────────────────────────────────────────────────────────────

const and = (names: readonly string[]): string => names.join(' and ');

function whatPersonsDo(view: View): string {
  const { cluster } = view.spec;
  const { primary } = view.state;
  const [successor] = successorsOf(view);
  const moving =
    successor === undefined
      ? ''
      : `, or pgswarm promote ${cluster} ${successor.name} to switch over first`;
  return `the primary ${primary ?? ''} requires a manual restart (update.primary: supervised): run pgswarm restart ${cluster} ${primary ?? ''} to restart it in place${moving}`;
}

/** Whether the only remaining restarts need the user's action (`update.primary: supervised`). */
const isForPersons = (view: View): boolean =>
  view.spec.update.primary === 'supervised' && needOf(view) === null;

function pendingWords(view: View, pending: readonly ServerView[]): string {
  const each = pending.map(
    (server) => `${server.name} needs a restart to apply ${pendingOf(server).join(', ')}`,
  );
  const need = needOf(view);
  const [server] = need?.servers ?? [];
  const why =
    need === null || server === undefined
      ? null
      : whyNotYet(view, { server, primary: need.primary });
  return [
    ...each,
    ...(isForPersons(view) ? [whatPersonsDo(view)] : []),
    ...(why === null ? [] : [`the restart is postponed: ${why}`]),
  ].join('; ');
}

const begun = (
  { state, generation, situation: { now } }: View,
  restart: Required<Omit<Restart, 'id'>>,
): ClusterState => rolloutBegun(state, restart, { generation, at: now });

export const configurationRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'restart-rolled-back',
    section: 'configuration',
    about:
      'Aborts a rolling restart when a server fails to start with the new settings and reverts to the previous settings.',
    when: ({ state, servers }) =>
      servers.find(
        ({ report }) =>
          report?.settings?.refused != null && report.restartedFor === state.restart?.id,
      ) ?? null,
    because: ({ name, report }) => `${name}: ${report?.settings?.refused?.message ?? ''}`,
    steps: ({ name, report }, view) =>
      recorded(restartEnded(view.state), {
        summary: 'abort the rolling restart',
        message: `rolling restart aborted because ${name} reverted to its previous settings: ${report?.settings?.refused?.message ?? ''}`,
      }),
  }),
  rule<readonly Refusal[]>({
    id: 'settings-refused',
    section: 'configuration',
    about:
      'PostgreSQL rejected the settings in the spec. The servers keep their previous settings.',
    when: (view) => {
      const refusals = refusalsIn(view);
      return refusals.length === 0 ? null : refusals;
    },
    because: (refusals) =>
      refusals.map(({ server, problem }) => `${server}: ${problem.message}`).join('; '),
    condition: ([first]) => notApplied(first?.problem.reason ?? ''),
  }),
  rule<Update>({
    id: 'update-begin',
    section: 'configuration',
    about:
      "Starts updating the primary's service once the services of all other servers are up to date.",
    when: (view) => {
      const update = updateOfPrimary(view);
      return update !== null && mayUpdate(view, update) ? update : null;
    },
    because: ({ name, paths }) => `the service of ${name} needs an update: ${paths.join(', ')}`,
    steps: ({ name, paths }, view) => {
      const because = `a service update is required (${paths.join(', ')})`;
      const rollout = { because, primary: relief(view) };
      return recorded(begun(view, { servers: [name], rollout }), {
        summary: `prepare to update the primary ${name}`,
        message: `updating the primary ${name} last: ${because}`,
      });
    },
  }),
  rule<Update>({
    id: 'update-pending',
    section: 'configuration',
    about: "The primary's service differs from the spec but cannot be updated yet.",
    when: updateOfPrimary,
    because: (update, view) => {
      const isSupervised = view.spec.update.primary === 'supervised';
      const why = isSupervised ? whatPersonsDo(view) : whyNoUpdateYet(view, update);
      return `the service of ${update.name} needs an update: ${update.paths.join(', ')}; ${why ?? ''}`;
    },
    condition: notApplied('UpdatePending'),
  }),
  rule<Need & { because: string }>({
    id: 'restart-begin',
    section: 'configuration',
    about: 'Starts a rolling restart when changed settings require a restart.',
    when: beginning,
    because: ({ because, servers }) => `${and(servers)} must be restarted because ${because}`,
    steps: ({ servers, primary, because }, view) =>
      recorded(begun(view, { servers, rollout: { because, primary } }), {
        summary: `restart PostgreSQL on ${servers.join(', then ')}, because ${because}`,
        message: `restarting PostgreSQL on ${servers.join(', then ')}, because ${because}`,
      }),
  }),
  rule<ServerView>({
    id: 'restart-in-place',
    section: 'configuration',
    about: 'Restarts the primary in place when no standby is available for a switchover.',
    when: (view) =>
      isToBeRelieved(view.state) && successorsOf(view).length === 0 ? view.primary : null,
    because: ({ name }) => `${name} must be restarted in place because no standby can take over`,
    steps: ({ name }, view) =>
      recorded(restartInPlace(view.state), {
        summary: `restart PostgreSQL on ${name} in place`,
        message: `restarting PostgreSQL on ${name} in place because no standby can take over`,
      }),
  }),
  rule<readonly ServerView[]>({
    id: 'restart-pending',
    section: 'configuration',
    about: 'A changed setting takes effect only when PostgreSQL is restarted.',
    when: (view) => {
      const pending = view.servers.filter((server) => pendingOf(server).length > 0);
      return pending.length === 0 || turnOf(view.state) !== null ? null : pending;
    },
    because: (pending, view) => pendingWords(view, pending),
    condition: notApplied('RestartPending'),
  }),
];
