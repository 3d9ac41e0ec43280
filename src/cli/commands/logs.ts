/** `pgswarm logs`: fetches server logs from any node through a Swarm manager. */
import { serviceName } from '../../core/names';
import { type Spec } from '../../core/spec/spec';
import { readSpec } from '../cluster';
import { EXIT_SUCCESS, type ExitCode } from '../exit';
import { formatLogLine } from '../text/log-lines';
import { streamServiceLog } from '../operator/log-stream';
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
  const { spec } = (await readSpec(ports.connect().store, cluster)).value;
  const servers = server === undefined ? spec.servers : [requireServer(spec, server)];
  const width = Math.max(...servers.map(({ name }) => name.length));
  const show = (name: string): Promise<void> =>
    showLog(ports, spec, { name, label: servers.length > 1 ? name.padEnd(width) : null, options });
  await Promise.all(servers.map(({ name }) => show(name)));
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
  { cluster }: Spec,
  { name, label, options }: ServerLogOptions,
): Promise<void> {
  const { output } = ports;
  const { paint, isTerminal } = output;
  // Omit the prefix when output is redirected, so that each line remains valid JSON. The JSON
  // already includes the server name.
  const prefix = label === null || !isTerminal ? '' : `${paint('strong', label)}  `;
  const isFollowed = options.follow === true;
  const service = serviceName(cluster, name);
  await streamServiceLog(ports, service, { isFollowed, tail: options.tail }, (line) => {
    output.print(prefix + (isTerminal ? formatLogLine(line, paint) : line));
  });
}
