/** `pgswarm logs`: fetches the logs of servers and endpoints from any node through a Swarm manager. */
import { isEndpointService, serviceName } from '../../core/base/names';
import { readActiveSpec } from '../cluster';
import { formatLogLine } from '../text/log-lines';
import { readCheckedLog, streamServiceLog } from '../operator/log-stream';
import { type CliPorts } from '../ports';
import { requireServer } from '../servers';

export interface LogsOptions {
  readonly follow?: boolean;
  readonly tail: number;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  server: string | undefined,
  { follow: isFollowed = false, tail }: LogsOptions,
): Promise<void> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  const servers = server === undefined ? spec.servers : [requireServer(spec, server)];
  const hasEndpoints = server === undefined && spec.endpoint !== undefined;
  const { services = [] } = hasEndpoints ? await ports.connect().observe(cluster) : {};
  const endpoints = services.map(({ name }) => name).filter(isEndpointService);
  const names = [
    ...servers.map(({ name }) => name),
    ...endpoints.map((name) => name.slice(serviceName(cluster, '').length)),
  ];
  const width = Math.max(...names.map(({ length }) => length));
  const { paint, isTerminal } = ports.output;
  const show = async (name: string): Promise<void> => {
    // Omit the prefix when output is redirected, so that each line remains valid JSON. The JSON
    // already includes the server name.
    const prefix = names.length > 1 && isTerminal ? `${paint('strong', name.padEnd(width))}  ` : '';
    const service = serviceName(cluster, name);
    const print = (line: string): void =>
      ports.output.print(prefix + (isTerminal ? formatLogLine(line, paint) : line));
    if (isFollowed) await streamServiceLog(ports, service, { isFollowed, tail }, print);
    else (await readCheckedLog(ports, service, tail)).forEach(print);
  };
  await Promise.all(names.map(show));
}
