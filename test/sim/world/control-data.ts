/** Models what the instance manager can learn from a data directory without replaying its WAL. */
import { type ControlData } from '../../../src/core/model/protocol';
import { type Data } from './postgres';
import { lsnText, RECORD_BYTES } from './wal';

/**
 * After a crash, the position is that of the last checkpoint or timeline switch, however much WAL
 * follows it.
 */
export function controlDataOf({ end, clusterState, checkpointLsn }: Data): ControlData {
  const { systemIdentifier, timeline, fork } = end.branch;
  const provenLsn = Math.min(end.lsn, Math.max(checkpointLsn, fork?.lsn ?? 0) + RECORD_BYTES);
  return {
    systemIdentifier,
    timeline,
    clusterState,
    checkpointLsn: lsnText(checkpointLsn),
    endLsn: lsnText(clusterState.startsWith('shut down') ? end.lsn : provenLsn),
  };
}

/** The timeline of the last checkpoint, which is all that a standby's control file shows. */
export function checkpointTimeline({ end, checkpointLsn }: Data): number {
  let { branch } = end;
  while (branch.fork !== null && checkpointLsn <= branch.fork.lsn) ({ branch } = branch.fork);
  return branch.timeline;
}

/** The timeline that `IDENTIFY_SYSTEM` returns once replay has reached `lsn`. */
export const replayTimeline = (data: Data, lsn: number): number =>
  checkpointTimeline({ ...data, checkpointLsn: lsn });
