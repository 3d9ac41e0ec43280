/** `pgswarm page`: prints a login link for the web UI, and keeps a tunnel open if it needs one. */
import { once } from 'node:events';
import { findPublishedPort } from '../../core/swarm/installation/published-ports';
import { createCommandError } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { openPageTunnel } from '../page-tunnel';
import { type CliPorts } from '../ports';

export interface PageOptions {
  readonly tunnel?: boolean;
}

/** Browsers do not send the fragment, so the token stays out of server and proxy logs. */
const formatLink = (address: string, token: string): string => `http://${address}/#token=${token}`;

export async function run(ports: CliPorts, options: PageOptions): Promise<void> {
  const { output, signal } = ports;
  const access = ports.connect();
  const { port, token } = await queryLeaderWithRetry(ports, () => access.operator.page());
  const service = options.tunnel === true ? null : await access.installation().service();
  const published = service === null ? null : findPublishedPort(service.spec, port);
  if (published !== null) {
    output.print(formatLink(`${await findManager(ports)}:${published}`, token));
    output.note(
      'Anyone with this link has read-only access to the status of all clusters. The link uses plain HTTP. To connect through Docker instead, run: pgswarm page --tunnel',
    );
    return;
  }
  const tunnel = await openPageTunnel(
    port,
    () => access.operator.connectToPage(port),
    (message) => output.note(`Could not reach the web UI: ${message}`),
  );
  output.print(formatLink(tunnel.address, token));
  output.note('Open this link in a browser on this machine. Press Ctrl-C to close the tunnel.');
  if (!signal.aborted) await once(signal, 'abort');
  tunnel.close();
}

async function findManager({ connect }: CliPorts): Promise<string> {
  // Pass an empty cluster name, because only the node list is needed.
  const { nodes } = await connect().observe('');
  const manager = nodes.find(({ isManager, state }) => isManager && state === 'ready');
  if (manager !== undefined) return manager.address;
  throw createCommandError('NoManager', 'No Swarm manager is ready. See: docker node ls');
}
