/**
 * Rules that delete a cluster. The primary is removed first, so that the standbys receive its final
 * WAL. The other Swarm objects are removed next, and the cluster's records last. Volumes are kept
 * unless the user requested their removal.
 */
import { applicationNetworkName, networkName, proxyNetworkName } from '../../base/names';
import { serverVolumeNames } from '../../model/spec/volumes';
import {
  type ObservedNetwork,
  type ObservedSecret,
  type ObservedService,
  type ObservedTask,
} from '../../model/observation';
import { type ServerView, type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';
import { type FailedCondition } from '../../model/condition-result';

const deleting: FailedCondition = { type: 'Ready', reason: 'Deleting' };

const isDeleted = (view: ClusterView): boolean => view.situation.record.deletion !== null;

function nextService(view: ClusterView): Pick<ObservedService, 'id' | 'name'> | null {
  const { swarm, primary } = view;
  if (!isDeleted(view) || swarm === null) return null;
  return swarm.imageChecks?.[0] ?? primary?.service ?? swarm.services[0] ?? null;
}

const isUp = ({ state }: ObservedTask): boolean =>
  ['running', 'starting', 'preparing'].includes(state);

const isRunning = (view: ClusterView): boolean => view.swarm?.tasks.some(isUp) ?? true;

/**
 * Describes the containers that have not stopped yet. Swarm lists a container as running until its
 * node reports otherwise or is removed from the Swarm.
 */
function describeRemainingTasks({ swarm }: ClusterView): string {
  if (swarm === null) return 'the state of the Swarm is not yet known';
  const left = swarm.tasks.filter(isUp).map(({ service, nodeId }) => {
    const node = swarm.nodes.find(({ id }) => id === nodeId);
    if (node === undefined) return `${service} is stopping`;
    const { hostname, state } = node;
    return state === 'ready'
      ? `${service} is stopping on ${hostname}`
      : `could not stop ${service} because ${hostname} is ${state}. Bring the node back online or, if it is permanently lost, run: docker node rm --force ${hostname}`;
  });
  return left.join('; ');
}

/** An older request may come from a rolled-back record, and the volumes may hold newer data. */
const VOLUME_REMOVAL_VALID_MS = 3_600_000;

function expiredRequestTime({ situation }: ClusterView): string | null {
  const requestedAt = situation.record.deletion?.requestedAt;
  if (requestedAt === undefined) return null;
  const ageMs = Date.parse(situation.now) - Date.parse(requestedAt);
  return ageMs > VOLUME_REMOVAL_VALID_MS ? requestedAt : null;
}

function volumesLeft(view: ClusterView): ServerView | null {
  if (view.situation.record.deletion?.removeVolumes !== true) return null;
  return (
    view.servers.find(
      ({ name, nodeId }) =>
        nodeId !== null &&
        serverVolumeNames(view.spec, name).length > 0 &&
        !view.situation.observation.volumesRemoved.includes(name),
    ) ?? null
  );
}

/**
 * The images to try for the job that removes the volumes. Alternatives are needed because the node
 * may never have pulled the image in the spec.
 */
const candidateImages = ({ spec, state, situation }: ClusterView): readonly string[] => [
  ...new Set([spec.image, state.image, situation.image].filter((image) => image != null)),
];

const describeLostNode = ({ nodeOutage }: ServerView, { spec }: ClusterView): string =>
  nodeOutage === 'down'
    ? `, whose node is down. To keep the remaining volumes and finish the deletion, run: pgswarm delete ${spec.cluster}`
    : '';

/** The only rules that are evaluated while a cluster is being deleted. */
export const deletionRules: readonly Rule[] = [
  rule<Pick<ObservedService, 'id' | 'name'>>({
    id: 'delete-service',
    about: 'Removes the services of a deleted cluster, starting with the primary.',
    when: nextService,
    because: ({ name }) => `the cluster is being deleted and service ${name} still exists`,
    steps: ({ id, name }) => [{ kind: 'remove-service', id, name }],
    condition: deleting,
  }),
  rule<true>({
    id: 'delete-await-stop',
    about: 'Waits for PostgreSQL to shut down cleanly before removing the remaining objects.',
    when: (view) => (isDeleted(view) && isRunning(view) ? true : null),
    because: (_, view) => describeRemainingTasks(view),
    condition: deleting,
  }),
  rule<string>({
    id: 'delete-volumes-expired',
    about: 'Keeps the volumes if their removal was requested more than an hour ago.',
    when: (view) => (volumesLeft(view) === null ? null : expiredRequestTime(view)),
    because: (requestedAt, { spec }) =>
      `the request of ${requestedAt} to remove the volumes has expired. To keep them and finish the deletion, run: pgswarm delete ${spec.cluster}. To remove them, add --volumes`,
    blocks: true,
    condition: deleting,
  }),
  rule<ServerView>({
    id: 'delete-volumes',
    about: 'Removes the volumes if the user requested their deletion.',
    when: (view) => (isDeleted(view) && !isRunning(view) ? volumesLeft(view) : null),
    because: (server, view) =>
      `the deletion request includes the volumes for ${server.name}${describeLostNode(server, view)}`,
    steps: ({ name, nodeId }, view) => [
      {
        kind: 'remove-volumes',
        server: name,
        nodeId: nodeId ?? '',
        images: candidateImages(view),
        volumes: serverVolumeNames(view.spec, name),
      },
    ],
    condition: deleting,
  }),
  rule<ObservedNetwork>({
    id: 'delete-network',
    about: "Removes the cluster's network once it is no longer in use.",
    when: (view) => {
      if (!isDeleted(view) || isRunning(view)) return null;
      const name = networkName(view.spec.cluster);
      return view.swarm?.networks.find((network) => network.name === name) ?? null;
    },
    because: ({ name }) => `network ${name} is no longer in use`,
    steps: ({ id, name }, { swarm, spec }) => [
      ...(swarm?.networks ?? [])
        .filter((network) => network.name === applicationNetworkName(spec.cluster))
        // Remove the application network only if it is unused, because applications may still be
        // attached to it.
        .map((apps) => ({
          kind: 'remove-network' as const,
          id: apps.id,
          name: apps.name,
          ifUnused: true as const,
        })),
      ...(swarm?.networks ?? [])
        .filter((network) => network.name === proxyNetworkName(spec.cluster))
        .map((proxy) => ({ kind: 'remove-network' as const, id: proxy.id, name: proxy.name })),
      { kind: 'remove-network', id, name },
    ],
    condition: deleting,
  }),
  rule<readonly ObservedSecret[]>({
    id: 'delete-secrets',
    about: "Removes the cluster's secrets once they are no longer in use.",
    when: (view) => {
      const secrets = view.swarm?.secrets ?? [];
      return isDeleted(view) && !isRunning(view) && secrets.length > 0 ? secrets : null;
    },
    because: () => 'the secrets are no longer in use',
    steps: (secrets) => secrets.map(({ id, name }) => ({ kind: 'remove-secret', id, name })),
    condition: deleting,
  }),
  rule<true>({
    id: 'delete-records',
    about: "Removes the cluster's records after all of its Swarm objects have been removed.",
    when: (view) => (isDeleted(view) && view.swarm !== null && !isRunning(view) ? true : null),
    because: () => "all of the cluster's Swarm objects have been removed",
    steps: (_, view) => [{ kind: 'forget', cluster: view.spec.cluster }],
    condition: deleting,
  }),
];
