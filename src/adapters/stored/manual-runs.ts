/** The plain-text files in a data directory that reveal a run of PostgreSQL without pgswarm. */
import { type Lsn } from '../../core/postgres/lsn';
import { type WalPosition } from '../../core/postgres/replication-types';
import { storedFile } from './file';

export interface StandbyRecord {
  /** Where the standby was last seen in recovery, or null if it has not been yet. */
  readonly position: WalPosition | null;
  /** Whether the standby shut down cleanly at `position`, and pgswarm has not started it since. */
  readonly isStopped: boolean;
}

/** `term` is the last term in which the server was primary when the record was written. */
export const STANDBY_RECORD = storedFile<StandbyRecord & { term: number }>('pgswarm-standby', {
  decode: (text) => {
    const [term, timeline, lsn, flag] = text.trim().split(' ');
    const position = lsn === undefined ? null : { timeline: Number(timeline), lsn };
    return { term: Number(term), position, isStopped: flag === 'stopped' };
  },
  encode: ({ term, position, isStopped }) =>
    position === null
      ? `${term}\n`
      : `${term} ${position.timeline} ${position.lsn} ${isStopped ? 'stopped' : 'started'}\n`,
});

export interface ManualPromotion {
  readonly timeline: number;
  /** Where the server left the cluster's WAL, if it did so without starting a new timeline. */
  readonly fromLsn?: Lsn;
  /** Set if the server may only have run as a standby. A comparison with its upstream decides that. */
  readonly isUnverified?: true;
}

export const MANUAL_PROMOTION = storedFile<ManualPromotion>('pgswarm-manual-promotion', {
  decode: (text) => {
    const [timeline, fromLsn, flag] = text.trim().split(' ');
    return {
      timeline: Number(timeline),
      ...(fromLsn === undefined ? {} : { fromLsn }),
      ...(flag === 'unverified' ? { isUnverified: true } : {}),
    };
  },
  encode: ({ timeline, fromLsn, isUnverified }) =>
    `${[timeline, fromLsn ?? [], isUnverified === true ? 'unverified' : []].flat().join(' ')}\n`,
});
