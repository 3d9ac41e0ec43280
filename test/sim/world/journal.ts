/** The events and the true server state that the checkers observe. */
import { type Decision } from '../../../src/core/reconcile/decide';
import { type Report } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type SpecRecord } from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { type Position } from './wal';

export type WorldEvent =
  /** A server started or stopped accepting writes. */
  | { readonly kind: 'writable' | 'not-writable'; readonly server: string }
  /** A client was told that its write is durable. */
  | {
      readonly kind: 'acknowledged';
      readonly server: string;
      readonly at: Position;
      /** The commit waited for synchronous standbys. */
      readonly isSynchronous: boolean;
      /** Set if the session has lowered `synchronous_commit`. */
      readonly isLocal?: true;
    }
  /** A standby was promoted, so only its WAL up to this position survives. */
  | { readonly kind: 'promoted'; readonly server: string; readonly from: Position }
  /** A standby appended WAL from a different history because a divergence went undetected. */
  | {
      readonly kind: 'corrupted';
      readonly server: string;
      readonly had: Position;
      readonly got: Position;
    }
  /** A data directory discarded WAL of which it may have held the only copy. */
  | {
      readonly kind: 'discarded';
      readonly server: string;
      readonly had: Position;
      readonly has: Position | null;
      /** On shared storage, the LSN from which the WAL was saved in `diverged/`. */
      readonly savedFromLsn?: string;
    }
  | {
      readonly kind: 'state';
      readonly before: ClusterState | null;
      readonly after: ClusterState;
    }
  | { readonly kind: 'spec'; readonly record: SpecRecord }
  /** An instance manager created a report. */
  | { readonly kind: 'reported'; readonly report: Report }
  | {
      readonly kind: 'decided';
      readonly node: string;
      readonly situation: ClusterSnapshot;
      readonly decision: Decision;
    }
  | { readonly kind: 'cloned' | 'restarted' | 'updated'; readonly server: string }
  /** A server discarded the rows of its unlogged table. */
  | { readonly kind: 'emptied'; readonly server: string }
  | { readonly kind: 'frozen' | 'thawed'; readonly server: string };

export type Listener = (happening: WorldEvent, atMs: number) => void;

/** The true current state of a server. */
export interface ServerTruth {
  readonly name: string;
  /** Whether the server could acknowledge a commit now. */
  readonly canAcknowledge: boolean;
  readonly end: Position | null;
  /** Whether the server's processes are frozen. */
  readonly isFrozen: boolean;
  /** When the watchdog noticed the last thaw. */
  readonly thawedAtMs: number;
}
