/** `pgswarm test-notification`: has the operator leader send a message to every webhook. */
import { EXIT_FAILURE, EXIT_SUCCESS, type ExitCode } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';

export async function run(ports: CliPorts): Promise<ExitCode> {
  const { output } = ports;
  const results = await queryLeaderWithRetry(ports, () =>
    ports.connect().operator.testNotifications(),
  );
  if (results.length === 0) output.print('Only a heartbeat is configured, so no message was sent.');
  for (const { receiver, error } of results) output.print(`${receiver}: ${error ?? 'delivered'}`);
  return results.every(({ error }) => error === null) ? EXIT_SUCCESS : EXIT_FAILURE;
}
