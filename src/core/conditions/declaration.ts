/** Conditions that compare the cluster with its spec. */
import { networkName } from '../names';
import { pendingOf } from '../restarts/pending';
import { drifts } from '../swarm/drift';
import { checkRunningServers, NO_PRIMARY, SWARM_UNKNOWN, workerFailure } from './evidence';
import { failed, inactive, met, notConfigured, unknown, type Check, type Verdict } from './verdict';

type Named = readonly { readonly name: string }[];

const absent = (wanted: Named, seen: Named): readonly string[] =>
  wanted.map(({ name }) => name).filter((name) => !seen.some((each) => each.name === name));

const unlessPresent = (reason: string, names: readonly string[]): Verdict | null =>
  names.length === 0 ? null : failed(reason, `missing Swarm objects: ${names.join(', ')}`);

export const objectsReady: Check = ({ swarm, desired, spec }) => {
  if (swarm === null || desired === null) return SWARM_UNKNOWN;
  return (
    unlessPresent('ObjectsMissing', [
      ...absent([{ name: networkName(spec.cluster) }], swarm.networks),
      ...absent(desired.secrets, swarm.secrets),
      ...absent(desired.services, swarm.services),
    ]) ?? met('the network, secrets and services exist')
  );
};

/** Endpoints without a running task are already reported by the `endpoint-waits` rule. */
export const endpointReady: Check = ({ spec, swarm, desired }) => {
  if (spec.endpoint === undefined) return notConfigured('no endpoint is configured');
  const services = desired?.endpoints?.services ?? [];
  if (swarm === null || services.length === 0) return SWARM_UNKNOWN;
  // Swarm keeps the last known state of a task whose node is down.
  const stranded = services.find(({ name }) =>
    swarm.tasks
      .filter(({ service, state }) => service === name && state === 'running')
      .every(({ nodeId }) => swarm.nodes.find(({ id }) => id === nodeId)?.state === 'down'),
  );
  if (stranded !== undefined) return failed('EndpointDown', `the node of ${stranded.name} is down`);
  return (
    unlessPresent('EndpointDown', absent(services, swarm.services)) ??
    met('every endpoint is running')
  );
};

/** The database rules already report declarations that a running primary has not applied. */
export const databasesReady: Check = ({ spec, primary }) => {
  if ((spec.roles ?? spec.databases ?? spec.publications ?? spec.subscriptions) === undefined) {
    return notConfigured('no additional roles, databases or logical replication are declared');
  }
  if (primary?.report == null || primary.asPrimary === null) return NO_PRIMARY;
  return (
    workerFailure(primary.report, 'declared-objects') ??
    workerFailure(primary.report, 'logical-replication') ??
    met('roles, databases and extensions match the spec')
  );
};

export const upToDate: Check = (view) => {
  const [drift] = drifts(view);
  if (drift !== undefined) {
    return failed(
      'UpdatePending',
      `the service of ${drift.server.name} needs an update: ${drift.paths.join(', ')}`,
    );
  }
  const problem = checkRunningServers(view, ({ settings }, server) => {
    const pending = pendingOf(server);
    if (pending.length > 0) {
      return failed(
        'RestartPending',
        `${server.name} needs a restart to apply ${pending.join(', ')}`,
      );
    }
    return settings?.generation === undefined || settings.generation === view.generation
      ? null
      : unknown(
          'EvidenceMissing',
          `${server.name} has not confirmed generation ${view.generation}`,
        );
  });
  if (problem !== null) return problem;
  return view.swarm === null || view.desired === null
    ? SWARM_UNKNOWN
    : met('every running server has the declared settings and image');
};

/** A spec is validated before it is stored, so the record itself is the evidence. */
export const specValid: Check = (_, { specRefusal, objection }) =>
  specRefusal === null
    ? (objection('SpecValid') ?? met('the spec is valid'))
    : failed('SpecRefused', specRefusal);

export const sourceFollowed: Check = ({ situation: { record } }, { source }) => {
  if (source != null) return failed(source.reason, source.message);
  if (record.followed === undefined) return notConfigured('the cluster is not managed from Git');
  // The record still names a commit after Git has been disabled in the operator.
  return source === undefined
    ? inactive('AwaitingFirstRun', 'this operator has not polled a Git repository')
    : met('the last poll of the Git repository succeeded');
};
