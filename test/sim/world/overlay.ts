/** Carries the probes of the production overlay monitor over the simulated network. */
import { type OverlayMonitorPorts } from '../../../src/operator/overlay-monitor';
import { type SimProcess } from '../kernel/process';
import { type World } from './world';

export type OverlayTransport = Pick<OverlayMonitorPorts, 'listOperators' | 'send' | 'isReachable'>;

const CONNECT_TIMEOUT_MS = 700;
const LATENCY_MS = 1;
const LIST_MS = 10;
const LIST_TIMEOUT_MS = 5_000;

export function overlayTransportOf(world: World, process: SimProcess): OverlayTransport {
  const { network, raft, swarm } = world;
  const { host } = process;
  const own = swarm.nodes.find(({ hostname }) => hostname === host)!.address;
  const nodeAt = (address: string) =>
    world.node(swarm.nodes.find((node) => node.address === address)!.hostname);
  return {
    // Like the probes, this draws no random numbers, so it does not shift the timing of other calls.
    listOperators: () =>
      new Promise((resolve, reject) => {
        const running = swarm.nodes
          .filter(({ isManager, state }) => isManager && state === 'ready')
          .filter(({ lacksOperator }) => lacksOperator !== true)
          .map(({ hostname, address }) => ({ node: hostname, address }));
        if (raft.isServing(host)) process.after(LIST_MS, () => resolve(running));
        else process.after(LIST_TIMEOUT_MS, () => reject(new Error('the Swarm has no leader')));
      }),
    send: (address, probe) => {
      const { name, operator } = nodeAt(address);
      const channel = probe.isFullSize ? 'full-probe' : 'small-probe';
      if (operator === null || !network.delivers(channel, host, name)) return;
      operator.process.after(LATENCY_MS, () => operator.overlay.receive(own, probe));
    },
    isReachable: (address) => {
      const { name, isPowered } = nodeAt(address);
      const isAnswered =
        isPowered &&
        network.delivers('small-probe', host, name) &&
        network.delivers('small-probe', name, host);
      const delayMs = isAnswered ? LATENCY_MS : CONNECT_TIMEOUT_MS;
      return new Promise((resolve) => process.after(delayMs, () => resolve(isAnswered)));
    },
  };
}
