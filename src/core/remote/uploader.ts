/**
 * Chooses the server that uploads to the off-site store, preferring a streaming, non-delayed
 * standby with a healthy archive.
 */
import { hasDelayedReplay } from '../replication/delayed';
import { isStreaming, type ServerView, type ClusterView } from '../situation';
import { WAL_POSITION_MAX_AGE_MS } from './positions';
import { type UploadContext } from './report';
import { isRestoringFromOwnBackup } from '../recovery/identity';

/**
 * How long a failure is tolerated before another server takes over the uploads. Switching is
 * expensive, because it requires a full listing of the store.
 */
const HANDOVER_AFTER_MS = 30_000;

function hasBrokenArchive({ report }: ServerView): boolean {
  const { failure, behindMs = 0 } = report?.archive ?? {};
  return (failure?.forMs ?? 0) >= HANDOVER_AFTER_MS || behindMs >= 2 * HANDOVER_AFTER_MS;
}

/** Returns the name of the server that should upload, or null if there is nothing to upload. */
export function chooseOffSiteUploader(view: ClusterView): string | null {
  const { spec, servers, state } = view;
  if (spec.archive.remote === undefined || state.systemIdentifier === null) return null;
  // Do not upload to the location that this cluster is restored from, because the original cluster
  // may still be using it.
  if (isRestoringFromOwnBackup(spec)) return null;
  const standbys = servers.filter(
    (each) => !hasDelayedReplay(each.spec) && isStreaming(each, view),
  );
  const primary = servers.filter(({ name, report }) => name === state.primary && report !== null);
  const healthy = [...standbys, ...primary].find((each) => !hasBrokenArchive(each));
  return (healthy ?? standbys[0])?.name ?? state.primary;
}

/**
 * Builds the context for the uploader. It includes the primary's WAL position, because a standby
 * cannot otherwise distinguish an idle primary from stalled replication.
 */
export function buildUploadContext({
  state,
  primary,
  situation,
  nowMs,
}: ClusterView): UploadContext {
  // A recreated cluster reuses its predecessor's UID, but may have a different WAL history. Send
  // `incarnation` instead, which is unique to this state record, so that the new cluster does not
  // inherit ownership of the off-site location.
  const { incarnation: clusterUid = state.uid, offSiteFinding: finding } = state;
  const drill =
    finding === undefined ? {} : { drill: { id: finding.id, parts: finding.damage?.parts ?? [] } };
  if (primary?.asPrimary == null || primary.lastSeenMs === null) {
    return { clusterUid, ...drill, primary: null };
  }
  const { timeline, lsn } = primary.asPrimary;
  const atMs = Date.parse(situation.now) - (nowMs - primary.lastSeenMs) - WAL_POSITION_MAX_AGE_MS;
  return { clusterUid, ...drill, primary: { timeline, lsn, at: new Date(atMs).toISOString() } };
}
