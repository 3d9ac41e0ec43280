/** `pgswarm top`: shows a server's connections, its oldest transactions, and who blocks whom. */
import { readActiveSpec, readState } from '../cluster';
import { createCommandError } from '../exit';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';
import { requireServer } from '../servers';
import { formatActivity } from '../text/activity-text';
import { serializeOutput, type OutputOptions } from '../text/output';
import { printOrWatch } from '../watch';

export interface TopOptions extends OutputOptions {
  readonly watch?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  chosen: string | undefined,
  { output: format, watch = false }: TopOptions,
): Promise<void> {
  const { store, operator } = ports.connect();
  const spec = await readActiveSpec(store, cluster);
  if (chosen !== undefined) requireServer(spec, chosen);
  const read = async (): Promise<string> => {
    const server = chosen ?? (await readState(store, cluster))?.value.primary ?? null;
    if (server === null) throw createCommandError('NoPrimary', `${cluster} has no primary yet.`);
    const activity = await operator.activity(cluster, server);
    return format === undefined
      ? formatActivity(server, activity)
      : serializeOutput({ server, ...activity }, format);
  };
  return printOrWatch(ports, watch, () => queryLeaderWithRetry(ports, read));
}
