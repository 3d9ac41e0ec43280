/** `pgswarm status`: shows server roles, lag, term, problems and the last primary change. */
import { listClusterNames, loadCluster } from '../cluster';
import { EXIT_SUCCESS, type ExitCode } from '../exit';
import { serializeOutput, type OutputFormat } from '../text/output';
import { type CliPorts } from '../ports';
import { formatReplicationStatus } from '../text/replication-text';
import { formatClusterList, formatClusterStatus, type StatusView } from '../text/status-text';
import { describeGitPoll } from '../../core/git/poll';
import { findLastGitPoll } from '../operator/git-poll';

export interface StatusOptions {
  readonly output?: OutputFormat;
  readonly watch?: boolean;
  readonly replication?: boolean;
}

/** Polling interval for `--watch`. */
const WATCH_INTERVAL_MS = 2_000;

export async function run(
  ports: CliPorts,
  cluster: string | undefined,
  options: StatusOptions,
): Promise<ExitCode> {
  let shown: string | null = null;
  for (;;) {
    const text = await renderStatus(ports, cluster, options);
    if (options.watch !== true) ports.output.print(text);
    else if (ports.output.isTerminal) ports.output.redraw(text);
    else if (text !== shown) ports.output.print(text);
    shown = text;
    if (options.watch !== true || !(await ports.clock.pause(WATCH_INTERVAL_MS))) {
      return EXIT_SUCCESS;
    }
  }
}

async function renderStatus(
  ports: CliPorts,
  cluster: string | undefined,
  { output: format, replication = false }: StatusOptions,
): Promise<string> {
  const textOf = replication ? renderReplication : renderFullStatus;
  if (cluster !== undefined) {
    const view = await loadCluster(ports, cluster);
    return format === undefined ? textOf(ports, view) : serializeOutput(view.status, format);
  }
  const names = await listClusterNames(ports.connect().store);
  const views = await Promise.all(names.map((name) => loadCluster(ports, name)));
  const statuses = views.map(({ status }) => status);
  if (format !== undefined) return serializeOutput(statuses, format);
  const [only, ...others] = views;
  if (only === undefined) return await describeNoClusters(ports);
  if (others.length === 0) return textOf(ports, only);
  if (replication) return views.map((view) => textOf(ports, view)).join('\n\n');
  const silence = only.operatorError === null ? '' : `\n\n${only.operatorError}`;
  return formatClusterList(statuses, ports.output.paint) + silence;
}

async function describeNoClusters(ports: CliPorts): Promise<string> {
  const poll = await findLastGitPoll(ports);
  return poll === null
    ? 'No clusters found. Create one with: pgswarm apply -f FILE'
    : ['No clusters found.', ...describeGitPoll(poll)].join('\n');
}

const renderFullStatus = ({ output, now }: CliPorts, view: StatusView): string =>
  formatClusterStatus(view, now(), output.paint);

const renderReplication = ({ output }: CliPorts, { status, operatorError }: StatusView): string =>
  [
    formatReplicationStatus(status, output.paint),
    ...(operatorError === null ? [] : ['', operatorError]),
  ].join('\n');
