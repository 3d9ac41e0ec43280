/**
 * Chooses the server that uploads to the off-site store, preferring a streaming, non-delayed
 * standby with a healthy archive.
 */
import { listSuspectParts } from './known-damage';
import { hasDelayedReplay } from '../../model/delayed-standby';
import { isStreaming, type ServerView, type ClusterView } from '../../model/situation';
import { WAL_POSITION_MAX_AGE_MS } from './positions';
import { type UploadContext } from '../../model/protocol/off-site-report';
import { type Spec } from '../../model/spec/spec';
import { hasPlaceholder } from '../../swarm/storage/archive-disk';
import { isUnsupported } from '../../model/unsupported-servers';
import { isRestoringFromOwnBackup } from '../restore/bootstrap';

/**
 * How long a failure is tolerated before another server takes over the uploads. Switching is
 * expensive, because it requires a full listing of the store.
 */
const HANDOVER_AFTER_MS = 30_000;

function hasBrokenArchive({ report }: ServerView): boolean {
  const { failure, behindMs = 0 } = report?.archive ?? {};
  return (failure?.forMs ?? 0) >= HANDOVER_AFTER_MS || behindMs >= 2 * HANDOVER_AFTER_MS;
}

/** Nothing that such a server finds on the off-site volume is evidence of an off-site copy. */
export const hasUnmarkedVolume = (server: ServerView | undefined): boolean =>
  server?.report?.isOffSiteVolumeLocal === true;

/** Returns the name of the server that should upload, or null if there is nothing to upload. */
export function chooseOffSiteUploader(view: ClusterView): string | null {
  const { spec, servers, state } = view;
  if (spec.archive.remote === undefined || state.systemIdentifier === null) return null;
  if (isUploadSuspended(spec)) return null;
  const chosen = chooseAmongServers(view);
  const server = servers.find(({ name }) => name === chosen);
  // An unsupported server might write to the wrong place, or delete too much.
  return server !== undefined && isUnsupported(server) ? null : chosen;
}

/** Only the user knows whether the original of a restored cluster still writes to the same location. */
export const isUploadSuspended = (spec: Spec): boolean =>
  !(spec.bootstrap?.restore?.upload ?? !isRestoringFromOwnBackup(spec));

function chooseAmongServers(view: ClusterView): string | null {
  const { servers, state } = view;
  const standbys = servers.filter(
    (each) => !hasDelayedReplay(each.spec) && isStreaming(each, view),
  );
  const primary = servers.filter(({ name, report }) => name === state.primary && report !== null);
  const usable = [...standbys, ...primary].filter(
    (each) => !hasBrokenArchive(each) && !hasPlaceholder(each, 'offSite'),
  );
  // An unmarked volume still receives uploads, because it may be a copy from before 0.6.0.
  const healthy = usable.find((each) => !hasUnmarkedVolume(each)) ?? usable[0];
  return (healthy ?? standbys[0])?.name ?? state.primary;
}

/**
 * Builds the context for the uploader. It includes the primary's WAL position, because a standby
 * cannot otherwise distinguish an idle primary from stalled replication.
 */
export function buildUploadContext({
  spec,
  state,
  primary,
  situation,
  nowMs,
}: ClusterView): UploadContext {
  // A recreated cluster reuses its predecessor's UID, but may have a different WAL history. Send
  // `incarnation` instead, which is unique to this state record, so that the new cluster does not
  // inherit ownership of the off-site location.
  const clusterUid = state.incarnation ?? state.uid;
  const drill = listSuspectParts(state);
  const context = {
    clusterUid,
    ...(drill === undefined ? {} : { drill }),
    ...(isSuccessor(spec) ? { succession: { lostAt: spec.bootstrap?.restore?.lostAt } } : {}),
  };
  if (primary?.asPrimary == null || primary.lastSeenMs === null) {
    return { ...context, primary: null };
  }
  const { timeline, lsn } = primary.asPrimary;
  const atMs = Date.parse(situation.now) - (nowMs - primary.lastSeenMs) - WAL_POSITION_MAX_AGE_MS;
  return { ...context, primary: { timeline, lsn, at: new Date(atMs).toISOString() } };
}

export const isSuccessor = (spec: Spec): boolean =>
  isRestoringFromOwnBackup(spec) && !isUploadSuspended(spec);

/** Whether the store retains backups that no server has. */
export const keepsMoreOffSite = (spec: Spec): boolean =>
  isSuccessor(spec) || (spec.archive.remote?.retention !== undefined && !isUploadSuspended(spec));

/** A cluster that does not upload must not keep backups for the store. */
export function assignedArchiveSettings(spec: Spec): Spec['archive'] {
  if (spec.archive.remote === undefined || !isUploadSuspended(spec)) return spec.archive;
  const { retention: _, ...remote } = spec.archive.remote;
  return { ...spec.archive, remote };
}
