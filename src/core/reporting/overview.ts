/**
 * The data for the web UI: a summary of every cluster and the details of the selected cluster.
 */
import { getConditionSummary } from './conditions/summaries';
import { type Decision, type RuleFinding } from '../reconcile/decide';
import { formatOffSiteSummary } from '../backups/off-site/summary';
import { type ClusterEvent, type ClusterState } from '../model/state';
import { type ClusterPhase, type ServerStatus, type ClusterStatus } from './status';
import { describeSteps } from '../model/steps';
import { applicationNetworkName, endpointAlias } from '../base/names';
import { type ClusterView } from '../model/situation';
import { isMeasurementFresh } from '../model/evidence';
import { ACTIVITY_MEASUREMENT } from './conditions/activity';
import { type ServerActivity } from '../model/protocol';
import { publishRoleChange, type PublishedRoleChange } from './published';

export interface DashboardData {
  /** The current time on the operator leader, in ISO 8601 format. */
  readonly at: string;
  readonly clusters: readonly ClusterSummary[];
  /** Null if no cluster was requested or the requested one does not exist. */
  readonly cluster: ClusterDetail | null;
}

export interface ClusterSummary {
  readonly name: string;
  readonly phase: ClusterPhase;
  readonly primary: string | null;
  readonly servers: readonly ServerSummary[];
  /** The messages of all conditions with status `False` and of all warnings, except normal progress. */
  readonly troubles: readonly string[];
}

export type ServerSummary = Pick<
  ServerStatus,
  'name' | 'node' | 'role' | 'state' | 'streaming' | 'late' | 'lagBytes'
>;

export interface ClusterDetail extends ClusterStatus {
  /**
   * A short summary of each condition with status `False`, keyed by condition type.
   */
  readonly headlines: Readonly<Record<string, string>>;
  /** The primary's sessions; absent without a recent sample. */
  readonly activity?: ServerActivity;
  /** The names of the read-write endpoint for services in the Swarm. */
  readonly hostNames?: readonly { readonly name: string; readonly network: string }[];
  /** The cluster's recent events, oldest first. */
  readonly events: readonly ClusterEvent[];
  /** The role change in progress. */
  readonly change: PublishedRoleChange | null;
  /** The names of the current synchronous standbys. */
  readonly synchronousStandbys: readonly string[];
  /** The off-site status as text; null if no off-site copy is configured. */
  readonly offSiteSummary: string | null;
  /** Descriptions of the current decision's steps, in order. */
  readonly steps: readonly string[];
  /**
   * The other rules that matched, each with its explanation. The rule that made the decision is
   * excluded.
   */
  readonly findings: readonly Pick<RuleFinding, 'rule' | 'because'>[];
}

/** Builds a cluster's summary. `status` is null if the cluster has not been observed yet. */
export function buildClusterSummary(name: string, status: ClusterStatus | null): ClusterSummary {
  if (status === null) return { name, phase: 'Creating', primary: null, servers: [], troubles: [] };
  const { conditions, warnings, inProgress = [] } = status;
  const failed = conditions.filter((each) => each.status === 'False');
  const troubles = [...failed, ...warnings].filter(({ reason }) => !inProgress.includes(reason));
  return {
    name,
    phase: status.phase,
    primary: status.primary,
    servers: status.servers.map(({ name, node, role, streaming, late, lagBytes, ...rest }) => ({
      name,
      node,
      role,
      state: rest.nodeOutage === undefined ? rest.state : `node ${rest.nodeOutage}`,
      streaming,
      late,
      lagBytes,
    })),
    troubles: [...new Set(troubles.map(({ message }) => message))],
  };
}

export function buildClusterDetail(
  status: ClusterStatus,
  { events, change, sync }: ClusterState,
  { rule, steps, findings }: Pick<Decision, 'rule' | 'steps' | 'findings'>,
): ClusterDetail {
  return {
    ...status,
    headlines: buildConditionSummaries(status),
    events,
    change: change && publishRoleChange(change),
    synchronousStandbys: sync.wanted?.names ?? [],
    offSiteSummary: status.offSite === undefined ? null : formatOffSiteSummary(status.offSite),
    steps: describeSteps(steps),
    findings: findings.flatMap((each) =>
      each.rule === rule ? [] : [{ rule: each.rule, because: each.because }],
    ),
  };
}

/** Returns the details that the page shows in addition to the status and the state record. */
export function buildClientDetails({
  spec: { cluster, endpoint },
  primary,
}: ClusterView): Pick<ClusterDetail, 'activity' | 'hostNames'> {
  const report = primary?.asPrimary == null ? null : primary.report;
  const activity = isMeasurementFresh(report, ACTIVITY_MEASUREMENT) ? report?.activity : undefined;
  const own = { name: endpointAlias(cluster, 'rw'), network: applicationNetworkName(cluster) };
  const aliases = (endpoint?.networks ?? []).flatMap(({ name: network, aliases: names }) =>
    names.map((name) => ({ name, network })),
  );
  return {
    ...(activity === undefined ? {} : { activity }),
    hostNames: endpoint === undefined ? [] : [own, ...aliases],
  };
}

export const buildConditionSummaries = ({
  conditions,
}: Pick<ClusterStatus, 'conditions'>): Readonly<Record<string, string>> =>
  Object.fromEntries(
    conditions
      .filter(({ status }) => status === 'False')
      .map(({ type, reason }) => [type, getConditionSummary({ type, reason })]),
  );

/** An incremental update. Omitted fields are unchanged. */
export interface DashboardUpdate {
  readonly at: string;
  readonly clusters?: readonly ClusterSummary[];
  /** Replaces the cluster details entirely; null if the cluster no longer exists. */
  readonly cluster?: ClusterDetail | null;
  /** The fields that changed, if the same cluster is still selected. */
  readonly parts?: Partial<ClusterDetail>;
}

/**
 * Returns an incremental update that contains only what has changed since `before`. Updates are
 * usually small, because little changes apart from the lag and the time left on the lease.
 */
export function diffDashboardData(
  before: DashboardData | null,
  after: DashboardData,
): DashboardUpdate {
  const { at, clusters, cluster } = after;
  if (before === null) return after;
  return {
    at,
    ...(isSameJson(before.clusters, clusters) ? {} : { clusters }),
    ...diffCluster(before.cluster, cluster),
  };
}

function diffCluster(
  before: ClusterDetail | null,
  after: ClusterDetail | null,
): Pick<DashboardUpdate, 'cluster' | 'parts'> {
  if (before?.cluster !== after?.cluster) return { cluster: after };
  if (before === null || after === null) return {};
  // A partial update cannot remove a field, so a removal requires the complete details.
  const hasRemovedField = Object.keys(before).some((name) => !Object.hasOwn(after, name));
  return hasRemovedField ? { cluster: after } : { parts: pickChangedFields(before, after) };
}

function pickChangedFields(before: ClusterDetail, after: ClusterDetail): Partial<ClusterDetail> {
  const names = Object.keys(after) as (keyof ClusterDetail)[];
  const different = names.filter((name) => !isSameJson(before[name], after[name]));
  return Object.fromEntries(different.map((name) => [name, after[name]]));
}

const isSameJson = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);
