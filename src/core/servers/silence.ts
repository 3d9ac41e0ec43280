/** Explains why a server is not reporting, using Docker's error message and a hint. */
import { imageOf } from '../swarm/image';
import { isLocal, loginFor, withoutDigest } from '../swarm/image-name';
import { isIntroduced, type ServerView, type View } from '../situation';

/** A clause that names the unresponsive server and gives its status in Swarm. */
export function silenceOf(server: ServerView, view: View): string {
  const where = server.nodeName === null ? '' : ` on ${server.nodeName}`;
  if (server.taskError !== null) return `${server.name}${where} does not run: ${adviceFor(server)}`;
  const age =
    server.lastSeenMs === null
      ? ''
      : ` for ${String(Math.round((view.nowMs - server.lastSeenMs) / 1000))} s`;
  const task = server.task === null ? '' : ` (its task is ${server.task.state})`;
  return isIntroduced(view) || server.lastSeenMs !== null
    ? `${server.name}${where} has not reported${age}${task}`
    : `${server.name}${where} has not been heard yet${task}`;
}

const IMAGE_MISSING = /no such image|not found: manifest|pull access denied/i;

/** Whether the server's node lacks the image and failed to pull it. */
export const lacksImage = ({ taskError }: ServerView): boolean =>
  IMAGE_MISSING.test(taskError ?? '');

/** Docker reports a missing image even if the real cause is that the registry requires a login. */
function waysToImage({ service, nodeName }: ServerView): string {
  const image = withoutDigest(imageOf(service ?? undefined) ?? '');
  const load = `pgswarm image load ${image}`;
  if (isLocal(image)) return `bring it to ${nodeName ?? 'the node'}: ${load}`;
  return `if its registry is private: ${loginFor(image)}, then pgswarm install; without a registry: ${load}`;
}

/** Hints for common Docker errors. */
const ADVICE: readonly (readonly [RegExp, (server: ServerView) => string])[] = [
  [IMAGE_MISSING, waysToImage],
  [
    /address already in use|port is already allocated|host-mode port already in use/i,
    (s) =>
      `port ${String(s.spec.port)} is taken on ${s.nodeName ?? 'the node'}: free it, or give the server another port`,
  ],
  [/no space left/i, (s) => `free disk space on ${s.nodeName ?? 'the node'}`],
  [/no suitable node/i, () => 'see docker node ls: the node must be ready and active'],
];

function adviceFor(server: ServerView): string {
  const error = server.taskError ?? '';
  const advice = ADVICE.find(([pattern]) => pattern.test(error));
  return advice === undefined ? error : `${error} (${advice[1](server)})`;
}
