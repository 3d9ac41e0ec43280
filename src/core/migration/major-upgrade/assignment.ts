/** Adds the steps of a major upgrade to a server's assignment. */
import { type AssignedTask, type Assignment, type Report } from '../../model/protocol';
import { type ClusterView, type ServerView } from '../../model/situation';
import { hasRetiredArchiveExpired, isUndoneSystem } from '../../backups/earlier-systems/expiry';
import { type MajorUpgradeOrder, type UpgradeFollowUp } from '../../model/protocol/major-upgrade';
import {
  chooseDataRepair,
  hasSupersededData,
  hasUncommittedConversion,
} from '../../swarm/servers/superseded-data';
import { isRetiredSystem, isMajorUpgradeActive } from '../../model/major-upgrade-task';
import { findLinkOrder, isMakingUndoCopies } from './linking';
import { listSystemChanges } from '../../backups/earlier-systems/history';
import { POSTGRES_VERSIONS } from '../../swarm/images/build-config';
import { type RetentionSpec } from '../../model/spec/spec';
import { findOffSiteCatalogue } from '../../backups/off-site/status';
import { type Upstream } from '../../postgres/replication-types';
import { effectiveOffSiteRetention, withTiersAsWindow } from '../../backups/retention/off-site';
import { hasEarlierDump } from '../../backups/earlier-systems/earlier-backups';
import { listUsableBackups } from '../../backups/usable';

/** `upstream` returns the primary's connection details. */
export function withMajorUpgrade(
  assignment: Assignment,
  view: ClusterView,
  server: ServerView,
  upstream: () => Upstream,
): Assignment {
  const { state, situation } = view;
  const { kept, hasUndoCopy } = server.lastReport?.majorUpgrade ?? {};
  const hasKeptData = (kept ?? hasUndoCopy) !== undefined;
  const isConcerned = state.majorUpgrade !== null || state.retiredSystems.length > 0 || hasKeptData;
  if (!isConcerned || situation.record.deletion !== null) return assignment;
  if (state.majorUpgrade?.phase === 'undoing') {
    // The roll call proves that a report was sent after this order, and ends lease extensions.
    const rollCall = state.majorUpgrade.undo?.id ?? null;
    return {
      ...assignment,
      task: withMeasurement(stop('the major upgrade is being undone'), view, server),
      rollCall,
    };
  }
  const followUp = {
    ...buildUndoCopyOrder(view, server),
    ...buildFollowUp(assignment, view, server),
  };
  return {
    ...assignment,
    task: withMeasurement(
      findAttemptTask(assignment.task, view, server) ??
        findRepairTask(view, server, upstream) ??
        assignment.task,
      view,
      server,
    ),
    ...(Object.keys(followUp).length === 0 ? {} : { upgradeFollowUp: followUp }),
  };
}

const stop = (because: string, upgrade?: MajorUpgradeOrder): AssignedTask & { kind: 'stop' } => ({
  kind: 'stop',
  because,
  ...(upgrade === undefined ? {} : { upgrade }),
});

function withMeasurement(
  task: AssignedTask,
  { state }: ClusterView,
  { lastReport }: ServerView,
): AssignedTask {
  const volume = lastReport?.volume;
  const isOld =
    volume?.kind === 'tagged' &&
    volume.tag.systemIdentifier === state.majorUpgrade?.original?.systemIdentifier;
  return task.kind === 'stop' && isOld && task.upgrade?.step !== 'link'
    ? { ...task, measuresWal: true }
    : task;
}

function findAttemptTask(
  task: AssignedTask,
  { state: { majorUpgrade }, spec }: ClusterView,
  { name }: ServerView,
): AssignedTask | null {
  if (majorUpgrade?.attempt?.server !== name || isMakingUndoCopies(majorUpgrade)) return null;
  const { phase, to, attempt } = majorUpgrade;
  const target = { id: attempt.id, to, method: attempt.method };
  if (phase === 'preparing' && task.kind === 'primary') {
    return { ...task, upgrade: { step: 'prepare', ...target } };
  }
  if (phase !== 'converting') return null;
  const drainMs = spec.endpoint?.drainTimeoutMs;
  return {
    ...stop(`PostgreSQL is being upgraded to version ${to}`, { step: 'convert', ...target }),
    ...(drainMs === undefined ? {} : { drainMs }),
  };
}

function buildUndoCopyOrder(
  { state }: ClusterView,
  { name, lastReport }: ServerView,
): UpgradeFollowUp {
  if (!isMajorUpgradeActive(state)) {
    const { kept, hasUndoCopy } = lastReport?.majorUpgrade ?? {};
    return hasUndoCopy === true && kept === undefined ? { discardsUndoCopy: true } : {};
  }
  const { phase, attempt } = state.majorUpgrade ?? {};
  if (attempt?.linked?.includes(name) !== true) return {};
  const isStopNear = phase === 'converting' && name !== attempt.server;
  return phase === 'preparing' || isStopNear ? { undoCopy: { id: attempt.id, isStopNear } } : {};
}

/**
 * Superseded data is replaced only while the primary is running on the current data. Linking does not
 * wait for that, because the undo copy keeps the old data.
 */
function findRepairTask(
  view: ClusterView,
  server: ServerView,
  upstream: () => Upstream,
): AssignedTask | null {
  const [{ state, primary }, { name, lastReport }] = [view, server];
  const repair = chooseDataRepair(lastReport, state);
  if (repair === null || lastReport === null || state.systemIdentifier === null) return null;
  const because = 'the server has data from a different major version';
  if (state.fenced.includes(name)) return stop(because);
  const link = repair === 'replace' ? findLinkOrder(view, server) : null;
  if (link !== null) return stop(because, link);
  const isUrgent = name === state.primary || hasUncommittedConversion(lastReport, state);
  if (!isUrgent && primary?.asPrimary == null) return stop(because);
  return repair === 'revert'
    ? stop(because, { step: 'revert', systemIdentifier: state.systemIdentifier })
    : stop(because, { step: 'replace', from: upstream() });
}

function buildFollowUp(
  { copiesOffSite }: Assignment,
  view: ClusterView,
  { name, report }: ServerView,
): UpgradeFollowUp {
  const { state } = view;
  const { majorUpgrade: task, systemIdentifier } = state;
  if (report === null || systemIdentifier === null || hasSupersededData(report, state)) return {};
  const isUnfinished = task?.phase === 'upgraded' && task.warnings === undefined;
  const kept = report.majorUpgrade?.kept?.systemIdentifier;
  return {
    ...(isUnfinished && name === state.primary ? { finish: systemIdentifier } : {}),
    ...(task?.phase === 'starting' ? { defersRebuild: true } : {}),
    ...(kept !== undefined && isRetiredSystem(state, kept) ? { release: kept } : {}),
    ...describeHistory(view),
    ...decideOnArchives(view, copiesOffSite === true && isOffSiteCopyComplete(report)),
  };
}

function describeHistory({ state }: ClusterView): UpgradeFollowUp {
  const changes = listSystemChanges(state);
  if (changes.length === 0) return {};
  const isUpgraded = changes.some(
    ({ from, to }) => to === state.systemIdentifier && !isUndoneSystem(from, to),
  );
  return { changes, ...(isUpgraded ? { unrecordedFrom: Math.min(...POSTGRES_VERSIONS) } : {}) };
}

const isOffSiteCopyComplete = ({ remote, isOffSiteVolumeLocal }: Report): boolean =>
  isOffSiteVolumeLocal !== true &&
  remote?.waiting === 0 &&
  remote.store?.obstacle === null &&
  remote.store.restorableUntil !== null;

/** An archive is copied only once it is retired, because an undo would write to it again. */
function decideOnArchives(view: ClusterView, includesOffSite: boolean): UpgradeFollowUp {
  const expiry = listExpiredArchives(view, includesOffSite);
  const retained = view.state.retiredSystems
    .map(({ systemIdentifier }) => systemIdentifier)
    .filter((id) => expiry.expired?.includes(id) !== true);
  return retained.length === 0 ? expiry : { ...expiry, retained };
}

export function listExpiredArchives(view: ClusterView, includesOffSite: boolean): UpgradeFollowUp {
  const { state, spec, situation } = view;
  // While an upgrade can be undone, the current system's backups may yet become obsolete.
  if (state.retiredSystems.length === 0 || state.majorUpgrade?.original !== undefined) return {};
  const backups = listUsableBackups(view);
  const retired = state.retiredSystems.map((each) => ({
    ...each,
    hasDumps: each.hasDumps || hasEarlierDump(view, each.systemIdentifier),
    isUndone: isUndoneSystem(each.systemIdentifier, state.systemIdentifier),
  }));
  const listExpired = (
    current: typeof backups,
    rules: RetentionSpec,
    unlisted = 0,
  ): readonly string[] =>
    retired
      .filter((each) =>
        hasRetiredArchiveExpired({ ...each, unlisted }, current, rules, situation.now),
      )
      .map(({ systemIdentifier }) => systemIdentifier);
  const expired = listExpired(
    backups,
    spec.backup.retention,
    view.primary?.report?.majorUpgrade?.unreportedBackups,
  );
  if (expired.length === 0) return {};
  if (spec.archive.remote?.retention === undefined) {
    return { expired, retired, ...(includesOffSite ? { expiredOffSite: expired } : {}) };
  }
  // The last WAL of a replaced system is uploaded from its local archive.
  if (!view.servers.some(({ report }) => report !== null && isOffSiteCopyComplete(report))) {
    return {};
  }
  const expiredOffSite = listExpired(
    findOffSiteCatalogue(view)?.backups ?? [],
    withTiersAsWindow(effectiveOffSiteRetention(spec)),
  );
  return { expired, retired, ...(includesOffSite ? { expiredOffSite } : {}) };
}
