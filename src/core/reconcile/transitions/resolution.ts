/** Resolves a rollback once the user has chosen which server's data to keep. */
import { initialLeaseContract } from '../../availability/failover/contract';
import { syncStateForNewPrimary } from '../../availability/replication/sync-candidates';
import { getDataPosition, isPositionAhead, isWalEndReportPending } from '../../model/data-position';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import {
  describeSilence,
  getServerVolumeTag,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { cancelPendingWork } from './rollback';
import { commitStorageMove } from './storage';
import {
  findServerWithNewestData,
  hasClusterData,
  hasLaterSystem,
  hasSameSystem,
  nextTerm,
  getReportedTermHistory,
} from '../../availability/outdated-state/evidence';
import {
  appendTerm,
  containsTerm,
  latestTerm,
  getRecordTermHistory,
} from '../../availability/outdated-state/lineage';
import { type TermHistory } from '../../model/types/outdated-state';
import { adoptSystem } from './major-upgrade';

const MAX_DISCARDED_TERMS = 48;

/** Returns why the server cannot become the primary now, or null if it can. */
export function findRollbackResolutionBlocker(view: ClusterView, kept: ServerView): string | null {
  const { name, report } = kept;
  if (report === null) return describeSilence(kept);
  const { version = 0, installed = [version] } = report.majorUpgrade ?? {};
  if (!installed.includes(version) || (hasLaterSystem(kept, view) && report.problem !== null)) {
    return `${name} cannot run its data. Apply the current cluster file, so that it gets the right image`;
  }
  if (!hasClusterData(kept, view)) return `${name} has no usable data`;
  if (report.postgres.state !== 'stopped') return `PostgreSQL on ${name} has not stopped yet`;
  const active = view.servers.find(
    (each) =>
      each.report !== null &&
      (each.report.currentAssignment?.task !== 'stop' ||
        !['stopped', 'unknown'].includes(each.report.postgres.state)),
  );
  if (active !== undefined) return `PostgreSQL on ${active.name} has not stopped yet`;
  const reading = view.servers.find(isWalEndReportPending);
  return reading === undefined ? null : `${reading.name} is still reading its WAL`;
}

/** Lists the reasons why acknowledged commits could be lost if only this server's data is kept. */
export function listDataLossRisks(view: ClusterView, kept: ServerView): readonly string[] {
  const newest = findServerWithNewestData(view);
  const own = getDataPosition(kept);
  return view.servers.flatMap((server) => {
    const { name } = server;
    if (server === kept || hasNoData(server, view)) return [];
    const position = getDataPosition(server);
    if (position === null) return `the data on ${name} could not be examined`;
    if (server === newest) return `${name} has the newest data`;
    const mayBeAhead =
      own === null || server.report?.walEndLsn === undefined || isPositionAhead(position, own);
    return position.wasPrimary || mayBeAhead || !sharesHistory(server, kept, view)
      ? `${name} may have commits that ${kept.name} lacks`
      : [];
  });
}

/**
 * Whether the server has no data. An empty volume does not prove this while the server is moving to
 * new storage, because its data is still on the old volume.
 */
const hasNoData = ({ name, volume }: ServerView, { state }: ClusterView): boolean =>
  volume?.kind === 'empty' && state.storageMove?.server !== name;

/**
 * Marks `storageMove` as complete if the server already has data on its new volume, which a
 * rolled-back state record may not reflect. Otherwise, the server would return to its old volume if
 * it became the primary.
 */
function withCompletedMove(view: ClusterView): ClusterState {
  const { state, servers } = view;
  const { storageMove, volumes } = state;
  const server = servers.find(({ name }) => name === storageMove?.server);
  if (storageMove === null || server === undefined || !hasClusterData(server, view)) {
    return state;
  }
  const isOldVolume = getServerVolumeTag(server)?.volumeId === volumes[server.name]?.volumeId;
  return isOldVolume ? state : commitStorageMove(state, storageMove);
}

/**
 * Whether the two servers are known to have the same history: either both hold data from before the
 * rollback, or both continued from the rolled-back state.
 */
function sharesHistory(server: ServerView, kept: ServerView, view: ClusterView): boolean {
  const [own, other] = [getReportedTermHistory(server), getReportedTermHistory(kept)];
  if (own === undefined || other === undefined || !hasSameSystem(server, kept)) return false;
  if (latestTerm(own).id !== latestTerm(other).id) return false;
  if (view.state.rollback?.reason === 'StaleRecord') return true;
  const bootId = ({ lastReport }: ServerView): string | undefined =>
    lastReport?.ledger?.witnessed?.bootId;
  return server !== view.primary && kept !== view.primary && bootId(server) === bootId(kept);
}

/**
 * Lists the servers that must be recloned, reachable ones first. pg_rewind cannot repair them,
 * because after a rollback their WAL can differ even before the timeline fork.
 */
export function listServersToReclone(view: ClusterView, kept: ServerView): readonly string[] {
  if (usesSharedStorage(view)) return [];
  return (
    view.servers
      .filter((each) => each !== kept && !hasNoData(each, view))
      .filter((each) => !sharesHistory(each, kept, view))
      // The data of a different major version is replaced without a request.
      .filter((each) => !hasClusterData(each, view) || hasSameSystem(each, kept))
      .toSorted((a, b) => Number(a.report === null) - Number(b.report === null))
      .map(({ name }) => name)
  );
}

/**
 * Returns the updated cluster state, in which `kept` is the primary in a new, previously unused
 * term.
 */
export function resolveRollback(view: ClusterView, kept: ServerView, by: string): ClusterState {
  const { state, spec, servers } = view;
  if (state.rollback === null) throw new Error('there is no rollback to resolve');
  const [primary, term, at] = [kept.name, nextTerm(view), view.situation.now];
  const timelines = servers.map((each) => getDataPosition(each)?.timeline ?? 0);
  const request = { id: `resolve ${at}`, by, isRequired: true as const };
  const move = { from: state.primary ?? primary, to: primary, at };
  const override = {
    ...move,
    number: 1,
    declared: spec.primary,
    reason: `${by} selected it with pgswarm resolve`,
  };
  return {
    ...withSystemOf(kept, { ...view, state: cancelPendingWork(withCompletedMove(view)) }),
    term,
    primary,
    timeline: null,
    // Reread the password rotations from the database, because a rolled-back state record may be
    // missing some.
    inheritedPasswords: 'pending',
    lineage: resolvedLineage(view, kept, term),
    rollback: { ...state.rollback, forkAbove: Math.max(state.timeline ?? 0, ...timelines) },
    volumes: reportedVolumes(usesSharedStorage(view) ? [kept] : servers, view),
    contract: initialLeaseContract(view, primary),
    sync: syncStateForNewPrimary(view, primary),
    override: primary === spec.primary ? null : override,
    fenced: state.fenced.filter((name) => name !== primary),
    reclones: Object.fromEntries(listServersToReclone(view, kept).map((name) => [name, request])),
    lastChange: { kind: 'adopted', from: null, to: primary, at, writeGapMs: null, lostBytes: 0 },
  };
}

/** Records a major upgrade or undo that the state record lacks, and retires the other systems. */
function withSystemOf(kept: ServerView, view: ClusterView): ClusterState {
  const { state, servers, spec, situation } = view;
  const later = servers.filter((each) => hasLaterSystem(each, view));
  const systemIdentifier = getServerVolumeTag(kept)?.systemIdentifier;
  if (later.length === 0 || systemIdentifier === undefined) return state;
  const postgresVersion = kept.report?.majorUpgrade?.version ?? spec.postgres.version;
  const others = later.flatMap((each) => getServerVolumeTag(each)?.systemIdentifier ?? []);
  return adoptSystem(state, { systemIdentifier, postgresVersion }, others, situation.now);
}

function resolvedLineage(view: ClusterView, kept: ServerView, term: number): TermHistory {
  const record = getRecordTermHistory(view.state);
  const all = [record, ...view.servers.flatMap((each) => getReportedTermHistory(each) ?? [])];
  const base = getReportedTermHistory(kept) ?? record;
  const abandoned = all.flatMap(({ terms }) => terms.filter((each) => !containsTerm(base, each)));
  const ids = [...all.flatMap(({ discarded = [] }) => discarded), ...abandoned.map(({ id }) => id)];
  // Drop `afterRevision`, so that revisions that the user chose to discard do not trigger rollback
  // detection again.
  const earlier = base.terms.map(({ afterRevision: _, ...entry }) => entry);
  return {
    revision: Math.max(...all.map(({ revision }) => revision)) + 1,
    terms: appendTerm(earlier, { term, primary: kept.name }, { at: view.situation.now }),
    discarded: [...new Set(ids)].slice(-MAX_DISCARDED_TERMS),
  };
}

/**
 * Returns the volume IDs that the servers report. They replace those in the state record, which may
 * predate a reclone.
 */
const reportedVolumes = (
  servers: readonly ServerView[],
  view: ClusterView,
): ClusterState['volumes'] =>
  Object.fromEntries(
    servers.flatMap((server) => {
      const tag = hasClusterData(server, view) ? getServerVolumeTag(server) : null;
      return tag === null ? [] : [[server.name, { volumeId: tag.volumeId }]];
    }),
  );
