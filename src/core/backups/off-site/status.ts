/** Computes the status of the off-site copy and evaluates the OffSiteCopy condition. */
import { selectBaseBackups } from '../archive/backups';
import { type OffSiteReport } from '../../model/protocol';
import { type ServerView, type ClusterView } from '../../model/situation';
import { hasPlaceholder } from '../../swarm/storage/archive-disk';
import { hasServiceDrifted } from '../../swarm/services/drift';
import { chooseOffSiteUploader, hasUnmarkedVolume, isUploadSuspended } from './uploader';
import { isDamagedEarlierDump, listSuspectParts } from './known-damage';
import { findUnresolvedDrillFailure } from './drill-finding';
import {
  type OffSiteStoreReport,
  type OffSiteCatalogue,
  type StoredOffSite,
} from '../../model/protocol/off-site-report';
import { OFF_SITE_VOLUME_MARKER } from '../../base/names';
import { type Reason } from '../../base/reasons';
import { formatRoundedDuration } from '../../model/evidence';

/** The status of the off-site copy. */
export interface OffSiteStatus {
  /** The server responsible for uploads, or null if no server reports an upload status. */
  readonly server: string | null;
  /** The number of WAL files and backups waiting to be uploaded, or null if unknown. */
  readonly waiting: number | null;
  /**
   * How long the oldest pending WAL has been waiting to be uploaded, or null if no WAL is known to
   * be pending.
   */
  readonly behindMs: number | null;
  /** The number of complete, readable backups in the store, or null if unknown. */
  readonly backups: number | null;
  readonly problem: string | null;
  /** Describes the backup upload that is in progress, if any. */
  readonly progress?: string;
  /**
   * The off-site recovery point (ISO 8601). All commits acknowledged before this time can be
   * restored from the off-site store. Null if the recovery point is unknown or the copy cannot be
   * restored.
   */
  readonly restorableUntil?: string | null;
  /** When the last complete listing of the store started (ISO 8601). */
  readonly listedAt?: string | null;
  /**
   * Whether old encryption keys are still needed. Null if this is unknown or the secret has no old
   * keys.
   */
  readonly oldKeysNeeded?: boolean | null;
  /** Problems that do not prevent a restore of the latest state. */
  readonly warnings?: readonly string[];
}

export interface OffSiteProblem {
  readonly reason: Reason;
  readonly because: string;
  /**
   * Set if the state of the off-site copy is unknown. This is normal for a short time after a
   * switchover or failover, so a grace period applies.
   */
  readonly isUnknown?: true;
}

const FAILING_AFTER_MS = 60_000;
const MAX_UPLOAD_LAG_MS = 2 * 60_000;

const UNKNOWN = {
  waiting: null,
  behindMs: null,
  backups: null,
  restorableUntil: null,
  listedAt: null,
  oldKeysNeeded: null,
  warnings: [],
} as const;

/**
 * Returns the `offSite` field of the cluster status, or an empty object if no off-site copy is
 * configured.
 */
export function buildOffSiteStatus(view: ClusterView): { readonly offSite?: OffSiteStatus } {
  if (view.spec.archive.remote === undefined) return {};
  const uploader = findUploader(view);
  const remote = uploader?.report?.remote;
  const detectedProblem = findOffSiteProblem(view)?.because ?? null;
  if (uploader === undefined || remote === undefined) {
    return { offSite: { server: null, ...UNKNOWN, problem: detectedProblem } };
  }
  const problem = findVolumeProblem(view)?.because ?? remote.problem?.message ?? detectedProblem;
  const contents = contentsOf(view, uploader, remote);
  const progress = remote.progress === undefined ? {} : { progress: remote.progress };
  return { offSite: { server: uploader.name, ...UNKNOWN, ...contents, ...progress, problem } };
}

function contentsOf(
  view: ClusterView,
  uploader: ServerView,
  { waiting, behindMs, backups, store }: OffSiteReport,
): Partial<OffSiteStatus> {
  if (store === undefined) return waiting === null ? {} : { waiting, behindMs, backups };
  const ageMs = store.listingAgeMs + view.nowMs - (uploader.lastSeenMs ?? view.nowMs);
  const listedAt = new Date(Date.parse(view.situation.now) - ageMs).toISOString();
  if (isStale(store) || hasUnmarkedVolume(uploader)) return { waiting, behindMs, listedAt };
  const { warnings } = store;
  const restorableUntil = findDrillProblem(view) === null ? store.restorableUntil : null;
  const oldKeysNeeded = areOldKeysNeeded(view, store);
  return { waiting, behindMs, backups, restorableUntil, listedAt, oldKeysNeeded, warnings };
}

function areOldKeysNeeded(
  view: ClusterView,
  { oldKeyItems, obstacle, loss }: OffSiteStoreReport,
): boolean | null {
  if (oldKeyItems === null) return null;
  // A server that is still running with the previous secret could become the uploader and encrypt
  // new objects with the old key.
  if (oldKeyItems > 0 || view.servers.some((each) => hasServiceDrifted(each, view))) return true;
  // After a change of store, the previous one has the only backups. A damaged one may yet be repaired.
  return obstacle?.reason === 'NoBackup' || loss !== undefined ? null : false;
}

/**
 * Returns the current problem with the off-site copy. Returns null if the copy is known to be
 * restorable and up to date, or if there is nothing to upload.
 */
export function findOffSiteProblem(view: ClusterView): OffSiteProblem | null {
  if (view.spec.archive.remote === undefined || view.state.systemIdentifier === null) return null;
  if (isUploadSuspended(view.spec)) {
    const because =
      'uploads are suspended in this restored cluster; if no other cluster with this name still uses the store, set bootstrap.restore.upload to true';
    return { reason: 'RestoreSource', because };
  }
  return findDrillProblem(view) ?? findVolumeProblem(view) ?? findUploaderProblem(view);
}

/**
 * Docker silently creates a local volume on a node that lacks the named one, and binds a directory
 * even if no share is mounted on it. A command on that node would mark the substitute.
 */
function findVolumeProblem({ servers, spec }: ClusterView): OffSiteProblem | null {
  const volume = spec.archive.remote?.volume;
  const names = servers.filter((each) => hasPlaceholder(each, 'offSite')).map(({ name }) => name);
  const nodes = servers.filter(hasUnmarkedVolume).map(({ name, nodeName }) => nodeName ?? name);
  if (volume === undefined || names.length + nodes.length === 0) return null;
  const because =
    names.length > 0
      ? `Docker could not mount the volume ${volume} for ${names.join(', ')}; pgswarm restarts each server once its node can mount the volume`
      : `the volume ${volume} has no marker file on ${nodes.join(', ')}, so it may be a local substitute. If the file server has that file, drain the node, create the volume again or mount its storage, and activate the node. Otherwise, run this on the file server, in the volume's directory: touch ${OFF_SITE_VOLUME_MARKER}`;
  return { reason: 'RemoteFailed', because };
}

function findDrillProblem(view: ClusterView): OffSiteProblem | null {
  const { state, spec } = view;
  const checkedId = findUploader(view)?.report?.remote?.store?.checkedDrill;
  const isChecked = checkedId === listSuspectParts(state)?.id;
  const { unchecked } = state.offSiteDamage ?? {};
  if (unchecked !== undefined && !isChecked) {
    return { reason: 'RemoteDamaged', because: `a download found that ${unchecked}` };
  }
  return findUnresolvedDrillFailure(state.offSiteFinding, isChecked, spec.cluster);
}

function findUploaderProblem(view: ClusterView): OffSiteProblem | null {
  const uploader = findUploader(view);
  if (uploader?.report == null) {
    return unknown(
      'UploaderSilent',
      'the server responsible for off-site uploads is not reporting its status',
    );
  }
  const { name, report } = uploader;
  const { remote } = report;
  if (remote === undefined) {
    return unknown('UploaderSilent', `${name} has not started uploading the off-site copy`);
  }
  const failure = failureOf(name, remote);
  if (failure?.reason === 'RemoteSecretUnusable' && hasServiceDrifted(uploader, view)) {
    return {
      ...failure,
      because: `${name} cannot use the store with its current secret, and is waiting for its update`,
    };
  }
  if (failure !== null) return failure;
  if (remote.store !== undefined) {
    return withRecentError(findStoreProblem(view, remote.store, remote), remote);
  }
  return withRecentError(
    unknown('NotVerified', `${name} has not verified the contents of the off-site store yet`),
    remote,
  );
}

/** A recent error is not reported separately yet, but is the likely cause of an unknown state. */
const withRecentError = (
  found: OffSiteProblem | null,
  { problem }: OffSiteReport,
): OffSiteProblem | null =>
  found?.isUnknown === true && problem !== null
    ? { ...found, because: `${found.because}: ${problem.message}` }
    : found;

function failureOf(server: string, { problem }: OffSiteReport): OffSiteProblem | null {
  if (problem === null || problem.forMs < FAILING_AFTER_MS) return null;
  const because = `off-site uploads from ${server} have been failing for ${formatRoundedDuration(problem.forMs)}: ${problem.message}`;
  return { reason: problem.reason, because };
}

function findStoreProblem(
  view: ClusterView,
  store: OffSiteStoreReport,
  remote: OffSiteReport,
): OffSiteProblem | null {
  const { obstacle, restorableUntil } = store;
  if (isStale(store)) {
    const because = `the list of objects in the off-site store was last refreshed ${formatRoundedDuration(store.listingAgeMs)} ago`;
    return { reason: 'ListingStale', because };
  }
  if (obstacle !== null) {
    const { reason, message } = obstacle;
    if (reason === 'HistoryMissing' || reason === 'NotVerified') {
      return unknown(reason, `the off-site copy does not have the current state yet: ${message}`);
    }
    const hint = reason === 'NoBackup' ? `. ${describeNextBackup(view, remote)}` : '';
    return { reason, because: `the off-site copy cannot be restored: ${message}${hint}` };
  }
  if (restorableUntil === null) {
    return unknown('NotVerified', 'the off-site copy has not caught up with the primary yet');
  }
  const behindMs =
    store.restorableAgeMs ?? Date.parse(view.situation.now) - Date.parse(restorableUntil);
  if (behindMs < MAX_UPLOAD_LAG_MS) {
    const dump = store.earlier?.backups.find(({ id }) => isDamagedEarlierDump(view.state, id));
    const loss = store.loss ?? (dump && `backup ${dump.id} is damaged`);
    const because = `the off-site store has lost an older recovery point: ${loss ?? ''}`;
    return loss === undefined ? null : { reason: 'RecoveryPointLost', because };
  }
  const because = `the off-site copy may be missing commits from the last ${formatRoundedDuration(behindMs)}`;
  return { reason: 'FarBehind', because };
}

function describeNextBackup(
  { spec, state, servers }: ClusterView,
  { problem, progress, waitingBackups, backups }: OffSiteReport,
): string {
  if (problem !== null) return `The last upload failed: ${problem.message}`;
  if (progress !== undefined || waitingBackups !== undefined) return 'A backup is being uploaded';
  if (
    servers.some(({ report }) => selectBaseBackups(report?.backups ?? []).length > 0) &&
    backups === 0
  ) {
    return 'A backup is waiting to be uploaded';
  }
  return state.backup === null
    ? `To take a backup, run: pgswarm backup ${spec.cluster}`
    : 'A backup is in progress';
}

/**
 * Returns the server that performs the off-site uploads. After a different server has been chosen,
 * the previous uploader is returned until the new one reports an upload status.
 */
function findUploader(view: ClusterView): ServerView | undefined {
  const assigned = view.servers.find(({ name }) => name === chooseOffSiteUploader(view));
  return [assigned, ...view.servers].find((each) => each?.report?.remote !== undefined) ?? assigned;
}

const isStale = (store: OffSiteStoreReport): boolean => store.listingAgeMs > store.listingMaxAgeMs;

const unknown = (reason: Reason, because: string): OffSiteProblem => ({
  reason,
  because,
  isUnknown: true,
});

/** Returns the uploader's view of the store, or null unless it is known and recent. */
export function findOffSiteStore(view: ClusterView): OffSiteStoreReport | null {
  if (view.spec.archive.remote === undefined) return null;
  const store = findUploader(view)?.report?.remote?.store;
  return store === undefined || isStale(store) ? null : store;
}

export const findOffSiteCatalogue = (view: ClusterView): OffSiteCatalogue | null =>
  findOffSiteStore(view)?.catalogue ?? null;

export function describeStoredOffSite(view: ClusterView): {
  readonly storedOffSite?: StoredOffSite;
} {
  const isTrusted = findDrillProblem(view) === null && !hasUnmarkedVolume(findUploader(view));
  const catalogue = isTrusted ? findOffSiteCatalogue(view) : null;
  if (view.spec.archive.remote?.retention === undefined || catalogue === null) return {};
  const { ids = [], inventory, tierBackups } = catalogue;
  return { storedOffSite: { ids, inventory, ...(tierBackups && { tierBackups }) } };
}
