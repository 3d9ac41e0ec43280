/** Conditions that compare the cluster with its spec. */
import { networkName } from '../../base/names';
import { pendingRestartParameters } from '../../availability/restarts/pending';
import { findServiceDrifts, isContainerBeingReplaced } from '../../swarm/services/drift';
import {
  checkRunningServers,
  NO_PRIMARY_RESULT,
  SWARM_STATE_UNKNOWN_RESULT,
  checkWorkerFailure,
} from '../../model/evidence';
import {
  createFailedResult,
  createInactiveResult,
  createPassedResult,
  createNotConfiguredResult,
  createUnknownResult,
  type ConditionCheck,
  type ConditionCheckResult,
} from '../../model/condition-result';
import { findRoutingProblem } from '../../swarm/endpoint/health';
import { resolveJoinedNetworks } from '../../swarm/services/joined-networks';
import { type Reason } from '../../base/reasons';

type NamedObjects = readonly { readonly name: string }[];

const findMissingNames = (wanted: NamedObjects, existing: NamedObjects): readonly string[] =>
  wanted.map(({ name }) => name).filter((name) => !existing.some((each) => each.name === name));

const failIfMissing = (reason: Reason, names: readonly string[]): ConditionCheckResult | null =>
  names.length === 0
    ? null
    : createFailedResult(reason, `missing Swarm objects: ${names.join(', ')}`);

export const checkObjectsReady: ConditionCheck = ({ swarm, desired, spec }) => {
  if (swarm === null || desired === null) return SWARM_STATE_UNKNOWN_RESULT;
  return (
    failIfMissing('ObjectsMissing', [
      ...findMissingNames([{ name: networkName(spec.cluster) }], swarm.networks),
      ...findMissingNames(desired.secrets, swarm.secrets),
      ...findMissingNames(desired.services, swarm.services),
    ]) ?? createPassedResult('the network, secrets and services exist')
  );
};

/**
 * Checks that the endpoints are ready. Endpoints without a running task are reported separately by
 * the `endpoint-waits` rule.
 */
export const checkEndpointReady: ConditionCheck = (view) => {
  const { spec, swarm, desired } = view;
  if (spec.endpoint === undefined) return createNotConfiguredResult('no endpoint is configured');
  const services = desired?.endpoints?.services ?? [];
  if (swarm === null || services.length === 0) return SWARM_STATE_UNKNOWN_RESULT;
  // Check the node state too, because Swarm still reports a task as running after its node goes
  // down.
  const stranded = services.find(({ name }) =>
    swarm.tasks
      .filter(({ service, state }) => service === name && state === 'running')
      .every(({ nodeId }) => swarm.nodes.find(({ id }) => id === nodeId)?.state === 'down'),
  );
  if (stranded !== undefined) {
    return createFailedResult('EndpointDown', `the node that hosts ${stranded.name} is down`);
  }
  const problem = resolveJoinedNetworks(spec, swarm).problems[0] ?? findRoutingProblem(view);
  return (
    failIfMissing('EndpointDown', findMissingNames(services, swarm.services)) ??
    (problem === null
      ? createPassedResult('every endpoint is running')
      : createFailedResult(problem.reason, problem.message))
  );
};

/**
 * Checks that the workers that reconcile database objects are healthy. Objects that differ from the
 * spec are reported separately by the operator's database rules.
 */
export const checkDatabasesReady: ConditionCheck = ({ spec, primary }) => {
  if ((spec.roles ?? spec.databases ?? spec.publications ?? spec.subscriptions) === undefined) {
    return createNotConfiguredResult(
      'no additional roles, databases or logical replication are declared',
    );
  }
  if (primary?.report == null || primary.asPrimary === null) return NO_PRIMARY_RESULT;
  return (
    checkWorkerFailure(primary.report, 'declared-objects') ??
    checkWorkerFailure(primary.report, 'logical-replication') ??
    createPassedResult('roles, databases and extensions match the spec')
  );
};

export const checkUpToDate: ConditionCheck = (view) => {
  const [drift] = findServiceDrifts(view);
  if (drift !== undefined) {
    return createFailedResult(
      'UpdatePending',
      `the service for ${drift.server.name} needs an update: ${drift.paths.join(', ')}`,
    );
  }
  const replaced = view.servers.find((server) => isContainerBeingReplaced(server, view));
  if (replaced !== undefined) {
    return createFailedResult(
      'UpdatePending',
      `the container for ${replaced.name} is being replaced`,
    );
  }
  const problem = checkRunningServers(view, ({ settings }, server) => {
    const pending = pendingRestartParameters(server);
    if (pending.length > 0) {
      return createFailedResult(
        'RestartPending',
        `${server.name} needs a restart to apply ${pending.join(', ')}`,
      );
    }
    return settings?.generation === undefined || settings.generation === view.generation
      ? null
      : createUnknownResult(
          'EvidenceMissing',
          `${server.name} has not confirmed that it applied generation ${view.generation} of the spec`,
        );
  });
  if (problem !== null) return problem;
  return view.swarm === null || view.desired === null
    ? SWARM_STATE_UNKNOWN_RESULT
    : createPassedResult('every running server has the declared settings and image');
};

/**
 * Reports whether the spec was rejected. Validation is not repeated here, because specs are
 * validated before they are stored.
 */
export const checkSpecValid: ConditionCheck = (_, { specRefusal, getRuleFailure }) =>
  specRefusal === null
    ? (getRuleFailure('SpecValid') ?? createPassedResult('the spec is valid'))
    : createFailedResult('SpecRefused', specRefusal);

export const checkGitSync: ConditionCheck = ({ situation: { record } }, { source }) => {
  if (source != null) return createFailedResult(source.reason, source.message);
  if (record.followed === undefined) {
    return createNotConfiguredResult('the cluster is not managed from Git');
  }
  // The spec record keeps its Git commit even after Git sync is disabled, so the commit does not
  // prove that the operator is polling the repository.
  return source === undefined
    ? createInactiveResult('AwaitingFirstRun', 'this operator has not polled a Git repository')
    : createPassedResult('the last poll of the Git repository succeeded');
};
