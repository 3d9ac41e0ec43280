/**
 * Formats a cluster's status for an 80-column terminal. The current state comes first, followed by
 * any problems.
 */
import { selectBestRecoveryWindow } from '../../core/backups/archive/window-report';
import { type RecoveryWindowPoint } from '../../core/model/types/archive';
import { describeCommit } from '../../core/reconcile/git/source';
import { formatOffSiteSummary } from '../../core/backups/off-site/summary';
import { formatRestoreOutcome } from '../../core/backups/restore/scratch-restore';
import { type ScratchRestoreResult } from '../../core/model/types/restore';
import { formatDuration } from '../../core/base/quantities';
import { type LastRoleChange, type PromotionRequest } from '../../core/model/state';
import {
  type ClusterPhase,
  type ServerStatus,
  type ClusterStatus,
  type SyncReplicationStatus,
} from '../../core/reporting/status';
import { formatConditions } from './condition-text';
import { formatDataLossHistory, summarizeDataLoss } from './data-loss-text';
import { wrapText, formatTable, type TextStyler, type TextStyle } from './output';
import { formatAge, formatByteCount } from './quantity-text';
import { describeEndpoint, describeLoad } from '../../core/swarm/endpoint/status';
import { formatCount } from '../../core/base/plural';
import { formatImport } from './import-text';
import { formatMajorUpgrade } from './major-upgrade-text';
import { formatOperations } from './operation-text';
import { describeBlockedReplay } from './replication-text';

export interface StatusView {
  readonly status: ClusterStatus;
  /** The error that prevented fetching the server reports from the operator, or null on success. */
  readonly operatorError: string | null;
}

/** Formats the full status of one cluster. */
export function formatClusterStatus(
  { status, operatorError }: StatusView,
  now: Date,
  paint: TextStyler,
): string {
  const problems = formatConditions(status, now, paint);
  return [
    header(status, paint),
    '',
    serverTable(status, paint),
    ...(problems.length === 0 ? [] : ['', ...problems]),
    ...paragraph(remarks(status, now)),
    ...paragraph(formatOperations(status)),
    ...paragraph(formatImport(status)),
    ...paragraph(formatMajorUpgrade(status)),
    ...paragraph([
      ...(status.lastChange === null ? [] : [changeText(status.lastChange, now)]),
      ...formatDataLossHistory(status, now),
    ]),
    ...(operatorError === null ? [] : ['', paint('warn', wrapText(operatorError, 0))]),
  ].join('\n');
}

/** Wraps the lines and prepends a blank line. Returns an empty list if there are no lines. */
const paragraph = (lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : ['', ...lines.map((line) => wrapText(line, 2).trimStart())];

/**
 * Returns the informational lines of the status output, which cover topics such as pending
 * requests, replication, archiving and backups.
 */
function remarks(status: ClusterStatus, now: Date): readonly string[] {
  const { cluster, pause, request, synchronous, rehearsalUnderWay, lastDrill } = status;
  return [
    ...(status.endpoints.length === 0 ? [] : [`endpoint: ${status.endpoints.join(', ')}`]),
    ...sourceText(status, now),
    ...versionText(status),
    ...upgradeText(status),
    ...(pause === null
      ? []
      : [
          `paused by ${pause.by} ${formatAge(pause.since, now)} ago; resume with: pgswarm resume ${cluster}`,
        ]),
    ...(request === null ? [] : [requestText(request, now)]),
    ...(synchronous === null ? [] : [synchronousText(synchronous)]),
    ...upstreamText(status),
    ...describeBlockedReplay(status.servers),
    ...connectionsText(status),
    ...endpointLoadText(status),
    ...swarmLeadText(status),
    ...recoveryText(status, now),
    ...archivesText(status),
    ...(status.offSite === undefined ? [] : [`off-site: ${formatOffSiteSummary(status.offSite)}`]),
    ...subscriptionsText(status),
    ...(status.unsafeSlots ?? []).map(
      ({ name, missingOn }) =>
        `slot ${name}: not safe for failover because it is not synchronized to ${missingOn.join(', ')}`,
    ),
    ...(status.backupUnderWay === null ? [] : [status.backupUnderWay]),
    ...(rehearsalUnderWay === null ? [] : [rehearsalUnderWay]),
    ...(lastDrill === null ? [] : [drillText(lastDrill, now)]),
  ];
}

const endpointLoadText = ({ endpointStatuses = [] }: ClusterStatus): readonly string[] =>
  endpointStatuses.flatMap(({ load, ...endpoint }) =>
    load === undefined || load.clients === 0
      ? []
      : [`${describeEndpoint(endpoint).replace(/^the /, '')}: ${describeLoad(load)}`],
  );

/** Shows the current upstream of each cascading standby. */
const upstreamText = ({ servers }: ClusterStatus): readonly string[] =>
  servers.flatMap(({ name, follows }) => {
    if (follows === undefined) return [];
    const why = follows.because === undefined ? '' : ` temporarily: ${follows.because}`;
    return [`${name} replicates from ${follows.server}${why}`];
  });

/** Connection usage is shown once it reaches this fraction of a server's limit. */
const CONNECTION_USAGE_THRESHOLD = 0.9;

const connectionsText = ({ cluster, servers }: ClusterStatus): readonly string[] =>
  servers.flatMap(({ name, connections }) => {
    const { used = 0, allowed = Infinity } = connections ?? {};
    if (used < CONNECTION_USAGE_THRESHOLD * allowed) return [];
    const hint =
      used < allowed ? '' : `; superusers can still connect: pgswarm psql ${cluster} --superuser`;
    return [`connections: ${used} of ${allowed} in use on ${name}${hint}`];
  });

/**
 * Shows the Git commit that the current spec came from, or the user who overrode the Git version
 * with `pgswarm apply`.
 */
function sourceText({ source, followed }: ClusterStatus, now: Date): readonly string[] {
  if (source.kind === 'git') {
    const { path, commit } = source;
    return [`from Git: ${describeCommit(commit)}, ${formatAge(commit.at, now)} ago, ${path}`];
  }
  if (followed === null || source.kind !== 'apply') return [];
  const { commit, path } = followed;
  return [
    `applied manually by ${source.by} ${formatAge(source.appliedAt, now)} ago, overriding ${path} in Git (${describeCommit(commit)})`,
  ];
}

/** Shows the PostgreSQL version, with the server names unless all servers report the same one. */
function versionText({ servers }: ClusterStatus): readonly string[] {
  const versions = [...new Set(servers.map(({ postgresVersion }) => postgresVersion))];
  const parts = versions.flatMap((version) => {
    if (version === undefined) return [];
    const names = servers
      .filter((each) => each.postgresVersion === version)
      .map(({ name }) => name);
    return versions.length === 1 ? version : `${version} on ${names.join(', ')}`;
  });
  return parts.length === 0 ? [] : [`PostgreSQL version: ${parts.join('; ')}`];
}

const upgradeText = ({ cluster, image, upgrade }: ClusterStatus): readonly string[] =>
  upgrade === undefined
    ? []
    : [
        `the servers run ${image ?? 'a different image'}, but the operator runs ${upgrade}; upgrade with: pgswarm upgrade ${cluster}`,
      ];

function drillText(drill: ScratchRestoreResult, now: Date): string {
  const verdict =
    drill.problem === null ? `passed, restored ${formatRestoreOutcome(drill)}` : 'failed';
  const from = drill.isRemote === true ? ' off-site' : '';
  return `last${from} restore drill: ${formatAge(drill.at, now)} ago on ${drill.server}, ${verdict}`;
}

const swarmLeadText = ({
  swarmLead: node,
  swarmLeadAdvice = '',
}: ClusterStatus): readonly string[] =>
  node === undefined
    ? []
    : [
        `failover: takes up to 20s longer if ${node} fails, because that node is also the Swarm leader. ${swarmLeadAdvice}`.trimEnd(),
      ];

/**
 * Formats the point-in-time recovery window. Each server's archive has its own window, and
 * `selectBestRecoveryWindow` chooses which one to show.
 */
function recoveryText({ cluster, servers }: ClusterStatus, now: Date): readonly string[] {
  const best = selectBestRecoveryWindow(
    servers.flatMap(({ archive }) => archive?.recoveryWindow ?? []),
  );
  if (best === null) return [];
  const { points, because } = best;
  if (points === null) {
    return [
      `point-in-time recovery: unavailable (${because ?? 'reason unknown'}); see pgswarm backups ${cluster}`,
    ];
  }
  const text = ({ at, lsn }: RecoveryWindowPoint): string =>
    at === null ? lsn : `${formatAge(at, now)} ago (${lsn})`;
  const gaps = because === null ? '' : `, with gaps`;
  // On an idle cluster, the last WAL is older than the end of the backup.
  const { earliest, latest } = points;
  const at = latest.at !== null && latest.at < (earliest.at ?? '') ? earliest.at : latest.at;
  return [`point-in-time recovery: from ${text(earliest)} to ${text({ ...latest, at })}${gaps}`];
}

/**
 * Archive lag below this threshold is not shown as an exact value, because the lag is sampled only
 * once a second.
 */
const ARCHIVE_LAG_THRESHOLD_MS = 5000;

function archivesText({ servers }: ClusterStatus): readonly string[] {
  const known = servers.flatMap(({ name, archive }) =>
    archive?.behindMs == null ? [] : [{ name, behindMs: archive.behindMs }],
  );
  if (known.length === 0) return [];
  const lagging = known.filter(({ behindMs }) => behindMs > ARCHIVE_LAG_THRESHOLD_MS);
  const current = `less than ${seconds(ARCHIVE_LAG_THRESHOLD_MS)} behind`;
  // Skip idle servers on shared storage, because they have no WAL to archive.
  const unknown = servers.filter(
    ({ archive, state }) => archive?.behindMs == null && state !== 'ready to take over',
  );
  const incomplete = listIncompleteArchives(servers);
  if (lagging.length + unknown.length + incomplete.length === 0) {
    return [`archives: all are ${current}`];
  }
  const phrases = [
    ...(lagging.length === 0
      ? known
          .filter(({ name }) => !incomplete.includes(name))
          .map(({ name }) => `${name} is ${current}`)
      : lagging.map(({ name, behindMs }) => `${name} is ${seconds(behindMs)} behind`)),
    ...incomplete.map((name) => `${name} is incomplete`),
    ...unknown.map(({ name }) => `the lag on ${name} is unknown`),
  ];
  return [`archives: ${phrases.join(', ')}`];
}

/**
 * Lists the servers whose archive has a gap or lacks a base backup that another archive has. Such
 * an archive cannot restore the cluster on its own, however recent its newest WAL is.
 */
function listIncompleteArchives(servers: ClusterStatus['servers']): readonly string[] {
  const hasBackup = servers.some(({ archive }) => archive?.recoveryWindow?.points != null);
  return servers.flatMap(({ name, archive }) => {
    // A server that has no WAL to archive, such as an idle one on shared storage, reports no lag.
    const window = archive?.behindMs == null ? null : archive.recoveryWindow;
    return window !== null && (window.isDisturbed || (hasBackup && window.points === null))
      ? name
      : [];
  });
}

/**
 * Summarizes each subscription. The cause of a stall is omitted here, because it is already printed
 * with the cluster's conditions.
 */
const subscriptionsText = ({ subscriptions = [] }: ClusterStatus): readonly string[] =>
  subscriptions.map(({ name, tables, copied, copiedBytes, lagBytes, ...each }) => {
    const { errors, problem, lacksSince } = each;
    const failed = errors === 0 ? '' : `, ${formatCount(errors, 'error')} so far`;
    if (problem !== null) return `subscription ${name}: stalled${failed}`;
    const size = copiedBytes === 0 ? '' : ` (${formatByteCount(copiedBytes)} in progress)`;
    const copy = copied === tables ? '' : `, ${copied} of ${tables} tables copied${size}`;
    const lag = lagBytes === null ? 'lag unknown' : `${formatByteCount(lagBytes)} behind`;
    const lack =
      lacksSince === undefined ? '' : ', may be missing changes after data loss in this cluster';
    return `subscription ${name}: ${lag}${copy}${failed}${lack}`;
  });

const seconds = (ms: number): string => formatDuration(Math.round(ms / 1000) * 1000);

function requestText({ to, by, at, acceptsLoss }: PromotionRequest, now: Date): string {
  const terms = acceptsLoss ? ' (data loss accepted)' : '';
  return `pending promotion: ${to}${terms}, requested by ${by} ${formatAge(at, now)} ago`;
}

function synchronousText({ wanted, guaranteed }: SyncReplicationStatus): string {
  const fact =
    guaranteed === null
      ? 'recent commits may have only one copy'
      : `every acknowledged commit is replicated to ${guaranteed}`;
  if (wanted === guaranteed) return `synchronous: ${fact}`;
  return `synchronous: ${fact}; changing to ${wanted ?? 'asynchronous replication'}`;
}

/** Formats a table with one row per cluster. */
export function formatClusterList(statuses: readonly ClusterStatus[], paint: TextStyler): string {
  const head = ['CLUSTER', 'PHASE', 'PRIMARY', 'SERVERS', 'TERM', 'GENERATION'];
  const rows = statuses.map((status) => [
    status.cluster,
    paint(PHASE_TONES[status.phase], status.phase),
    primaryText(status),
    `${status.servers.filter(isUp).length}/${status.servers.length}`,
    String(status.term),
    String(status.generation),
  ]);
  return formatTable(head, rows);
}

const PHASE_TONES: Readonly<Record<ClusterPhase, TextStyle>> = {
  Creating: 'warn',
  Switchover: 'warn',
  Failover: 'bad',
  Ready: 'good',
  Degraded: 'warn',
  Unavailable: 'bad',
  Paused: 'warn',
  Deleting: 'warn',
};

function header(status: ClusterStatus, paint: TextStyler): string {
  const { cluster, phase, term, timeline, generation } = status;
  const facts = [
    ...(status.plannedWork === undefined ? [] : [`planned: ${status.plannedWork}`]),
    `primary ${primaryText(status)}`,
    `term ${term}`,
    `timeline ${timeline ?? 'unknown'}`,
    `generation ${generation}`,
  ];
  // Non-breaking spaces keep each item on one line.
  const whole = facts.map((fact) => fact.replaceAll(' ', '\u00a0')).join(' · ');
  const line = `${paint('strong', cluster)}  ${paint(PHASE_TONES[phase], phase)}  ${whole}`;
  return wrapText(line, 2).trimStart().replaceAll('\u00a0', ' ');
}

const primaryText = ({ primary, declaredPrimary }: ClusterStatus): string =>
  primary === declaredPrimary ? primary : `${primary ?? 'none'} (declared ${declaredPrimary})`;

const isUp = ({ state }: ServerStatus): boolean =>
  /^(running|streaming|from the archive|ready to take over)/.test(state);

const STATE_COLUMN = 3;

function serverTable({ servers }: ClusterStatus, paint: TextStyler): string {
  const head = ['SERVER', 'ROLE', 'NODE', 'STATE', 'TL', 'LAG', 'ADDRESS'];
  const rows = servers.map((server) => [
    server.name,
    server.role ?? '-',
    server.node ?? '-',
    paint(stateTone(server), stateText(server)),
    String(server.timeline ?? '-'),
    server.lagBytes === null ? '-' : formatByteCount(server.lagBytes),
    server.address ?? '-',
  ]);
  return formatTable(head, rows, STATE_COLUMN);
}

const stateText = ({ state, nodeOutage, removed }: ServerStatus): string =>
  `${nodeOutage === undefined ? state : `node ${nodeOutage}`}${removed ? ', leaving' : ''}`;

function stateTone(server: ServerStatus): TextStyle {
  if (isUp(server)) return 'good';
  return server.state === 'unknown' ? 'bad' : 'warn';
}

function changeText(change: LastRoleChange, now: Date): string {
  const [what = '', ...facts] = describePrimaryChange(change);
  return `last change: ${[what, `${formatAge(change.at, now)} ago`, ...facts].join(', ')}`;
}

/** Returns phrases that describe a change of primary, its write downtime and its data loss. */
export function describePrimaryChange(change: LastRoleChange): readonly string[] {
  const { kind, from, to, writeGapMs, areCommitsWaiting } = change;
  const moved = from === null ? to : `${from} → ${to}`;
  const waitingNote =
    areCommitsWaiting === true ? ', commits are still waiting for a synchronous standby' : '';
  const gap =
    writeGapMs === null ? [] : [`write downtime ${Math.round(writeGapMs)} ms${waitingNote}`];
  const isFirst = kind === 'initialised' || kind === 'adopted';
  // Do not report data loss for a restore, which intentionally discards everything after the
  // recovery target. The discarded amount is shown in the data loss history.
  const lost = isFirst || kind === 'restore' ? [] : [summarizeDataLoss(change)];
  return [`${kind} ${moved}`, ...gap, ...lost];
}
