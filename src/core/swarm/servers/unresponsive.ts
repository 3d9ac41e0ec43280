/**
 * Builds the message for a server that is not reporting, including Docker's error and a suggested
 * fix.
 */
import { readServiceImage } from '../services/image';
import {
  isLocalImage,
  isMissingImageError,
  dockerLoginCommand,
  stripImageDigest,
} from '../services/image-name';
import {
  describeSilence,
  hasReportGracePeriodElapsed,
  type ServerView,
  type ClusterView,
} from '../../model/situation';

/** Explains a server's silence by the state of its node, or else by that of its Swarm task. */
export function describeUnresponsiveServer(server: ServerView, view: ClusterView): string {
  if (server.nodeOutage !== null) return describeSilence(server);
  const where = server.nodeName === null ? '' : ` on ${server.nodeName}`;
  if (server.taskError !== null) {
    const node = view.swarm?.nodes.find(({ id }) => id === server.nodeId);
    // The task's error can be left over from before the pause, and would then suggest the wrong fix.
    const cause =
      node?.availability === 'pause' ? describePausedNode(node.hostname) : adviceFor(server);
    return `${server.name}${where} is not running: ${cause}`;
  }
  const age =
    server.lastSeenMs === null
      ? ''
      : ` for ${String(Math.round((view.nowMs - server.lastSeenMs) / 1000))} s`;
  const task = server.task === null ? '' : ` (Swarm task state: ${server.task.state})`;
  return hasReportGracePeriodElapsed(view) || server.lastSeenMs !== null
    ? `${server.name}${where} has not reported${age}${task}${describeLostLink(server, view)}`
    : `${server.name}${where} has not reported yet${task}`;
}

/** By this time, Swarm has noticed a failed node, and the operators have tried taking turns. */
const LOST_LINK_AFTER_MS = 90_000;

/** The leader keeps its role while a different cluster commits, even if it cannot reach this one. */
function describeLostLink(server: ServerView, view: ClusterView): string {
  const { nowMs, situation, primary } = view;
  const silentMs = nowMs - (server.lastSeenMs ?? situation.observation.leadingSinceMs);
  const isRunning = server.task?.state === 'running';
  return isRunning && primary?.asPrimary == null && silentMs > LOST_LINK_AFTER_MS
    ? ". If the other managers can reach that node, restart the operator leader's container"
    : '';
}

export const describePausedNode = (hostname: string): string =>
  `${hostname} is paused, so it cannot start a new container. Run: docker node update --availability active ${hostname}`;

/** Whether the server's node lacks the image and failed to pull it. */
export const isImageMissing = ({ taskError }: ServerView): boolean =>
  isMissingImageError(taskError ?? '');

/**
 * Suggests how to fix a missing image. The hint also covers authentication, because Docker reports
 * an image as missing if the registry requires a login.
 */
export function describeMissingImageFix(reference: string, nodeName: string | null): string {
  const image = stripImageDigest(reference);
  const load = `pgswarm image load ${image}`;
  if (isLocalImage(image)) return `to copy the image to ${nodeName ?? 'the node'}, run: ${load}`;
  return `if the image is in a private registry, run \`${dockerLoginCommand(image)}\` and then \`pgswarm install\`. If you do not use a registry, run \`${load}\``;
}

const missingImageHint = ({ service, nodeName }: ServerView): string =>
  describeMissingImageFix(readServiceImage(service ?? undefined) ?? '', nodeName);

/** Hints for common Docker errors. */
const ADVICE: readonly (readonly [RegExp, (server: ServerView) => string])[] = [
  [
    /address already in use|port is already allocated|host-mode port already in use/i,
    (s) =>
      `port ${String(s.spec.port)} is already in use on ${s.nodeName ?? 'the node'}; free the port or assign a different port to the server`,
  ],
  [
    /bind source path does not exist/i,
    (s) =>
      `mount the disk on ${s.nodeName ?? 'the node'}; if the disk is new, create this directory on it with owner 999:999`,
  ],
  [/no space left/i, (s) => `free up disk space on ${s.nodeName ?? 'the node'}`],
  [/no suitable node/i, () => 'run `docker node ls` to check that the node is ready and active'],
];

function adviceFor(server: ServerView): string {
  const error = server.taskError ?? '';
  if (isMissingImageError(error)) return `${error} (${missingImageHint(server)})`;
  const advice = ADVICE.find(([pattern]) => pattern.test(error));
  return advice === undefined ? error : `${error} (${advice[1](server)})`;
}

/**
 * After a service update, Swarm reports that the port is in use until the old container has exited,
 * and the errors of earlier tasks remain the latest ones until the new container runs.
 */
const TASK_ERROR_GRACE_MS = 30_000;

/** Whether the server is fenced, has reported a problem, or cannot be started. */
export function isServerStuck(server: ServerView, view: ClusterView): boolean {
  const { state, swarm, situation, nowMs } = view;
  if (state.fenced.includes(server.name)) return true;
  if (server.report !== null) return server.report.problem !== null;
  if (swarm?.nodes.find(({ id }) => id === server.nodeId)?.state !== 'ready') return true;
  const updatedAtMs = situation.observation.updates?.[server.name]?.atMs ?? -Infinity;
  const mayBeStarting = nowMs - updatedAtMs < TASK_ERROR_GRACE_MS && !isImageMissing(server);
  return server.taskError !== null && !mayBeStarting;
}
