/**
 * Tries new reservations, CPU limits, ulimits and logging settings on an idle container before a working
 * server is stopped for them. Only Docker can tell whether the node accepts them.
 */
import { isChangingNode } from '../servers/placement';
import { type ObservedImageCheck } from '../../model/observation';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type DesiredService, type DesiredServiceSpec, type SwarmStep } from '../../model/steps';
import { findServiceDrifts, type ServiceDrift } from './drift';
import { isPinnedToNode } from './endpoints';
import { isSameImage } from './image';
import { buildCheckService, serverCheckName } from './image-checks';

type Amount = 'NanoCPUs' | 'MemoryBytes';
type Resources = Partial<Record<'Limits' | 'Reservations', Partial<Record<Amount, number>>>>;

const REFUSABLE_DIFFERENCE = /^(log driver|ulimit|limit of NanoCPUs) /;

const checkName = ({ name }: DesiredService): string => serverCheckName(name, '_test');

const resourcesOf = (spec: unknown): Resources =>
  (spec as Partial<DesiredServiceSpec>).TaskTemplate?.Resources ?? {};

/** The server still holds its old reservation, so the check reserves only the increase. */
function findIncrease({ desired, observed }: ServiceDrift, amount: Amount): number {
  const reserved = (spec: unknown): number => resourcesOf(spec).Reservations?.[amount] ?? 0;
  return Math.max(0, reserved(desired.spec) - reserved(observed.spec));
}

/** Swarm rejects a service that reserves less. */
const MINIMUMS = { NanoCPUs: 1_000_000, MemoryBytes: 4 * 1024 * 1024 };

/**
 * Whether the server keeps its container until the next one is known to start. A problem alone does not
 * rule that out, because every standby reports one when its primary fails.
 */
export const hasUsefulContainer = ({ report, asPrimary, asStandby }: ServerView): boolean =>
  report?.problem === null || (asPrimary ?? asStandby) !== null;

/** Returns the check that must pass before this update, or null if it needs none. */
function buildSettingsCheck(drift: ServiceDrift, view: ClusterView): DesiredService | null {
  const { server, desired, paths } = drift;
  const { nodeId, nodeName } = server;
  if (view.swarm?.imageChecks === undefined || nodeId === null) return null;
  if (!hasUsefulContainer(server) || isChangingNode(server, view)) return null;
  const increases = (['NanoCPUs', 'MemoryBytes'] as const)
    .map((amount) => [amount, findIncrease(drift, amount)] as const)
    .filter(([amount, increase]) => increase >= MINIMUMS[amount]);
  if (increases.length === 0 && !paths.some((path) => REFUSABLE_DIFFERENCE.test(path))) return null;
  const { LogDriver, ContainerSpec } = desired.spec.TaskTemplate;
  const { Image, Ulimits } = ContainerSpec;
  const settings = {
    Resources: {
      Limits: { NanoCPUs: resourcesOf(desired.spec).Limits?.NanoCPUs },
      Reservations: Object.fromEntries(increases),
    },
    ...(LogDriver === undefined ? {} : { LogDriver }),
  };
  const place = { nodeId, hostname: nodeName ?? nodeId, image: String(Image) };
  const check = buildCheckService(view.spec.cluster, checkName(desired), place, {
    Command: ['sh', '-c', 'exec sleep infinity'],
    // The arguments identify the settings. Log options can hold credentials, so they are not listed.
    Args: [JSON.stringify([view.generation, settings.Resources])],
    Healthcheck: { Test: ['NONE'] },
    Ulimits,
  });
  const TaskTemplate = { ...check.spec.TaskTemplate, ...settings };
  return { ...check, spec: { ...check.spec, TaskTemplate } };
}

export const listSettingsChecks = (view: ClusterView): readonly DesiredService[] =>
  findServiceDrifts(view).flatMap((drift) => buildSettingsCheck(drift, view) ?? []);

/** The updated service needs the resources that its check has reserved. */
export const endSettingsCheck = (
  service: DesiredService,
  { swarm }: ClusterView,
): readonly SwarmStep[] =>
  (swarm?.imageChecks ?? [])
    .filter(({ name }) => name === checkName(service))
    .map(({ id, name }) => ({ kind: 'remove-service', id, name }));

export function isSettingsCheckFor(check: ObservedImageCheck, service: DesiredService): boolean {
  const { Image, Args } = service.spec.TaskTemplate.ContainerSpec;
  return (
    check.name === service.name &&
    isPinnedToNode(service, check.nodeId) &&
    isSameImage(check.image, String(Image)) &&
    String(check.files) === String(Args)
  );
}

/** Returns the check that the server's update waits for, or null. */
export function findAwaitedSettingsCheck(
  name: string,
  view: ClusterView,
): { readonly hostname: string; readonly error: string | null } | null {
  const drift = findServiceDrifts(view).find(({ server }) => server.name === name);
  const service = drift === undefined ? null : buildSettingsCheck(drift, view);
  if (service === null) return null;
  const check = view.swarm?.imageChecks?.find((each) => isSettingsCheckFor(each, service));
  return check?.isRunning === true
    ? null
    : { hostname: service.server, error: check?.error ?? null };
}
