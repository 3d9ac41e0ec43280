/** Which server services differ from the spec or are being updated. */
import { type ServiceDesired } from '../steps';
import { SOURCE_PATH } from './desired';
import { differences, unwantedMount, type NetworkIds } from './diff';
import { type NetworkSeen, type ServiceSeen } from '../observation';
import { type ServerView, type View } from '../situation';

export interface Drift {
  readonly server: ServerView;
  readonly seen: ServiceSeen;
  readonly desired: ServiceDesired;
  readonly paths: readonly string[];
}

/** It goes with the next update: by itself it is not worth a restart. */
const SOURCE_LEFT = unwantedMount(SOURCE_PATH);

/** Services that are not as desired, standbys before the primary. */
export function drifts(view: View): readonly Drift[] {
  const known = DRIFTS.get(view);
  if (known !== undefined) return known;
  const found = view.servers
    .toSorted((a, b) => Number(a === view.primary) - Number(b === view.primary))
    .flatMap((server) => driftOf(server, view) ?? []);
  DRIFTS.set(view, found);
  return found;
}

/** Several rules ask for them. */
const DRIFTS = new WeakMap<View, readonly Drift[]>();

function driftOf(server: ServerView, view: View): Drift | null {
  const desired = view.desired?.services.find((service) => service.server === server.name);
  if (desired === undefined || server.service === null) return null;
  const paths = differencesOf(desired, server.service, view.swarm?.networks ?? []);
  const isSame = paths.every((path) => path === SOURCE_LEFT);
  return isSame ? null : { server, seen: server.service, desired, paths };
}

/**
 * Comparing is the dearest part of a look, and what is compared hardly ever changes: what was found
 * last is kept for as long as that sight of Swarm is.
 */
function differencesOf(
  { spec }: ServiceDesired,
  seen: ServiceSeen,
  networks: readonly NetworkSeen[],
): readonly string[] {
  const wanted = JSON.stringify(spec);
  const last = COMPARED.get(seen);
  if (last?.wanted === wanted && last.networks === networks) return last.paths;
  const paths = differences(spec, seen.spec, idsOf(networks));
  COMPARED.set(seen, { wanted, networks, paths });
  return paths;
}

interface Comparison {
  readonly wanted: string;
  readonly networks: readonly NetworkSeen[];
  readonly paths: readonly string[];
}

const COMPARED = new WeakMap<ServiceSeen, Comparison>();

/** A Swarm with many clusters has many networks, and every cluster of one sight has the same. */
function idsOf(networks: readonly NetworkSeen[]): NetworkIds {
  const known = IDS.get(networks);
  if (known !== undefined) return known;
  const ids = Object.fromEntries(networks.map(({ name, id }) => [name, id]));
  IDS.set(networks, ids);
  return ids;
}

const IDS = new WeakMap<readonly NetworkSeen[], NetworkIds>();

/** Its container is not as declared, and will be replaced. */
export const isDrifted = (server: ServerView, view: View): boolean =>
  drifts(view).some((drift) => drift.server === server);

/** Of the primary that accepts writes, when all the others are as declared. */
export function driftOfPrimary(view: View): Drift | null {
  const [drift] = drifts(view);
  return drift !== undefined && isWorkingPrimary(drift.server, view) ? drift : null;
}

/**
 * One that does not work may be mended by the update; any other waits for its turn, and so does one that
 * is only not heard: it may work all the same.
 */
export const isWorkingPrimary = (server: ServerView, { primary }: View): boolean =>
  server === primary &&
  (server.asPrimary !== null || (server.report === null && server.task?.state === 'running'));

/** Not every update replaces the container: this long after one it would be on its way out. */
const REPLACED_WITHIN_MS = 10_000;

export function isJustUpdated({ name }: ServerView, { situation, state, nowMs }: View): boolean {
  const made = situation.observation.updates?.[name];
  const isRecent = made !== undefined && nowMs - made.atMs < REPLACED_WITHIN_MS;
  return isRecent && state.systemIdentifier !== null;
}

/** It still runs, and will not for long. */
export function isBeingReplaced(server: ServerView, view: View): boolean {
  const { name, report } = server;
  const made = view.situation.observation.updates?.[name];
  const isOld = made !== undefined && report?.bootId === made.bootId;
  return report?.isLeaving === true || (isOld && isJustUpdated(server, view));
}
