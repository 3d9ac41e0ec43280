/**
 * Delays all packets between the lab's nodes. Not every kernel has `netem`, so socat passes the
 * packets from a TUN device in each node to a relay in this process. Requires root and socat.
 */
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type Deployment } from '../../e2e/deployment';
import { docker } from '../../lab/docker';
import { waitFor } from '../../lab/shell';

const DEVICE = 'delay0';
const NODE_PORT = 7999;
/** SOL_SOCKET and SO_RCVBUFFORCE. With the default buffer, socat drops packets in every burst. */
const FORCE_RECEIVE_BUFFER = `1:33:${32 * 1024 ** 2}`;
/** The position of the destination address in an IPv4 header. */
const DESTINATION = [16, 20] as const;

/** Returns a function that removes the delay. */
export async function delayNetwork(
  deployment: Deployment,
  roundTripMs: number,
): Promise<() => void> {
  const { lab } = deployment;
  const addresses = lab.nodes().map((node) => lab.address(node));
  const relay = createSocket({ type: 'udp4', recvBufferSize: 8 * 1024 ** 2 });
  let isOpen = true;
  relay.on('message', (packet) => {
    const to = packet.subarray(...DESTINATION).join('.');
    if (addresses.includes(to)) {
      setTimeout(() => isOpen && relay.send(packet, NODE_PORT, to), roundTripMs / 2);
    }
  });
  await once(relay.bind(0, deployment.addressForNodes()), 'listening');
  const { address, port } = relay.address();
  const tunnels = await Promise.all(
    lab.nodes().map(async (node) => {
      const pid = await docker(lab.hostDocker, [
        'inspect',
        '--format',
        '{{.State.Pid}}',
        lab.container(node),
      ]);
      const ends = [
        `TUN,tun-name=${DEVICE},iff-no-pi,iff-up`,
        `UDP:${address}:${port},sourceport=${NODE_PORT},setsockopt-int=${FORCE_RECEIVE_BUFFER}`,
      ];
      return spawn('nsenter', ['--net', '--target', pid, 'socat', ...ends], { stdio: 'inherit' });
    }),
  );
  for (const node of lab.nodes()) {
    for (const peer of addresses.filter((each) => each !== lab.address(node))) {
      const route = ['ip', 'route', 'replace', peer, 'dev', DEVICE, 'src', lab.address(node)];
      await waitFor(`the tunnel on ${node}`, 10_000, async () =>
        (await lab.exec(node, route)).code === 0 ? true : undefined,
      );
    }
    await lab.exec(node, ['ip', 'link', 'set', DEVICE, 'txqueuelen', '20000']);
  }
  // The routes disappear together with the devices.
  return () => {
    for (const tunnel of tunnels) tunnel.kill();
    isOpen = false;
    relay.close();
  };
}
