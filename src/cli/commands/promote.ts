/**
 * `pgswarm promote`: requests an immediate switchover or failover. The CLI rejects requests that
 * cannot succeed, and the operator evaluates the rest using the rules shown by `pgswarm why`. A
 * request that times out is withdrawn, so that the primary does not change unexpectedly hours
 * later.
 */
import { OperatingError } from '../../core/base/errors';
import { formatDuration } from '../../core/base/quantities';
import { findSwitchoverBlocker } from '../../core/availability/failover/switchover-blocker';
import { describeForcedPromotion } from '../../core/availability/failover/forced-promotion';
import { describeUnusableData } from '../../core/availability/failover/unusable-data';
import { usesSharedStorage } from '../../core/swarm/storage/shared-storage';
import { type ServerView, type ClusterView } from '../../core/model/situation';
import { type ClusterState, type PromotionRequest } from '../../core/model/state';
import { setPromotionRequest } from '../../core/reconcile/transitions/maintenance';
import { type LoadedCluster } from '../cluster';
import { confirmSwitchover, confirmOrWarn } from '../confirm';
import { createCommandError } from '../exit';
import { describeExpectedDataLoss } from '../text/expected-loss';
import { loadClusterWithReports } from '../operator/leader';
import { buildArchiveWarnings } from '../../core/backups/archive/warnings';
import { wrapText } from '../text/output';
import { type CliPorts } from '../ports';
import { assertHasPrimary, assertNoConflict, submitRequest } from '../submit-request';
import { requireServer, assertNotFenced } from '../servers';
import { describePrimaryChange } from '../text/status-text';
import {
  createGracePeriodFilter,
  findPrimaryMismatch,
  addOperationInProgressHint,
  getServerState,
  waitForCluster,
  type BlockingProblem,
} from '../wait';
import { findCancellation } from '../../core/reconcile/transitions/cancellation';
import { describeCorruption } from '../../core/databases/activity/corruption';
import { buildBackupWarnings } from '../../core/backups/interruptions';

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
): Promise<void> {
  const loaded = await loadClusterWithReports(ports, cluster);
  requireServer(loaded.view.spec, server);
  assertNoConflict(loaded.view.state, { kind: 'promote' });
  assertCanPromote(loaded.view, server);
  if (loaded.view.state.primary === server) return withdrawPendingRequest(ports, loaded, server);
  assertNotRemoved(loaded.view, server);
  const unusable = findUnusableTarget(loaded, server);
  if (unusable !== null) {
    throw createCommandError(unusable.reason, `Cannot promote ${server}: ${unusable.message}.`);
  }
  const warning = promotionWarning(loaded.view, server, options);
  if (warning !== null) await confirmOrWarn(ports, warning, server, options.yes);
  // A primary that has failed has nothing left to keep.
  const yes = options.yes === true || loaded.view.primary?.asPrimary == null;
  await confirmSwitchover(ports, loaded.view, { target: server, yes });
  for (const build of [buildArchiveWarnings, buildBackupWarnings]) {
    for (const sentence of build(loaded.view, server)) ports.output.note(wrapText(sentence, 0));
  }
  const request: PromotionRequest = {
    to: server,
    at: ports.now().toISOString(),
    by: ports.user,
    acceptsLoss: options.acceptDataLoss === true,
    primaryIsDead: options.primaryIsDead === true,
    waitMs: options.wait * 1000,
  };
  await submitRequest(ports, cluster, {
    verb: 'promote',
    message: `${request.by} requested the promotion of ${server}${describeRequestFlags(request)}`,
    operation: { kind: 'promote' },
    grant: (state) => {
      assertCanPromote({ ...loaded.view, state }, server);
      return setPromotionRequest(state, request);
    },
  });
  const reached = await waitUntilPrimary(ports, cluster, request, options.wait);
  printResult(ports, await waitForSynchronousStandbys(ports, cluster, reached), server);
}

function describeRequestFlags({ acceptsLoss, primaryIsDead }: PromotionRequest): string {
  return (
    (acceptsLoss ? ', accepting possible data loss' : '') +
    (primaryIsDead ? ', confirming that the old primary is down' : '')
  );
}

/** Throws if the state record shows that the server cannot be promoted. */
function assertCanPromote(
  { spec, state }: Pick<ClusterView, 'spec' | 'state'>,
  server: string,
): void {
  const { cluster, volumes } = state;
  assertHasPrimary(state);
  assertNotFenced(state, server);
  // With shared storage, the server needs no data of its own because it takes over the primary's
  // data directory.
  if (volumes[server] === undefined && !usesSharedStorage({ spec })) {
    throw createCommandError(
      'NoData',
      `Cannot promote ${server}: it has no data yet. See: pgswarm status ${cluster}`,
    );
  }
}

/** While the primary is running, such a server is repaired, and the switchover waits for that. */
function findUnusableTarget({ view }: LoadedCluster, server: string): BlockingProblem | null {
  const target = view.servers.find(({ name }) => name === server);
  const because = target === undefined ? null : describeUnusableData(target);
  if (because === null || view.primary?.asPrimary != null) return null;
  return { reason: 'NoData', message: because + describeForcedPromotion(view) };
}

// ── warnings to confirm ──────────────────────────────────────────────────────────────────────

/**
 * Returns a data loss warning for the user to confirm, or null if the promotion cannot cause data
 * loss.
 */
export function promotionWarning(
  view: ClusterView,
  server: string,
  options: Pick<PromoteOptions, 'acceptDataLoss' | 'primaryIsDead'>,
): string | null {
  const target = view.servers.find(({ name }) => name === server);
  if (target === undefined) return null;
  const loss = options.acceptDataLoss === true ? lossWarning(view, target) : [];
  const splitBrain = options.primaryIsDead === true ? splitBrainWarning(view) : [];
  const corruption = describeCorruption(target);
  const damage = corruption === null ? [] : [`${corruption}. Some rows may be unreadable there.`];
  const sentences = [...loss, ...splitBrain, ...damage];
  return sentences.length === 0
    ? null
    : sentences.map((each) => wrapText(each, 2).replace(/^ /, '-')).join('\n');
}

function lossWarning(view: ClusterView, target: ServerView): readonly string[] {
  if (findSwitchoverBlocker(view, target) === null) {
    const sentence = `A switchover without data loss is possible: ${view.state.primary ?? ''} is accepting writes and ${target.name} is caught up. Omit --accept-data-loss.`;
    throw createCommandError('NothingToLose', sentence);
  }
  return describeExpectedDataLoss(view, target);
}

function splitBrainWarning({ primary, state, spec }: ClusterView): readonly string[] {
  const name = state.primary ?? 'the primary';
  if (primary?.asPrimary != null) {
    const sentence = `Cannot use --primary-is-dead: ${name} reports that it is accepting writes. See: pgswarm status ${spec.cluster}`;
    throw createCommandError('PrimaryLives', sentence);
  }
  return [
    `You are confirming that PostgreSQL on ${name} is down and will not restart. The operator will not verify this or wait for the lease to expire.`,
    `If ${name} is still running behind a network partition, this will cause split-brain: both primaries will accept writes, and the writes to ${name} will be lost.`,
  ];
}

// ── waiting for the result ───────────────────────────────────────────────────────────────────

async function waitUntilPrimary(
  ports: CliPorts,
  cluster: string,
  request: PromotionRequest,
  seconds: number,
): Promise<LoadedCluster> {
  const { to } = request;
  const afterGracePeriod = createGracePeriodFilter(ports);
  try {
    return await waitForCluster(ports, {
      cluster,
      seconds,
      goalDescription: `${to} to become the primary of ${cluster}`,
      isReached: ({ view }) => view.state.primary === to && view.state.change === null,
      refused: (loaded) =>
        findAbortedSwitchover(loaded, to) ??
        findCancelledRequest(loaded, request) ??
        findFailedPromotion(loaded, request) ??
        afterGracePeriod(
          findUnusableTarget(loaded, to) ?? findPromotionBlocker(loaded),
          getServerState(loaded.status, to),
        ),
    });
  } catch (error) {
    const state = await withdrawRequest(ports, cluster, request);
    if (state !== null) throw withSentence(error, describeWithdrawal(state));
    throw addOperationInProgressHint(error, cluster);
  }
}

/**
 * Waits briefly for synchronous standbys to reconnect to the new primary. On timeout, returns the
 * latest cluster state, which shows that commits are still blocked.
 */
async function waitForSynchronousStandbys(
  ports: CliPorts,
  cluster: string,
  reached: LoadedCluster,
): Promise<LoadedCluster> {
  const areCommitsUnblocked = ({ view }: LoadedCluster): boolean =>
    view.state.lastChange?.areCommitsWaiting !== true;
  if (areCommitsUnblocked(reached)) return reached;
  let last = reached;
  const goal = {
    cluster,
    seconds: STANDBY_RECONNECT_SECONDS,
    goalDescription: 'synchronous standbys to reconnect',
    isReached: (loaded: LoadedCluster): boolean => {
      last = loaded;
      return areCommitsUnblocked(loaded);
    },
  };
  return await waitForCluster(ports, goal).catch((error: unknown) => {
    // Do not fail the command, because the promotion itself succeeded. The output will mention that
    // commits are still blocked.
    if (error instanceof OperatingError) return last;
    throw error;
  });
}

const STANDBY_RECONNECT_SECONDS = 10;

const describeWithdrawal = ({ change }: ClusterState): string =>
  change?.kind === 'failover'
    ? 'The request has been withdrawn, but a failover is in progress and may still promote a server'
    : 'No server was promoted, and the request has been withdrawn';

/**
 * Checks whether the operator aborted the switchover, which it records in `state.abortedSwitchover`.
 * Submitting a request clears that field, so any value found there applies to the current request.
 */
function findAbortedSwitchover({ view }: LoadedCluster, to: string): BlockingProblem | null {
  const { change, abortedSwitchover: last } = view.state;
  if (change !== null || last?.to !== to) return null;
  return { reason: 'GivenUp', message: `the switchover was aborted: ${last.because}` };
}

function findFailedPromotion(
  { view }: LoadedCluster,
  { to }: PromotionRequest,
): BlockingProblem | null {
  const { change, request, lastChange: last } = view.state;
  if (change !== null || request !== null || last?.kind !== 'failover' || last.from !== to) {
    return null;
  }
  return {
    reason: 'GivenUp',
    message: `${to} failed, and ${last.to} has taken over: ${last.reason ?? 'see pgswarm events'}`,
  };
}

function findCancelledRequest(
  { view }: LoadedCluster,
  { at }: PromotionRequest,
): BlockingProblem | null {
  const because = findCancellation(view.state, 'switchover', at);
  return because === null
    ? null
    : { reason: 'Cancelled', message: `the promotion was cancelled, because ${because}` };
}

/**
 * Returns the condition that blocks the promotion, if any. Always returns null while a switchover
 * or failover is in progress.
 */
function findPromotionBlocker({ view, status }: LoadedCluster): BlockingProblem | null {
  return view.state.change === null ? findPrimaryMismatch(status) : null;
}

/**
 * Withdraws a promotion request unless the operator has already acted on it. If `request` is null,
 * withdraws whichever request is pending. Returns the new state, or null if nothing was withdrawn.
 */
async function withdrawRequest(
  ports: CliPorts,
  cluster: string,
  request: PromotionRequest | null,
): Promise<ClusterState | null> {
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'promote',
    message: `the request to promote ${request?.to ?? 'another server'} was withdrawn`,
    grant: (state) => {
      const isOurs =
        state.request !== null && (request === null || state.request.at === request.at);
      const isOpen = state.change?.to !== state.request?.to;
      return isOurs && isOpen ? setPromotionRequest(state, null) : state;
    },
  });
  return before === after ? null : after;
}

function withSentence(error: unknown, sentence: string): unknown {
  return error instanceof OperatingError
    ? createCommandError(error.code, `${error.message.replace(/\.$/, '')}. ${sentence}.`)
    : error;
}

/**
 * Withdraws any pending promotion request. Called when the user asks to promote the server that is
 * already the primary.
 */
async function withdrawPendingRequest(
  ports: CliPorts,
  { view }: LoadedCluster,
  server: string,
): Promise<void> {
  const { request, cluster } = view.state;
  if (request !== null && (await withdrawRequest(ports, cluster, null)) !== null) {
    const sentence = `${server} remains the primary of ${cluster}. The request to promote ${request.to} has been withdrawn.`;
    ports.output.print(sentence);
    return;
  }
  throw createCommandError('IsPrimary', `${server} is already the primary of ${cluster}.`);
}

function printResult({ output }: CliPorts, { view }: LoadedCluster, server: string): void {
  const { spec, state } = view;
  const { cluster } = spec;
  const facts =
    state.lastChange?.to === server
      ? ` (${describePrimaryChange(state.lastChange).join(', ')})`
      : '';
  output.print(`${server} is now the primary of ${cluster}${facts}.`);
  if (spec.primary === server) {
    output.print(
      'The cluster file already declares this primary, so you do not need to update it.',
    );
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

/** A removed server may replace a failed primary. Otherwise, the operator would switch back at once. */
function assertNotRemoved({ servers, primary }: LoadedCluster['view'], server: string): void {
  const isRemoved = servers.some((each) => each.name === server && each.isRemoved);
  if (!isRemoved || primary?.asPrimary == null) return;
  const text = `Cannot promote ${server}: it has been removed from the cluster file. Restore its entry first.`;
  throw createCommandError('ServerRemoved', text);
}
