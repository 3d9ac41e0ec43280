/** `pgswarm status`: shows server roles, lag, term, problems and the last primary change. */
import { errorMessage, hasErrorCode } from '../../core/base/errors';
import { serviceName } from '../../core/base/names';
import { formatDirectReports } from '../text/direct-reports-text';
import { listClusterNames, loadCluster, type LoadedCluster } from '../cluster';
import { createCommandError } from '../exit';
import {
  describeMissingRecords,
  MISSING_RECORDS_REMEDY,
} from '../../core/reporting/doctor/lost-records';
import { serializeOutput, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { formatReplicationStatus } from '../text/replication-text';
import { formatClusterList, formatClusterStatus, type StatusView } from '../text/status-text';
import { describeGitPoll } from '../../core/reconcile/git/poll';
import { type Reason } from '../../core/base/reasons';
import { findLastGitPoll } from '../operator/git-poll';
import { printOrWatch } from '../watch';

export interface StatusOptions extends OutputOptions {
  readonly watch?: boolean;
  readonly replication?: boolean;
}

/** How long to wait for a new operator leader, without which every server is unknown. */
const NEW_LEADER_TIMEOUT_MS = 8_000;
const RETRY_INTERVAL_MS = 500;
const NO_QUORUM_CODES: readonly Reason[] = ['SwarmWithoutLeader', 'DockerTimeout'];

export async function run(
  ports: CliPorts,
  cluster: string | undefined,
  options: StatusOptions,
): Promise<void> {
  try {
    await printOrWatch(ports, options.watch === true, () => renderStatus(ports, cluster, options));
    if (cluster === undefined && options.watch !== true) await assertRecordsExist(ports, cluster);
  } catch (error) {
    if (hasErrorCode(error, 'UnknownCluster')) await assertRecordsExist(ports, cluster);
    const isWithoutQuorum = NO_QUORUM_CODES.some((code) => hasErrorCode(error, code));
    if (isWithoutQuorum && options.output === undefined) await printDirectReports(ports, cluster);
    throw error;
  }
}

async function assertRecordsExist(ports: CliPorts, cluster: string | undefined): Promise<void> {
  const access = ports.connect();
  const deployed = [...(await access.deployedClusters()).keys()];
  const recorded = await listClusterNames(access.store);
  const lost = deployed.filter((name) => name === (cluster ?? name) && !recorded.includes(name));
  if (lost.length === 0) return;
  throw createCommandError(
    'RecordsMissing',
    [...lost.map(describeMissingRecords), MISSING_RECORDS_REMEDY].join(' '),
  );
}

async function printDirectReports(ports: CliPorts, cluster: string | undefined): Promise<void> {
  const prefix = cluster === undefined ? 'pgswarm-' : serviceName(cluster, '');
  try {
    const all = await ports.connect().directReports((service) => service.startsWith(prefix));
    // The name of another cluster can start with this one's.
    const others = all
      .flatMap((each) => ('report' in each ? each.report.cluster : []))
      .filter((name) => cluster !== undefined && name.length > cluster.length);
    const reports = all.filter((each) =>
      'report' in each
        ? each.report.cluster === (cluster ?? each.report.cluster)
        : !others.some((name) => each.service.startsWith(serviceName(name, ''))),
    );
    if (reports.length > 0) ports.output.print(`${formatDirectReports(reports)}\n`);
  } catch (error) {
    ports.output.note(`Could not ask the servers directly: ${errorMessage(error)}`);
  }
}

async function load(ports: CliPorts, cluster: string): Promise<LoadedCluster> {
  const deadlineMs = ports.clock.monotonicMs() + NEW_LEADER_TIMEOUT_MS;
  for (;;) {
    const loaded = await loadCluster(ports, cluster);
    const isWorthWaiting =
      loaded.isLeaderChanging === true && ports.clock.monotonicMs() < deadlineMs;
    if (!isWorthWaiting || !(await ports.clock.pause(RETRY_INTERVAL_MS))) return loaded;
  }
}

async function renderStatus(
  ports: CliPorts,
  cluster: string | undefined,
  { output: format, replication = false }: StatusOptions,
): Promise<string> {
  const textOf = replication ? renderReplication : renderFullStatus;
  if (cluster !== undefined) {
    const view = await load(ports, cluster);
    return format === undefined ? textOf(ports, view) : serializeOutput(view.status, format);
  }
  const names = await listClusterNames(ports.connect().store);
  const views = await Promise.all(names.map((name) => load(ports, name)));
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
  await assertRecordsExist(ports, undefined);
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
