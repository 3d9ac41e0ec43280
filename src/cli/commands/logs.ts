/** `pgswarm logs`: fetches the logs of servers and endpoints from any node through a Swarm manager. */
import { isEndpointService, serviceName } from '../../core/base/names';
import { readActiveSpec } from '../cluster';
import { EXIT_SUCCESS, type ExitCode } from '../exit';
import { formatLogLine } from '../text/log-lines';
import { readServiceLog, streamServiceLog } from '../operator/log-stream';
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
  options: LogsOptions,
): Promise<ExitCode> {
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
  const show = (name: string): Promise<void> =>
    showLog(ports, cluster, { name, label: names.length > 1 ? name.padEnd(width) : null, options });
  await Promise.all(names.map(show));
  return EXIT_SUCCESS;
}

interface ServerLogOptions {
  readonly name: string;
  /** Prefix for each line, or null if only one server is shown. */
  readonly label: string | null;
  readonly options: LogsOptions;
}

async function showLog(
  ports: CliPorts,
  cluster: string,
  { name, label, options }: ServerLogOptions,
): Promise<void> {
  const { output } = ports;
  const { paint, isTerminal } = output;
  // Omit the prefix when output is redirected, so that each line remains valid JSON. The JSON
  // already includes the server name.
  const prefix = label === null || !isTerminal ? '' : `${paint('strong', label)}  `;
  const { follow: isFollowed = false, tail } = options;
  const service = serviceName(cluster, name);
  const print = (line: string): void =>
    output.print(prefix + (isTerminal ? formatLogLine(line, paint) : line));
  if (isFollowed) await streamServiceLog(ports, service, { isFollowed, tail }, print);
  else (await readServiceLog(ports, service, tail)).forEach(print);
}
