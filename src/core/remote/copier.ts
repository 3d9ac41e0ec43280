/** Which server copies off site: the first standby that streams and is not late, or else the primary. */
import { isDelayed } from '../replication/delayed';
import { isStreaming, type View } from '../situation';
import { POSITION_AGE_MS } from './positions';
import { type UploadContext } from './report';

/** null: nobody does. */
export function remoteCopier(view: View): string | null {
  const { spec, servers, state } = view;
  if (spec.archive.remote === undefined || state.systemIdentifier === null) return null;
  const standby = servers.find((each) => !isDelayed(each.spec) && isStreaming(each, view));
  return standby?.name ?? state.primary;
}

/** A standby cannot tell an idle primary from a stalled stream, so the operator sends the position. */
export function uploadContext({ state, primary, situation, nowMs }: View): UploadContext {
  if (primary?.asPrimary == null || primary.lastSeenMs === null) {
    return { clusterUid: state.uid, primary: null };
  }
  const { timeline, lsn } = primary.asPrimary;
  const atMs = Date.parse(situation.now) - (nowMs - primary.lastSeenMs) - POSITION_AGE_MS;
  return { clusterUid: state.uid, primary: { timeline, lsn, at: new Date(atMs).toISOString() } };
}
