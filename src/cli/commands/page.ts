/** `pgswarm page`: prints a link to the web UI, including the access token. */
import { EXIT_SUCCESS, createCommandError, type ExitCode } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';

export async function run(ports: CliPorts): Promise<ExitCode> {
  const { output } = ports;
  const access = ports.connect();
  const { port, token } = await queryLeaderWithRetry(ports, () => access.operator.page());
  // Pass an empty cluster name, because only the node list is needed.
  const { nodes } = await access.observe('');
  const [manager] = nodes.filter(({ isManager, state }) => isManager && state === 'ready');
  if (manager === undefined) {
    throw createCommandError('NoManager', 'No Swarm manager is ready. See: docker node ls');
  }
  // Put the token in the URL fragment. Browsers do not send the fragment, so the token stays out of
  // server and proxy logs.
  output.print(`http://${manager.address}:${port}/#token=${token}`);
  output.note(
    'Anyone with this link has read-only access to the status of all clusters. The page is available on every manager.',
  );
  return EXIT_SUCCESS;
}
