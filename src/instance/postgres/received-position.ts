/**
 * Tracks how much WAL a standby has on its current timeline. PostgreSQL keeps the WAL receiver's
 * position until it requests streaming on another timeline (walreceiverfuncs.c,
 * `RequestXLogStreaming`). That position can lie within an incomplete record of an earlier timeline.
 */
import { type Lsn } from '../../core/postgres/lsn';
import { along } from '../../core/postgres/position';
import { type StandbyReport } from '../../core/model/protocol';

type Sample = Pick<StandbyReport, 'receivedLsn' | 'replayedLsn' | 'receiver'>;

interface Position {
  readonly lsn: Lsn | null;
  readonly timeline: number;
}

const UNKNOWN: Position = { lsn: null, timeline: 0 };

export class ReceivedPositionTracker {
  /** What PostgreSQL last indicated, and the timeline to which that belongs. */
  #indicated = UNKNOWN;
  #highest = UNKNOWN;

  /** Returns the standby's highest LSN on `timeline`, or null until it has read all its local WAL. */
  track({ receivedLsn, replayedLsn, receiver }: Sample, timeline: number): Lsn | null {
    const isLeftOver =
      receiver === null &&
      timeline > this.#indicated.timeline &&
      receivedLsn === this.#indicated.lsn;
    if (receivedLsn !== null && !isLeftOver) this.#indicated = { lsn: receivedLsn, timeline };
    // While a standby is not streaming, PostgreSQL indicates only intermittently that it has read
    // all local WAL.
    if (receivedLsn === null && this.#highest.lsn === null) return null;
    const isReplaced =
      timeline > this.#highest.timeline || (receivedLsn !== null && receiver !== null);
    const own = {
      timeline,
      earlierLsn: isReplaced ? null : this.#highest.lsn,
      receivedLsn: isLeftOver ? null : receivedLsn,
      replayedLsn,
    };
    this.#highest = {
      lsn: along(own).furthest(own.earlierLsn, own.receivedLsn, own.replayedLsn),
      timeline,
    };
    return this.#highest.lsn;
  }
}
