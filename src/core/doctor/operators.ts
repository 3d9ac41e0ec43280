/** Checks that operators run on the expected nodes and that nodes have the required images. */
import { isLocal, loginFor, withoutDigest } from '../swarm/image-name';
import { OPERATOR_SERVICE } from '../names';
import { type Spec } from '../spec/spec';
import {
  type EngineSeen,
  type NodeExamined,
  type OperatorExamined,
  type ServiceExamined,
  type TaskExamined,
} from './examined';
import { listed, type DoctorFinding } from './finding';

interface Seen {
  readonly nodes: readonly NodeExamined[];
  readonly services: readonly ServiceExamined[];
  readonly tasks: readonly TaskExamined[];
  readonly clusters: readonly Spec[];
}

const INSTALL = 'pgswarm install';

const operatorService = (services: readonly ServiceExamined[]): ServiceExamined | null =>
  services.find(({ name }) => name === OPERATOR_SERVICE) ?? null;

export function findOperators(seen: Seen): DoctorFinding[] {
  const service = operatorService(seen.services);
  if (service === null) return [notDeployed(seen)];
  const fit = seen.nodes.filter(
    ({ isManager, state, availability }) =>
      isManager && state === 'ready' && availability === 'active',
  );
  const running = fit.filter(({ id }) => isRunning(seen.tasks, service, id));
  const missing = fit.filter((node) => !running.includes(node));
  const images = imagesOf(seen, service);
  return [
    ...(missing.length === 0 ? [] : [notRunning(seen, service, missing, running.length === 0)]),
    ...(images.length < 2 ? [] : [mixed(images)]),
  ];
}

/** Describes each running operator image, for example `pgswarm:0.1.0 on n1`. */
function imagesOf({ nodes, tasks }: Seen, { id }: ServiceExamined): readonly string[] {
  const running = tasks.filter(({ serviceId, state }) => serviceId === id && state === 'running');
  const images = [...new Set(running.map(({ image }) => image))].toSorted();
  return images.map((image) => {
    const places = running.filter((task) => task.image === image).map(({ nodeId }) => nodeId);
    const names = nodes.filter((node) => places.includes(node.id)).map(({ hostname }) => hostname);
    // Keep a digest prefix to distinguish images with the same name.
    return `${image.replace(/(@sha256:.{12}).*/, '$1')} on ${listed(names)}`;
  });
}

const mixed = (images: readonly string[]): DoctorFinding => ({
  severity: 'warning',
  code: 'OperatorsDiffer',
  what: `Operators run from different images: ${images.join(', ')}.`,
  why: 'That is so during an update, and stays so when one has stopped halfway.',
  remedy: `If it lasts: \`docker service ps ${OPERATOR_SERVICE}\` says why; then \`pgswarm upgrade\`.`,
});

function notDeployed({ services, clusters }: Seen): DoctorFinding {
  const misnamed = services.find(({ isOperator }) => isOperator);
  if (misnamed !== undefined) {
    const stack = misnamed.name.replace(/_[^_]*$/, '');
    return {
      severity: 'error',
      code: 'StackMisnamed',
      what: `The operators run as the service ${misnamed.name}.`,
      why: `Servers look for them as ${OPERATOR_SERVICE}: the name of the stack must be pgswarm.`,
      remedy: `\`docker stack rm ${stack}\`, then \`${INSTALL}\`.`,
    };
  }
  const names = clusters.map(({ cluster }) => cluster);
  return {
    severity: names.length === 0 ? 'note' : 'error',
    code: 'NotDeployed',
    what: 'pgswarm is not installed in this Swarm: it has no operators.',
    why:
      names.length === 0
        ? 'That is the next step.'
        : `Nobody looks after ${listed(names)}: no standby takes over.`,
    remedy: `\`${INSTALL}\``,
  };
}

const isRunning = (
  tasks: readonly TaskExamined[],
  { id }: ServiceExamined,
  node: string,
): boolean =>
  tasks.some(
    ({ serviceId, nodeId, state, desiredState }) =>
      serviceId === id && nodeId === node && state === 'running' && desiredState === 'running',
  );

function notRunning(
  { tasks }: Seen,
  service: ServiceExamined,
  missing: readonly NodeExamined[],
  isNone: boolean,
): DoctorFinding {
  const reasons = missing.map(
    ({ hostname, id }) => `${hostname}: ${troubleOf(tasks, service, id) ?? 'nothing was started'}`,
  );
  return {
    severity: isNone && !isStarting(service) ? 'error' : 'warning',
    code: 'OperatorsMissing',
    what: `No operator runs on ${listed(missing.map(({ hostname }) => hostname))}.`,
    why: `What Swarm says: ${reasons.join('; ')}.`,
    remedy: reasons.some(isOfImage)
      ? bringImage(service.image)
      : `\`docker service ps --no-trunc ${OPERATOR_SERVICE}\` and \`docker service logs ${OPERATOR_SERVICE}\` say more.`,
  };
}

const isOfImage = (text: string): boolean =>
  /no such image|pull access denied|manifest (?:for|unknown)/i.test(text);

function bringImage(image: string): string {
  const load = `\`pgswarm image load ${withoutDigest(image)}\``;
  return isLocal(image)
    ? `Bring the image to each node that lacks it: ${load}, or put it into a registry that every node can reach: \`pgswarm install --image NAME\`.`
    : `If its registry is private: \`${loginFor(image)}\`, then \`${INSTALL}\`. Without a registry: ${load}.`;
}

/**
 * The state of the newest task on a node, with the latest error. Null if that task is running or
 * there is none.
 */
function troubleOf(
  tasks: readonly TaskExamined[],
  { id }: ServiceExamined,
  node: string,
): string | null {
  const own = tasks
    .filter(({ serviceId, nodeId }) => serviceId === id && nodeId === node)
    .toSorted((a, b) => b.createdAt.localeCompare(a.createdAt));
  const [newest] = own;
  if (newest === undefined || newest.state === 'running') return null;
  const error = own.find((task) => task.error !== null)?.error ?? null;
  return error === null ? newest.state : `${newest.state}, ${error}`;
}

/** Finds servers whose containers fail to start, for example because the node lacks the image. */
export function findStuckServers({
  services,
  tasks,
  nodes,
}: Omit<Seen, 'clusters'>): DoctorFinding[] {
  return services
    .filter(({ cluster }) => cluster !== null)
    .flatMap((service) =>
      nodes.flatMap(({ id, hostname, state }): DoctorFinding[] => {
        const isWanted = tasks.some(
          (task) =>
            task.serviceId === service.id &&
            task.nodeId === id &&
            ['ready', 'running'].includes(task.desiredState),
        );
        const trouble = isWanted && state === 'ready' ? troubleOf(tasks, service, id) : null;
        // A task without an error is still starting.
        if (trouble?.includes(', ') !== true) return [];
        return [
          {
            severity: 'warning',
            code: 'ServerNotStarted',
            what: `The container of ${service.name} does not run on ${hostname}: ${trouble}.`,
            why: 'Swarm tries again and again.',
            remedy: isOfImage(trouble)
              ? bringImage(service.image)
              : `\`docker service ps --no-trunc ${service.name}\` says more.`,
          },
        ];
      }),
    );
}

// ── operator responses ───────────────────────────────────────────────────────────────────────

/**
 * Operators restart once to receive the root key, and cannot authenticate each other until then.
 */
const isStarting = ({ isUpdating, hasRootKey }: ServiceExamined): boolean =>
  isUpdating || !hasRootKey;

export function findAnswer({
  engine,
  operator,
  services,
}: {
  readonly engine: EngineSeen;
  readonly operator: OperatorExamined;
  readonly services: readonly ServiceExamined[];
}): DoctorFinding[] {
  if (operator.kind === 'absent') return [];
  if (operator.kind === 'silent') {
    const service = operatorService(services);
    if (service !== null && isStarting(service)) return [starting(engine)];
    return [
      {
        severity: 'error',
        code: 'OperatorSilent',
        what: `The operator on ${engine.hostname} runs, but does not answer.`,
        why: operator.because,
        remedy: `\`docker service logs ${OPERATOR_SERVICE}\` says what it waits for.`,
      },
    ];
  }
  const { version, versionHere } = operator;
  if (version === versionHere) return [];
  return [
    {
      severity: 'warning',
      code: 'OtherVersion',
      what: `The leading operator is ${version === null ? 'of an earlier version' : `pgswarm ${version}`}, this command is pgswarm ${versionHere}.`,
      why: 'They may understand a file differently, and what one asks the other may not know.',
      remedy:
        '`pgswarm upgrade` gives the operators the version of this command. Where theirs is the later one, install the command anew.',
    },
  ];
}

const starting = ({ hostname }: EngineSeen): DoctorFinding => ({
  severity: 'warning',
  code: 'OperatorsStarting',
  what: `The operators are being started: the one on ${hostname} does not answer yet.`,
  why: 'Swarm replaces them one after the other, the first time also for the key that they share.',
  remedy: `Ask again in a minute. If it lasts: \`docker service ps ${OPERATOR_SERVICE}\`.`,
});
