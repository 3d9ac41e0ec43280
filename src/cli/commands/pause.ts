/** `pgswarm pause` and `resume`: suspend and resume the operator's actions on a cluster. */
import { readSpec } from '../cluster';
import { type CliPorts } from '../ports';
import { formatAge } from '../text/quantity-text';
import { submitRequest } from '../submit-request';

export async function runPause(ports: CliPorts, cluster: string): Promise<void> {
  const { output, connect } = ports;
  await readSpec(connect().store, cluster);
  const by = ports.user;
  const { before } = await submitRequest(ports, cluster, {
    verb: 'pause',
    message: `${by} paused the cluster`,
    operation: { kind: 'pause' },
    grant: (state) =>
      state.paused === null
        ? { ...state, paused: { since: ports.now().toISOString(), by } }
        : state,
  });
  if (before.paused === null) {
    output.print(`Cluster ${cluster} is paused. The operator will make no changes to it.`);
    output.print('The primary keeps running, but automatic failover is disabled.');
  } else {
    const age = formatAge(before.paused.since, ports.now());
    output.print(`Cluster ${cluster} was already paused by ${before.paused.by} ${age} ago.`);
  }
  output.print(`Resume with: pgswarm resume ${cluster}`);
}

export async function runResume(ports: CliPorts, cluster: string): Promise<void> {
  const { output, connect } = ports;
  await readSpec(connect().store, cluster);
  const { before } = await submitRequest(ports, cluster, {
    verb: 'resume',
    message: `${ports.user} resumed the cluster`,
    grant: (state) => (state.paused === null ? state : { ...state, paused: null }),
  });
  output.print(
    before.paused === null
      ? `Cluster ${cluster} is not paused.`
      : `Cluster ${cluster} resumed. To see what the operator is doing, run: pgswarm why ${cluster}`,
  );
}
