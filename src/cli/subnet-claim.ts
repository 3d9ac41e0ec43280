/**
 * Prevents concurrent `apply` commands from choosing the same subnet. The store has no multi-record
 * transactions, so each command claims a subnet by creating a record named after it, and deletes
 * the record once the spec is stored. A claim left behind by a killed command is harmless, because
 * other clusters simply use the next subnet.
 */
import { errorMessage, OperatingError } from '../core/base/errors';
import { NO_CLUSTER_LABEL_VALUE } from '../core/base/names';
import { type Store, type StoredRecord } from '../core/model/ports';
import { chooseClusterSubnet } from '../core/reconcile/cluster-file/free-subnet';
import { type PostgresCluster } from '../core/model/spec/generated';
import {
  acceptSpec,
  listExistingClusters,
  type AcceptSpecResult,
  type SpecSubmission,
} from '../operator/accept-spec';
import { type CliPorts } from './ports';

interface Claim {
  readonly cluster: string;
  readonly subnet: string;
}

const ATTEMPTS_MAX = 100;

/**
 * Stores the spec of a new cluster. Chooses a different subnet if the default subnet is already in
 * use.
 */
export async function storeNewClusterSpec(
  ports: CliPorts,
  submission: SpecSubmission,
): Promise<AcceptSpecResult> {
  const access = ports.connect();
  const { store } = access;
  const document = submission.document as PostgresCluster;
  if (document.spec.network?.subnet !== undefined) return await acceptSpec(store, submission);
  const { cluster } = submission.spec;
  const swarm = await access.observe(NO_CLUSTER_LABEL_VALUE);
  const competingClaims: Claim[] = [];
  let { subnet } = submission.spec.network;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const claim = await createOrRead(store, { cluster, subnet });
    if (claim === null) continue;
    const isOurs = claim.value.cluster === cluster;
    if (!isOurs) competingClaims.push(claim.value);
    try {
      // List the clusters only after claiming the subnet, so that the list includes any spec stored
      // by the previous holder of the claim.
      const free = chooseClusterSubnet(
        cluster,
        [...(await listExistingClusters(store)), ...competingClaims],
        swarm,
      );
      if (free === subnet) {
        const spec = { ...submission.spec, network: { ...submission.spec.network, subnet } };
        return await acceptSpec(store, { ...submission, spec });
      }
      subnet = free;
    } finally {
      if (isOurs) {
        await store.remove(claim).catch((error: unknown) => {
          ports.output.note(
            `Could not remove the temporary Docker config ${claim.name}: ${errorMessage(error)}`,
          );
        });
      }
    }
  }
  const message =
    'could not choose a subnet: too many concurrent changes. Try again, or set spec.network.subnet';
  throw new OperatingError('transient', 'SubnetContended', message);
}

/**
 * Tries to claim the subnet, and returns either the new claim or a competing claim. Returns null if
 * the competing claim was released before it could be read.
 */
async function createOrRead(store: Store, claim: Claim): Promise<StoredRecord<Claim> | null> {
  const name = `pgswarm.subnet-${claim.subnet.replaceAll(/\D/g, '-')}.claim`;
  try {
    return await store.create(name, claim);
  } catch (error) {
    if (!(error instanceof OperatingError) || error.kind !== 'stale') throw error;
    return await store.read<Claim>(name);
  }
}
