/** The instance's external dependencies, provided by `main` and replaced in the simulation. */
import { type Log } from '../adapters/log';
import { type ControlClientPort } from '../adapters/control/client';
import { type LeaseExtensionRequest } from '../core/model/protocol';
import { type PostgresPort } from './postgres/postgres-port';
import { type LocalState, type ServerOptions } from './local-state';
import { type InstanceComponent } from './instance-component';
import { type Watchdog } from './lease/watchdog';
import { type InstanceAction } from './next-action/action';
import { type LedgerStorage } from './outdated-state/ledger-keeper';

/** Requests lease extensions from the other servers when the operator leader is unreachable. */
export interface PeersPort {
  /**
   * Resolves the peers' addresses in advance, so that they are known when a failure occurs.
   * Repeated calls are cheap.
   */
  prepare(peers: readonly string[]): void;
  requestPromises(
    request: Omit<LeaseExtensionRequest, 'to'>,
    peers: readonly string[],
    maySkip: number,
  ): Promise<{
    readonly isPromised: boolean;
    readonly refusals: readonly { readonly peer: string; readonly because: string }[];
  }>;
}

/** The components that have side effects on this machine. */
export interface InstanceRuntime {
  readonly postgres: PostgresPort;
  readonly others: readonly InstanceComponent[];
  readonly watchdog: Watchdog;
  /** Runs an action. Rejects with an AbortError if `signal` is aborted before it completes. */
  readonly perform: (action: InstanceAction, signal: AbortSignal) => Promise<void>;
}

export interface InstanceOptions extends ServerOptions {
  /**
   * Persistent storage for the ledger, which this server uses to detect a rollback of the state
   * record or of the primary's volume. If absent, the ledger is kept only in memory.
   */
  readonly ledger?: LedgerStorage;
  readonly stopGraceMs: number;
  /** Whether other servers can copy this server's data directory on shared storage. */
  readonly isStorageShared?: boolean;
  readonly control: ControlClientPort;
  readonly peers: PeersPort;
  readonly log: Log;
  /** Creates the components, which must call `onChange` whenever their state may have changed. */
  readonly assemble: (state: LocalState, onChange: () => void) => InstanceRuntime;
}
