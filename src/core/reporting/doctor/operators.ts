/** Checks that operators run on the expected nodes and that nodes have the required images. */
import {
  isLocalImage,
  isMissingImageError,
  dockerLoginCommand,
  stripImageDigest,
} from '../../swarm/services/image-name';
import { OPERATOR_SERVICE } from '../../base/names';
import {
  type EngineDiagnostics,
  type NodeDiagnostics,
  type ServiceDiagnostics,
  type TaskDiagnostics,
  type DiagnosticData,
} from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';
import { diagnoseOverlay } from './overlay-faults';

type OperatorCheckInputs = Pick<DiagnosticData, 'nodes' | 'services' | 'tasks' | 'clusters'>;

const INSTALL = 'pgswarm install';

const operatorService = (services: readonly ServiceDiagnostics[]): ServiceDiagnostics | null =>
  services.find(({ name }) => name === OPERATOR_SERVICE) ?? null;

export function checkOperatorDeployment(inputs: OperatorCheckInputs): DoctorFinding[] {
  const service = operatorService(inputs.services);
  if (service === null) return [notDeployed(inputs)];
  const activeManagers = inputs.nodes.filter(
    ({ isManager, state, availability }) =>
      isManager && state === 'ready' && availability === 'active',
  );
  const running = activeManagers.filter(({ id }) => isRunning(inputs.tasks, service, id));
  const missing = activeManagers.filter((node) => !running.includes(node));
  const images = describeRunningImages(inputs, service);
  return [
    ...(missing.length === 0 ? [] : [notRunning(inputs, service, missing, running.length === 0)]),
    ...(images.length < 2 ? [] : [mixedImagesFinding(images)]),
  ];
}

/** Describes each running operator image, for example `pgswarm:0.1.0 on n1`. */
function describeRunningImages(
  { nodes, tasks }: OperatorCheckInputs,
  { id }: ServiceDiagnostics,
): readonly string[] {
  const running = tasks.filter(({ serviceId, state }) => serviceId === id && state === 'running');
  const images = [...new Set(running.map(({ image }) => image))].toSorted();
  return images.map((image) => {
    const places = running.filter((task) => task.image === image).map(({ nodeId }) => nodeId);
    const names = nodes.filter((node) => places.includes(node.id)).map(({ hostname }) => hostname);
    // Keep a digest prefix to distinguish images with the same name.
    return `${image.replace(/(@sha256:.{12}).*/, '$1')} on ${joinWithAnd(names)}`;
  });
}

const mixedImagesFinding = (images: readonly string[]): DoctorFinding => ({
  severity: 'warning',
  code: 'OperatorsDiffer',
  what: `The operators are running different images: ${images.join(', ')}.`,
  why: 'An operator update is in progress or has stalled.',
  remedy: `If this persists, check \`docker service ps ${OPERATOR_SERVICE}\` for the cause, then run \`pgswarm upgrade\`.`,
});

function notDeployed({ services, clusters }: OperatorCheckInputs): DoctorFinding {
  const misnamed = services.find(({ isOperator }) => isOperator);
  if (misnamed !== undefined) {
    const stack = misnamed.name.replace(/_[^_]*$/, '');
    return {
      severity: 'error',
      code: 'StackMisnamed',
      what: `The operator service has the unexpected name ${misnamed.name}.`,
      why: `Servers connect to ${OPERATOR_SERVICE}, so the stack must be named pgswarm.`,
      remedy: `Run \`docker stack rm ${stack}\`, then \`${INSTALL}\`.`,
    };
  }
  const names = clusters.map(({ cluster }) => cluster);
  return {
    severity: names.length === 0 ? 'note' : 'error',
    code: 'NotDeployed',
    what: 'pgswarm is not installed in this Swarm.',
    why:
      names.length === 0
        ? 'Clusters cannot be created until the operator is installed.'
        : `No operator is managing ${joinWithAnd(names)}, so failover is not possible.`,
    remedy: `\`${INSTALL}\``,
  };
}

const isRunning = (
  tasks: readonly TaskDiagnostics[],
  { id }: ServiceDiagnostics,
  node: string,
): boolean =>
  tasks.some(
    ({ serviceId, nodeId, state, desiredState }) =>
      serviceId === id && nodeId === node && state === 'running' && desiredState === 'running',
  );

function notRunning(
  { tasks }: OperatorCheckInputs,
  service: ServiceDiagnostics,
  missing: readonly NodeDiagnostics[],
  isNone: boolean,
): DoctorFinding {
  const reasons = missing.map(
    ({ hostname, id }) =>
      `${hostname}: ${describeTaskProblem(tasks, service, id)?.text ?? 'no task was started'}`,
  );
  return {
    severity: isNone && !isStarting(service) ? 'error' : 'warning',
    code: 'OperatorsMissing',
    what: `No operator is running on ${joinWithAnd(missing.map(({ hostname }) => hostname))}.`,
    why: `Swarm reports: ${reasons.join('; ')}.`,
    remedy: reasons.some(isMissingImageError)
      ? missingImageHint(service.image)
      : `For details, run \`docker service ps --no-trunc ${OPERATOR_SERVICE}\` and \`docker service logs ${OPERATOR_SERVICE}\`.`,
  };
}

function missingImageHint(image: string): string {
  const load = `\`pgswarm image load ${stripImageDigest(image)}\``;
  return isLocalImage(image)
    ? `Copy the image to the nodes with ${load}, or push it to a registry that every node can reach and run \`pgswarm install --image NAME\`.`
    : `If the registry is private, run \`${dockerLoginCommand(image)}\`, then \`${INSTALL}\`. To copy the image without a registry, run ${load}.`;
}

/**
 * Describes the state of the service's newest task on a node, including the most recent error.
 * Returns null if that task is running or the node has no task.
 */
function describeTaskProblem(
  tasks: readonly TaskDiagnostics[],
  { id }: ServiceDiagnostics,
  node: string,
): { readonly text: string; readonly hasError: boolean } | null {
  const own = tasks
    .filter(({ serviceId, nodeId }) => serviceId === id && nodeId === node)
    .toSorted((a, b) => b.createdAt.localeCompare(a.createdAt));
  const [newest] = own;
  if (newest === undefined || newest.state === 'running') return null;
  const error = own.find((task) => task.error !== null)?.error ?? null;
  const hasError = error !== null;
  return { text: hasError ? `${newest.state}, ${error}` : newest.state, hasError };
}

/** Finds servers whose containers fail to start, for example because the node lacks the image. */
export function checkServerStartup({
  services,
  tasks,
  nodes,
}: Omit<OperatorCheckInputs, 'clusters'>): DoctorFinding[] {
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
        const problem =
          isWanted && state === 'ready' ? describeTaskProblem(tasks, service, id) : null;
        // A task without an error is still starting.
        if (problem?.hasError !== true) return [];
        return [
          {
            severity: 'warning',
            code: 'ServerNotStarted',
            what: `The container for ${service.name} is not running on ${hostname}: ${problem.text}.`,
            why: 'Swarm will keep trying to start the container.',
            remedy: isMissingImageError(problem.text)
              ? missingImageHint(service.image)
              : `For details, run \`docker service ps --no-trunc ${service.name}\`.`,
          },
        ];
      }),
    );
}

// ── operator responses ───────────────────────────────────────────────────────────────────────

/**
 * Whether the operator service is still starting. Operators restart once to receive the root key,
 * and cannot authenticate each other until then.
 */
const isStarting = ({ isUpdating, hasRootKey }: ServiceDiagnostics): boolean =>
  isUpdating || !hasRootKey;

export function checkOperatorHealth({
  engine,
  operator,
  services,
}: Pick<DiagnosticData, 'engine' | 'operator' | 'services'>): DoctorFinding[] {
  if (operator.kind === 'absent') return [];
  if (operator.kind === 'overlay-failing') return [...diagnoseOverlay(operator.faults)];
  if (operator.kind === 'silent') {
    const service = operatorService(services);
    if (service !== null && isStarting(service)) return [operatorsStartingFinding(engine)];
    return [
      {
        severity: 'error',
        code: 'OperatorSilent',
        what: `The operator on ${engine.hostname} is running but not responding.`,
        why: operator.because,
        remedy: `Check the operator log: \`docker service logs ${OPERATOR_SERVICE}\`.`,
      },
    ];
  }
  const { version, cliVersion } = operator;
  if (version === cliVersion) return [];
  return [
    {
      severity: 'warning',
      code: 'OtherVersion',
      what: `The operator leader runs ${version === null ? 'an older version' : `pgswarm ${version}`}, but this CLI is pgswarm ${cliVersion}.`,
      why: 'Different versions may interpret cluster files differently, and some commands may be unsupported.',
      remedy:
        'Run `pgswarm upgrade` to upgrade the operators to the version of this CLI. If the operators are newer, upgrade the CLI instead.',
    },
  ];
}

const operatorsStartingFinding = ({ hostname }: EngineDiagnostics): DoctorFinding => ({
  severity: 'warning',
  code: 'OperatorsStarting',
  what: `The operator on ${hostname} is not responding yet because the operator service is still starting.`,
  why: 'Swarm restarts operators one at a time. After the first installation, they restart once to load the root key.',
  remedy: `Retry in a minute. If the problem persists, check \`docker service ps ${OPERATOR_SERVICE}\`.`,
});
