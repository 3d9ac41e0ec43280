/** The external dependencies of the commands, injected so that tests can replace them. */
import { type Duplex, type Readable } from 'node:stream';
import { type ServerClients } from '../core/swarm/endpoint/clients';
import { type HistoryEntry } from '../core/reconcile/history';
import { type ObservedSwarm } from '../core/model/observation';
import { type ClusterStatusResponse } from '../operator/operator';
import { type WebUiAccess } from '../operator/page';
import { type Report, type ServerActivity } from '../core/model/protocol';
import { type Store } from '../core/model/ports';
import { type SwarmDiagnostics } from '../adapters/swarm/diagnostics';
import { type ImageClient } from '../adapters/swarm/images';
import { type InstallationClient } from '../adapters/swarm/installation';
import { type Workloads } from '../core/reporting/doctor/other-services';
import { type CliClock } from './clock';
import { type ExecRequest } from './operator/docker-exec';
import { type CliOutput } from './text/output';
import { type GitPollStatus } from '../core/reconcile/git/poll';
import { type TestResult } from '../operator/notifications/notifier';
import { type OverlayFault } from '../core/reporting/doctor/overlay-faults';

export interface CliPorts {
  readonly output: CliOutput;
  /**
   * Returns a client for the Swarm selected by DOCKER_HOST or the Docker context. The client
   * connects on first use.
   */
  readonly connect: () => SwarmConnection;
  /** Aborted when the user presses Ctrl-C. */
  readonly signal: AbortSignal;
  readonly now: () => Date;
  /** Name of the invoking user, recorded in the event history. */
  readonly user: string;
  readonly clock: CliClock;
  /** Whether `--verbose` was given. `buildProgram` provides this function. */
  readonly isVerbose?: () => boolean;
}

/** Access to a Swarm through a manager's Docker daemon and the operator leader. */
export interface SwarmConnection {
  readonly store: Store;
  readonly operator: OperatorClient;
  /** Returns a client for managing the operator service. */
  installation(): Pick<InstallationClient, keyof InstallationClient>;
  /**
   * Returns an image client for the Docker daemon at `address`, which defaults to the current
   * daemon. `signal` aborts long-running operations.
   */
  images(signal: AbortSignal, address?: string): ImageClient;
  observe(cluster: string): Promise<ObservedSwarm>;
  /** Returns the UID of each cluster that has services, by name. */
  deployedClusters(): Promise<ReadonlyMap<string, string>>;
  /** Returns the image of the operator service, or null if the service does not exist. */
  operatorImage(): Promise<string | null>;
  /** Returns a service's log as a multiplexed Docker stream (see `adapters/frames.ts`). */
  serviceLog(service: string, options: LogOptions): Promise<NodeJS.ReadableStream>;
  /**
   * Returns the Docker queries for a support bundle, by name. They cover the daemon and the
   * cluster's services.
   */
  facts(cluster: string): Readonly<Record<string, () => Promise<unknown>>>;
  /** Inspects the whole Swarm, including its nodes and unrelated services. */
  collectDiagnostics(): Promise<SwarmDiagnostics>;
  /** Lists all services and their tasks. */
  workloads(): Promise<Workloads>;
  /** Creates a Docker secret. Throws if a secret with this name already exists. */
  createSecret(name: string, value: string): Promise<void>;
  /** Lists the other services and the containers on a network. Returns null if the network does not exist. */
  attachedTo(network: string): Promise<readonly string[] | null>;
  /** Asks the servers of the selected services directly, which needs no Swarm quorum. */
  directReports(isWanted: (service: string) => boolean): Promise<readonly DirectReport[]>;
  /** Runs a program in the operator container on the node that the CLI is connected to. */
  execute(execution: ExecRequest): Promise<number>;
  /** Like `execute`, but returns the output. Destroying the stream closes the program's input. */
  readOutput(command: readonly string[]): Promise<Readable>;
}

export type DirectReport = { readonly service: string } & (
  { readonly report: Omit<Report, 'sequence'> } | { readonly problem: string }
);

export interface LogOptions {
  readonly isFollowed: boolean;
  /** Number of lines to read from the end of the log. */
  readonly tail: number;
  readonly signal: AbortSignal;
}

/**
 * A client for the operator leader. The CLI connects to the local operator, which forwards each
 * request to the leader.
 */
export interface OperatorClient {
  cluster(name: string): Promise<ClusterStatusResponse>;
  /**
   * Returns the cluster's events since the given ISO 8601 timestamp, or all retained events if
   * `since` is null.
   */
  history(name: string, since: string | null): Promise<readonly HistoryEntry[]>;
  /** Returns the operator leader's recent observations and decisions, as `encodeRecording` wrote them. */
  recordings(name: string): Promise<readonly unknown[]>;
  /**
   * Returns the credentials for a database role declared in the spec. Defaults to the database
   * owner.
   */
  credentials(name: string, role?: string): Promise<Credentials>;
  /** Creates a superuser login that expires within minutes. `by` is the requesting user. */
  superuser(name: string, by: string): Promise<Credentials>;
  /** Returns a server's current sessions, including their query text. */
  activity(name: string, server: string): Promise<ServerActivity>;
  /** Returns a server's clients, including those that connect through an endpoint. */
  clients(name: string, server: string): Promise<ServerClients>;
  /** Returns the failing overlay links that the operator on the connected node knows about. */
  overlayFaults(): Promise<readonly OverlayFault[]>;
  /** Returns the CA certificate for clients, in PEM format. */
  authority(cluster: string): Promise<string>;
  /**
   * Returns the ID of the secret that holds the next root key, creating the secret if necessary.
   */
  nextRootKey(): Promise<string>;
  /**
   * Returns the operator leader's pgswarm version, or null if the operator is too old to support
   * this request.
   */
  version(): Promise<string | null>;
  /** Returns null if no Git repository is configured. */
  git(): Promise<GitPollStatus | null>;
  /** Returns the web UI's port and access token. Throws if the web UI is disabled. */
  page(): Promise<WebUiAccess>;
  /** Connects through Docker to the web UI of the operator on the connected node. */
  connectToPage(port: number): Promise<Duplex>;
  /** Sends a test notification to every webhook. Throws if notifications are disabled. */
  testNotifications(): Promise<readonly TestResult[]>;
}

export interface Credentials {
  readonly owner: string;
  readonly database: string;
  readonly password: string;
  /** True if a user has set a password that pgswarm does not know. */
  readonly isChanged?: boolean;
  /** True if the primary has not yet confirmed whether `password` is valid. */
  readonly isUnverified?: boolean;
  /** Why a temporary superuser cannot log in on some standbys. */
  readonly standbyErrors?: readonly string[];
  /** True if the servers are known to offer TLS. */
  readonly isEncrypted?: boolean;
}
