/** Finds the clients that a change would lock out. */
import { withLoginRules } from '../core/reconcile/assignment';
import { type ClientGroup } from '../core/swarm/endpoint/clients';
import {
  describeBypassingClients,
  hasBypassableRules,
} from '../core/swarm/endpoint/private-network';
import { errorMessage } from '../core/base/errors';
import { CONTROL_NETWORK, networkName } from '../core/base/names';
import { type ObservedNetwork } from '../core/model/observation';
import { judgeLogin } from '../core/databases/access/hba-admission';
import {
  describeLockouts,
  describePsqlLockout,
  listClientRules,
} from '../core/reconcile/cluster-file/lockouts';
import { type ClusterView } from '../core/model/situation';
import { type Spec } from '../core/model/spec/spec';
import { loadCluster, readState } from './cluster';
import { retryDuringElection } from './election';
import { type CliPorts } from './ports';

const ANY_LOGIN = { role: null, database: null, address: null, isEncrypted: null };

export async function forecastLockouts(
  ports: CliPorts,
  before: Spec,
  after: Spec,
  networks: readonly ObservedNetwork[],
): Promise<readonly string[]> {
  const { subnets = [] } = networks.find(({ name }) => name === CONTROL_NETWORK) ?? {};
  return [
    ...subnets.flatMap((subnet) => describePsqlLockout(before, after, subnet) ?? []),
    ...(await describeRejectedSessions(ports, before, after)),
    ...(await describeEndOfBypass(ports, before, after)),
  ];
}

async function describeRejectedSessions(
  ports: CliPorts,
  before: Spec,
  after: Spec,
): Promise<readonly string[]> {
  const rules = listClientRules(after);
  const isSame = rules.join('\n') === listClientRules(before).join('\n');
  if (isSame || judgeLogin(rules, ANY_LOGIN) === 'admitted') return [];
  const { operator, store } = ports.connect();
  const state = await retryDuringElection(ports, () => readState(store, before.cluster));
  if (state?.value.systemIdentifier == null) return [];
  const clients: ClientGroup[] = [];
  const unread = new Set<string>();
  await Promise.all(
    before.servers.map(async ({ name }) => {
      try {
        const found = await operator.clients(before.cluster, name);
        clients.push(...found.groups);
        for (const endpoint of found.unread) unread.add(`${endpoint} (no answer)`);
      } catch (error) {
        unread.add(`${name} (${errorMessage(error)})`);
      }
    }),
  );
  const lockouts = describeLockouts(withLoginRules(after, state.value), clients);
  if (unread.size === 0) return lockouts;
  const places = [...unread].toSorted().join(', ');
  return [...lockouts, `it is unknown whether this change locks out the clients of ${places}`];
}

async function describeEndOfBypass(
  ports: CliPorts,
  before: Spec,
  after: Spec,
): Promise<readonly string[]> {
  if (before.image === after.image || before.endpoint === undefined) return [];
  const { view } = await retryDuringElection(ports, () => loadCluster(ports, before.cluster));
  const text = await findBypassingClients(ports, view, after);
  return text === null ? [] : [text];
}

/** Describes the applications that `spec` may lock out once the servers run a current image. */
export async function findBypassingClients(
  ports: CliPorts,
  view: ClusterView,
  spec: Spec,
): Promise<string | null> {
  if (!hasBypassableRules({ ...view, spec })) return null;
  const attached = await ports.connect().attachedTo(networkName(spec.cluster));
  return describeBypassingClients(spec, attached ?? []);
}
