/** Evaluates the status that the endpoints have sent to the primary. */
import { type ClusterView } from '../../model/situation';
import { identifyEndpoint } from '../services/endpoints';
import { describeEndpoint, describeLoad, ENDPOINT_GRACE_MS } from './status';
import { type EndpointStatus } from '../../model/types/endpoint';
import { isClosedForImport } from '../../model/import-task';
import { type Reason } from '../../base/reasons';

interface Finding {
  readonly reason: Reason;
  readonly message: string;
}

/** Undefined if the primary is not reporting. */
export function listEndpointStatuses({
  primary,
  desired,
}: ClusterView): readonly EndpointStatus[] | undefined {
  const wanted = (desired?.endpoints?.services ?? []).map(identifyEndpoint);
  // An endpoint that has been removed is still reported for a few seconds.
  return primary?.report?.endpoints?.filter((each) => wanted.some(isSameEndpoint(each)));
}

const isSameEndpoint =
  (one: Pick<EndpointStatus, 'kind' | 'node'>) =>
  (other: Pick<EndpointStatus, 'kind' | 'node'>): boolean =>
    one.kind === other.kind && one.node === other.node;

/** Finds an endpoint that cannot serve clients although the primary is running. */
export function findRoutingProblem(view: ClusterView): Finding | null {
  const statuses = listEndpointStatuses(view);
  if (statuses === undefined || view.primary?.asPrimary == null) return null;
  for (const endpoint of (view.desired?.endpoints?.services ?? []).map(identifyEndpoint)) {
    const status = statuses.find(isSameEndpoint(endpoint));
    const subject = describeEndpoint(endpoint);
    if (status === undefined) {
      const message = `${subject} is not in contact with ${view.primary.name}`;
      return { reason: 'EndpointUnreachable', message };
    }
    if (status.problem !== undefined && !isClosedForImport(view.state)) {
      return {
        reason: 'NotRouting',
        message: `${subject} is not serving clients: ${status.problem}`,
      };
    }
  }
  return null;
}

/** Warns about endpoints whose clients are waiting for a limit that the user can raise. */
export function listEndpointWarnings(view: ClusterView): readonly Finding[] {
  const clientsMax = view.spec.endpoint?.clientsMax ?? Infinity;
  const messages = (listEndpointStatuses(view) ?? []).flatMap(({ load, ...status }) => {
    if (load === undefined || status.servers.length === 0) return [];
    const subject = describeEndpoint(status);
    if (load.clients >= clientsMax) {
      return [
        `The limit of ${clientsMax} clients has been reached at ${subject}. Raise endpoint.maxClients.`,
      ];
    }
    const { waitedMs = 0 } = load;
    if (waitedMs < ENDPOINT_GRACE_MS) return [];
    return [
      `Clients have been waiting for up to ${Math.floor(waitedMs / 1000)} s at ${subject} (${describeLoad(load)}). Raise max_connections or connectionLimit, or reduce the applications' pool sizes.`,
    ];
  });
  return messages.length === 0 ? [] : [{ reason: 'ClientsWaiting', message: messages.join(' ') }];
}

export function checkPoolerVersion(view: ClusterView): readonly Finding[] {
  const affected = listEndpointStatuses(view)?.find(
    (each) => each.hasUnsafeTransactionPooling === true,
  );
  if (affected === undefined || view.spec.endpoint?.pooling !== 'transaction') return [];
  const message = `PgBouncer at ${describeEndpoint(affected)} is older than 1.26.2, so a client can run SQL as a different user (CVE-2026-145683). Rebuild the image, or set endpoint.pooling to session or none.`;
  return [{ reason: 'PoolerVulnerable', message }];
}

/** Twice the time after which the warning appears, so that a short burst is only a warning. */
const POOL_WAIT_MAX_MS = 2 * ENDPOINT_GRACE_MS;

/** Describes a read-write endpoint whose clients get no connection, or returns null. */
export function describeExhaustedPool(view: ClusterView): string | null {
  const endpoint = listEndpointStatuses(view)?.find(
    ({ kind, servers, load }) =>
      kind === 'rw' && servers.length > 0 && (load?.waitedMs ?? 0) >= POOL_WAIT_MAX_MS,
  );
  if (endpoint?.load === undefined) return null;
  const idle = view.primary?.report?.activity?.states['idle in transaction'] ?? 0;
  const remedy =
    idle === 0
      ? "reduce the applications' pools, or raise max_connections or connectionLimit"
      : `sessions that are idle in a transaction: ${idle}. To list them, run: pgswarm top ${view.spec.cluster}`;
  return `clients get no connection at ${describeEndpoint(endpoint)} (${describeLoad(endpoint.load)}); ${remedy}`;
}
