/**
 * `pgswarm promote`: requests an immediate change of primary. Requests that cannot succeed are
 * refused here. The operator evaluates all others by the rules that `pgswarm why` shows. A request
 * that times out is withdrawn, so that the primary does not change unexpectedly hours later.
 */
import { OperatingError } from '../../core/errors';
import { formatDuration } from '../../core/spec/quantities';
import { leftBehindBy } from '../../core/replication/subscribers';
import { switchoverObstacle } from '../../core/failover/switchover-obstacle';
import { isShared } from '../../core/shared-storage/shared-storage';
import { type ServerView, type View } from '../../core/situation';
import { type PromotionRequest } from '../../core/state';
import { promotionRequested } from '../../core/transitions/maintenance';
import { type Known } from '../cluster';
import { confirm } from '../confirm';
import { DONE, refusal, type ExitCode } from '../exit';
import { expectedLoss } from '../text/expected-loss';
import { loadHeard } from '../operator/leader';
import { fold } from '../text/output';
import { type CliPorts } from '../ports';
import { fileWish } from '../record';
import { serverNamed } from '../servers';
import { changeFacts } from '../text/status-text';
import { createPatience, disputeOver, goesOn, stateOf, waitFor, type Refused } from '../wait';

export interface PromoteOptions {
  readonly acceptDataLoss?: boolean;
  readonly primaryIsDead?: boolean;
  readonly yes?: boolean;
  readonly wait: number;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  server: string,
  options: PromoteOptions,
): Promise<ExitCode> {
  const known = await loadHeard(ports, cluster);
  serverNamed(known.view.spec, server);
  refuseUnfit(known.view, server);
  if (known.view.state.primary === server) return takeBackAny(ports, known, server);
  const warning = warningOf(known.view, server, options);
  if (warning !== null && options.yes !== true) await confirm(ports, { warning, word: server });
  else if (warning !== null) ports.output.note(warning);
  for (const sentence of leftBehindBy(known.view, server)) {
    ports.output.note(fold(sentence, 0));
  }
  const request: PromotionRequest = {
    to: server,
    at: ports.now().toISOString(),
    by: ports.user,
    acceptsLoss: options.acceptDataLoss === true,
    primaryIsDead: options.primaryIsDead === true,
  };
  await fileWish(ports, cluster, {
    verb: 'promote',
    message: `${request.by} requested the promotion of ${server}${conditionsOf(request)}`,
    grant: (state) => {
      refuseUnfit({ ...known.view, state }, server);
      return promotionRequested(state, request);
    },
  });
  const reached = await waitUntilPrimary(ports, cluster, { request, seconds: options.wait });
  report(ports, await untilAnswered(ports, cluster, reached), server);
  return DONE;
}

function conditionsOf({ acceptsLoss, primaryIsDead }: PromotionRequest): string {
  return (
    (acceptsLoss ? ', accepting possible data loss' : '') +
    (primaryIsDead ? ', confirming that the old primary is down' : '')
  );
}

/** Refuses a promotion that the current state record rules out. */
function refuseUnfit({ spec, state }: Pick<View, 'spec' | 'state'>, server: string): void {
  const { cluster, primary, paused, change, fenced, volumes } = state;
  if (primary === null) throw refusal('NoPrimary', `${cluster} has no primary yet.`);
  if (paused !== null) {
    throw refusal(
      'Paused',
      `Cluster ${cluster} is paused. Resume it first: pgswarm resume ${cluster}`,
    );
  }
  if (change !== null && change.phase !== 'electing') {
    const sentence = `A ${change.kind} from ${change.from} to ${change.to ?? 'another server'} is already in progress in ${cluster}. Retry when it has finished.`;
    throw refusal('ChangeUnderWay', sentence);
  }
  if (fenced.includes(server)) {
    const sentence = `${server} is fenced. Unfence it first: pgswarm unfence ${cluster} ${server}`;
    throw refusal('Fenced', sentence);
  }
  // On shared storage the server needs no data of its own; it takes over the primary's.
  if (volumes[server] === undefined && !isShared({ spec })) {
    throw refusal(
      'NoData',
      `Cannot promote ${server}: it has no data yet. See: pgswarm status ${cluster}`,
    );
  }
}

// ── warnings to confirm ──────────────────────────────────────────────────────────────────────

/** Returns the data loss warning to confirm, or null if the options put no data at risk. */
function warningOf(view: View, server: string, options: PromoteOptions): string | null {
  const target = view.servers.find(({ name }) => name === server);
  if (target === undefined) return null;
  const loss = options.acceptDataLoss === true ? lossWarning(view, target) : [];
  const death = options.primaryIsDead === true ? deathWarning(view) : [];
  const sentences = [...loss, ...death];
  return sentences.length === 0
    ? null
    : sentences.map((each) => fold(each, 2).replace(/^ /, '-')).join('\n');
}

function lossWarning(view: View, target: ServerView): readonly string[] {
  if (switchoverObstacle(view, target) === null) {
    const sentence = `A switchover without data loss is possible: ${view.state.primary ?? ''} is accepting writes and ${target.name} is caught up. Omit --accept-data-loss.`;
    throw refusal('NothingToLose', sentence);
  }
  return expectedLoss(view, target);
}

function deathWarning({ primary, state, spec }: View): readonly string[] {
  const name = state.primary ?? 'the primary';
  if (primary?.asPrimary != null) {
    const sentence = `Cannot use --primary-is-dead: ${name} reports that it is accepting writes. See: pgswarm status ${spec.cluster}`;
    throw refusal('PrimaryLives', sentence);
  }
  return [
    `You are confirming that PostgreSQL on ${name} is down and will not restart. The operator will not verify this or wait for the lease to expire.`,
    `If ${name} is still running behind a network partition, the result is split-brain: both primaries will accept writes, and the writes to ${name} will be lost.`,
  ];
}

// ── waiting for the result ───────────────────────────────────────────────────────────────────

interface Waited {
  readonly request: PromotionRequest;
  readonly seconds: number;
}

async function waitUntilPrimary(
  ports: CliPorts,
  cluster: string,
  { request, seconds }: Waited,
): Promise<Known> {
  const { to } = request;
  const patience = createPatience(ports);
  try {
    return await waitFor(ports, {
      cluster,
      seconds,
      missed: `${to} to become the primary of ${cluster}`,
      isReached: ({ view }) => view.state.primary === to && view.state.change === null,
      refused: (known) =>
        givenUp(known, to) ?? patience(disputed(known), stateOf(known.status, to)),
    });
  } catch (error) {
    if (await takeBack(ports, cluster, request)) throw withSentence(error, TAKEN_BACK);
    throw goesOn(error, cluster);
  }
}

/**
 * Waits briefly for synchronous standbys to reconnect to the new primary. If they do not, the
 * result shows that commits are still blocked.
 */
async function untilAnswered(ports: CliPorts, cluster: string, reached: Known): Promise<Known> {
  const isAnswered = ({ view }: Known): boolean =>
    view.state.lastChange?.areCommitsWaiting !== true;
  if (isAnswered(reached)) return reached;
  let last = reached;
  const goal = {
    ...{
      cluster,
      seconds: ANSWERED_SECONDS,
      missed: 'synchronous standbys to reconnect',
      refused: () => null,
    },
    isReached: (known: Known): boolean => {
      last = known;
      return isAnswered(known);
    },
  };
  return await waitFor(ports, goal).catch((error: unknown) => {
    // The promotion has succeeded, and the result reports that commits are still waiting.
    if (error instanceof OperatingError) return last;
    throw error;
  });
}

const ANSWERED_SECONDS = 10;

const TAKEN_BACK = 'No server was promoted, and the request has been withdrawn';

/**
 * Detects that the operator aborted the switchover. Submitting a request clears any earlier
 * refusal, so a recorded refusal belongs to this request.
 */
function givenUp({ view }: Known, to: string): Refused | null {
  const { change, refusal: last } = view.state;
  if (change !== null || last?.to !== to) return null;
  return { reason: 'GivenUp', message: `the switchover was aborted: ${last.because}` };
}

/** Returns the condition that blocks the promotion. Ignores conditions during a change. */
function disputed({ view, status }: Known): Refused | null {
  return view.state.change === null ? disputeOver(status) : null;
}

/**
 * Withdraws the request (any request, if null) unless the operator has already acted on it. Returns
 * true if it was withdrawn.
 */
async function takeBack(
  ports: CliPorts,
  cluster: string,
  request: PromotionRequest | null,
): Promise<boolean> {
  const { before, after } = await fileWish(ports, cluster, {
    verb: 'promote',
    message: `the request to promote ${request?.to ?? 'another server'} was withdrawn`,
    grant: (state) => {
      const isOurs =
        state.request !== null && (request === null || state.request.at === request.at);
      const isOpen = state.change === null || state.change.phase === 'electing';
      return isOurs && isOpen ? promotionRequested(state, null) : state;
    },
  });
  return before !== after;
}

function withSentence(error: unknown, sentence: string): unknown {
  return error instanceof OperatingError
    ? refusal(error.code, `${error.message.replace(/\.$/, '')}. ${sentence}.`)
    : error;
}

/** Promoting the current primary withdraws any pending promotion request. */
async function takeBackAny(ports: CliPorts, { view }: Known, server: string): Promise<ExitCode> {
  const { request, cluster } = view.state;
  if (request !== null && (await takeBack(ports, cluster, null))) {
    const sentence = `${server} remains the primary of ${cluster}. The request to promote ${request.to} has been withdrawn.`;
    ports.output.print(sentence);
    return DONE;
  }
  throw refusal('IsPrimary', `${server} is already the primary of ${cluster}.`);
}

function report({ output }: CliPorts, { view }: Known, server: string): void {
  const { spec, state } = view;
  const { cluster } = spec;
  const facts =
    state.lastChange?.to === server ? ` (${changeFacts(state.lastChange).join(', ')})` : '';
  output.print(`${server} is now the primary of ${cluster}${facts}.`);
  if (spec.primary === server) {
    output.print('The cluster file already declares this primary and needs no update.');
    return;
  }
  output.print(`To make the change permanent, update the cluster file: primary: ${server}`);
  const { failback, failbackAfterMs } = spec.failover;
  if (failback === 'auto') {
    const after = formatDuration(failbackAfterMs);
    output.print(
      `Otherwise the cluster will fail back automatically after ${after} (failback: auto).`,
    );
  }
  const { from } = state.lastChange ?? {};
  if (from != null) output.print(`Switch back with: pgswarm promote ${cluster} ${from}`);
}
