/** `pgswarm simulate`: predicts the effect of losing nodes or servers. Changes nothing. */
import { type LeaderRecord } from '../../core/availability/failover/leadership';
import { LEADER_RECORD_NAME, specRecordName } from '../../core/base/names';
import { resolveNode } from '../../core/model/node-selection';
import { type ObservedNode } from '../../core/model/observation';
import { type Store } from '../../core/model/ports';
import { type SpecRecord } from '../../core/model/spec/spec';
import {
  resolveFailureTargets,
  type FailureTargets,
} from '../../core/reporting/what-if/failure-targets';
import { predictFailureImpact } from '../../core/reporting/what-if/what-if';
import { readState, listClusterNames } from '../cluster';
import { createCommandError } from '../exit';
import { describeDrainRisk } from '../../core/reporting/doctor/other-services';
import { warnOfOtherServices } from '../other-services';
import { loadClusterWithReports } from '../operator/leader';
import { serializeOutput, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { formatFailureSimulation, type ColocatedServer } from '../text/what-if-text';

export interface SimulateOptions extends OutputOptions {
  readonly lose: readonly string[];
}

export async function run(
  ports: CliPorts,
  cluster: string,
  { lose, output: format }: SimulateOptions,
): Promise<void> {
  const known = await loadClusterWithReports(ports, cluster);
  const { situation, view } = known;
  if (situation.state === null || known.operatorError !== null) {
    const reason = known.operatorError ?? `the operator has not processed ${cluster} yet`;
    const sentence = `Cannot run the simulation because the state of the servers is unknown: ${reason}`;
    throw createCommandError('StateUnknown', sentence);
  }
  const found = resolveFailureTargets(view, lose);
  if (found.kind === 'problem') throw createCommandError('UnknownNode', found.message);
  const { store } = ports.connect();
  const leadingNode = await findLeadingOperatorNode(store);
  const outcome = predictFailureImpact(situation, situation.state, found.lost, { leadingNode });
  const nodes = view.swarm?.nodes ?? [];
  const neighbours = await findColocatedServers(store, cluster, found.lost, nodes);
  ports.output.print(
    format === undefined
      ? formatFailureSimulation({ view, outcome, neighbours }, ports)
      : serializeOutput({ ...outcome, neighbours }, format),
  );
  await warnOfOtherServices(ports, (all) => describeDrainRisk(all, found.lost.nodes));
}

/**
 * Returns the node on which the operator leader runs, or null if there is no leader. The node is
 * taken from `LeaderRecord.holder`, which has the form `<node>-<36-character ID>`.
 */
async function findLeadingOperatorNode(store: Store): Promise<string | null> {
  const record = await store.read<LeaderRecord>(LEADER_RECORD_NAME);
  return record === null || record.value.released ? null : record.value.holder.slice(0, -37);
}

/** Returns other clusters' servers that would also be lost in the simulated node failure. */
async function findColocatedServers(
  store: Store,
  cluster: string,
  lost: FailureTargets,
  nodes: readonly ObservedNode[],
): Promise<readonly ColocatedServer[]> {
  const others = (await listClusterNames(store)).filter((name) => name !== cluster);
  const found = await Promise.all(
    others.map(async (name) => {
      const spec = await store.read<SpecRecord>(specRecordName(name));
      const state = await readState(store, name);
      if (spec === null) return [];
      return spec.value.spec.servers.flatMap(({ name: server, node }) => {
        const place = resolveNode(node, nodes);
        const isThere = 'nodeId' in place && lost.nodes.includes(place.nodeId);
        const isPrimary = state?.value.primary === server;
        return isThere ? [{ cluster: name, server, isPrimary }] : [];
      });
    }),
  );
  return found.flat();
}
