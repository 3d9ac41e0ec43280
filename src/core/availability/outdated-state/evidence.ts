/** Detects rollbacks by comparing the servers' reports with the state record. */
import {
  getDataPosition,
  describeDataPosition,
  isPositionAhead,
  isWalEndReportPending,
  type DataPosition,
} from '../../model/data-position';
import { getServerVolumeTag, type ClusterView, type ServerView } from '../../model/situation';
import {
  checkRecordFreshness,
  latestTerm,
  getRecordTermHistory,
  type RecordFreshness,
} from './lineage';
import { type DetectedRollback, type RecordTermHistory } from '../../model/types/outdated-state';

/** The highest term that a server is known to have seen. */
function highestKnownTerm({ lastReport }: ServerView): number {
  const lineage = lastReport?.ledger?.lineage;
  const stored = lineage === undefined ? 0 : latestTerm(lineage).term;
  return Math.max(stored, lastReport?.currentAssignment?.term ?? 0);
}

/**
 * Checks whether a server's last report shows that the state record is outdated. The report's age
 * is irrelevant, because even an old report can prove a rollback.
 */
export function getRecordFreshness(
  { lastReport }: ServerView,
  { state }: ClusterView,
): RecordFreshness {
  if (lastReport?.volume.kind !== 'tagged') return 'current';
  // A major upgrade changes the system identifier but continues the term history, so the ledger of
  // a different system is still compared.
  const isSameSystem = lastReport.volume.tag.systemIdentifier === state.systemIdentifier;
  if (isSameSystem && (lastReport.currentAssignment?.term ?? 0) > state.term) return 'stale';
  const { ledger } = lastReport;
  return ledger === undefined
    ? 'current'
    : checkRecordFreshness(getRecordTermHistory(state), ledger.lineage);
}

export function detectRollback(view: ClusterView): DetectedRollback | null {
  const { servers, state, primary } = view;
  const witness = servers.find((server) => getRecordFreshness(server, view) === 'stale');
  if (witness !== undefined) {
    const evidence = `the cluster state in Swarm (term ${state.term}) is stale: it lacks changes that ${witness.name} saw in term ${highestKnownTerm(witness)}`;
    return { reason: 'StaleRecord', evidence };
  }
  return primary?.lastReport?.rolledBackInTerm === state.term
    ? createPrimaryRollbackFinding(primary)
    : null;
}

export function createPrimaryRollbackFinding(primary: ServerView): DetectedRollback {
  const evidence = `the data volume of the primary ${primary.name} was rolled back to an earlier state`;
  return { reason: 'PrimaryRolledBack', evidence };
}

/** Whether the server has the data of a major upgrade or undo that the state record lacks. */
export const hasLaterSystem = (server: ServerView, view: ClusterView): boolean =>
  (getServerVolumeTag(server)?.systemIdentifier ?? view.state.systemIdentifier) !==
    view.state.systemIdentifier && getRecordFreshness(server, view) === 'stale';

export const hasClusterData = (server: ServerView, view: ClusterView): boolean =>
  getServerVolumeTag(server)?.systemIdentifier === view.state.systemIdentifier ||
  hasLaterSystem(server, view);

export const hasSameSystem = (one: ServerView, other: ServerView): boolean =>
  getServerVolumeTag(one)?.systemIdentifier === getServerVolumeTag(other)?.systemIdentifier;

/** WAL positions are comparable only within one database system. Otherwise, the later term wins. */
function hasNewerData(one: PositionedServer, other: PositionedServer): boolean {
  if (!hasSameSystem(one.server, other.server)) {
    return highestKnownTerm(one.server) > highestKnownTerm(other.server);
  }
  // A primary wins a tie with its standby, because it also has the unlogged tables.
  return one.position.wasPrimary && !other.position.wasPrimary
    ? !isPositionAhead(other.position, one.position)
    : isPositionAhead(one.position, other.position);
}

interface PositionedServer {
  readonly server: ServerView;
  readonly position: DataPosition;
}

/**
 * Whether a server was promoted to a timeline that the state record lacks. Its ledger may not show
 * the promotion, because the ledger is written in the background and a crash can prevent the write.
 */
function hasUnrecordedPromotion(server: ServerView, { state, primary }: ClusterView): boolean {
  const position = getDataPosition(server);
  return (
    server !== primary &&
    position?.wasPrimary === true &&
    position.timeline > (state.timeline ?? Infinity)
  );
}

/**
 * Returns the reachable server with the most data from before the rollback, or null if there is
 * none. Servers that continued from the rolled-back state are ignored, because their terms,
 * timelines and LSNs may have overtaken the others.
 */
export function findServerWithNewestData(view: ClusterView): ServerView | null {
  const isWitness = (server: ServerView): boolean =>
    view.state.rollback?.reason === 'PrimaryRolledBack'
      ? server !== view.primary
      : getRecordFreshness(server, view) === 'stale' || hasUnrecordedPromotion(server, view);
  const [first, ...rest] = view.servers.flatMap((server) => {
    const position = getDataPosition(server);
    const isEligible = position !== null && hasClusterData(server, view) && isWitness(server);
    return isEligible ? [{ server, position }] : [];
  });
  if (first === undefined || view.servers.some(isWalEndReportPending)) return null;
  return rest.reduce((best, each) => (hasNewerData(each, best) ? each : best), first).server;
}

export function describeServerData(server: ServerView, view: ClusterView): string {
  if (server.report === null) return 'not responding';
  if (!hasClusterData(server, view)) return 'no usable data';
  const position = getDataPosition(server);
  if (position === null) return 'WAL position not yet known';
  const role = position.wasPrimary ? 'primary' : 'standby';
  const version = server.report.majorUpgrade?.version;
  const isMixed = version !== undefined && view.servers.some((each) => hasLaterSystem(each, view));
  return `last ran as ${role}, ${isMixed ? `PostgreSQL ${version}, ` : ''}${describeDataPosition(position)}`;
}

export const getReportedTermHistory = ({ lastReport }: ServerView): RecordTermHistory | undefined =>
  lastReport?.ledger?.lineage;

/** Returns a term number higher than any in the state record or the servers' reports. */
export const nextTerm = ({ state, servers }: ClusterView): number =>
  Math.max(state.term, ...servers.map(highestKnownTerm)) + 1;
