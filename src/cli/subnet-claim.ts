/**
 * Keeps concurrent `apply` commands from choosing the same subnet. The store has no transactions
 * across records, so a command holds a record named after the subnet until its spec is stored.
 * A claim left by a killed command blocks nothing: other clusters take the next subnet.
 */
import { errorMessage, OperatingError } from '../core/errors';
import { NO_CLUSTER } from '../core/names';
import { type Store, type StoredRecord } from '../core/ports';
import { withDefaults } from '../core/spec/defaults';
import { chooseClusterSubnet } from '../core/spec/free-subnet';
import { type PostgresCluster } from '../core/spec/generated';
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

/** Stores the spec of a new cluster, with a different subnet if its default has been taken. */
export async function acceptNewCluster(
  ports: CliPorts,
  offer: SpecSubmission,
): Promise<AcceptSpecResult> {
  const access = ports.connect();
  const { store } = access;
  const document = offer.document as PostgresCluster;
  if (document.spec.network?.subnet !== undefined) return await acceptSpec(store, offer);
  const { cluster } = offer.spec;
  const around = await access.observe(NO_CLUSTER);
  const rivals: Claim[] = [];
  let { subnet } = offer.spec.network;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    const claim = await createOrRead(store, { cluster, subnet });
    if (claim === null) continue;
    const isOurs = claim.value.cluster === cluster;
    if (!isOurs) rivals.push(claim.value);
    try {
      // Read after claiming: the previous holder has stored its spec by now.
      const free = chooseClusterSubnet(
        cluster,
        [...(await listExistingClusters(store)), ...rivals],
        around,
      );
      if (free === subnet) {
        return await acceptSpec(store, { ...offer, spec: withDefaults(document, subnet) });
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

/** Returns the current claim on the subnet, or null if it has just been released. */
async function createOrRead(store: Store, claim: Claim): Promise<StoredRecord<Claim> | null> {
  const name = `pgswarm.subnet-${claim.subnet.replaceAll(/\D/g, '-')}.claim`;
  try {
    return await store.create(name, claim);
  } catch (error) {
    if (!(error instanceof OperatingError) || error.kind !== 'stale') throw error;
    return await store.read<Claim>(name);
  }
}
