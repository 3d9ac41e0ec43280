/** The instance manager's configuration, read once from the container's environment. */
import { OperatingError } from '../core/base/errors';
import {
  INSTANCE_PORT,
  OPERATOR_PORT,
  OPERATOR_SERVICE,
  PEER_PORT,
  POSTGRES_PORT,
  PREVIEW_PORT,
} from '../core/base/names';

export interface InstanceEnvironment {
  readonly cluster: string;
  readonly server: string;
  /** A DNS name that resolves to all operators, or a list of `host:port` addresses. */
  readonly operators: string;
  readonly operatorPort: number;
  readonly dataVolume: string;
  /**
   * The shared storage directory that holds all servers' data volumes. Null for node-local storage.
   */
  readonly sharedFolder: string | null;
  readonly archiveVolume: string;
  /** Whether the data or the archive is stored in a host directory instead of a Docker volume. */
  readonly usesHostPath: boolean;
  /** Mount point of another cluster's archive, used as a restore source. It may not exist. */
  readonly sourceVolume: string;
  /** Mount point of the volume for off-site copies. */
  readonly remoteVolume: string;
  /** The interval between listings of the off-site store. */
  readonly remoteListMs: number;
  /** The executable that PostgreSQL invokes to archive or restore a WAL file. */
  readonly walCommand: string;
  readonly secretsDirectory: string;
  /** The directory for runtime files, such as sockets, that do not outlive the container. */
  readonly runDirectory: string;
  /** A memory-backed directory for keys and passwords. */
  readonly memoryDirectory: string;
  /** The directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  /** The directory that has a `VERSION/bin` subdirectory for each installed major version. */
  readonly programsDirectory: string;
  readonly postgresPort: number;
  /** The port on which a preview listens. */
  readonly previewPort: number;
  readonly httpPort: number;
  /** The port for requests from peers, such as lease extension requests. */
  readonly peerPort: number;
  /** The subnet from which transparent endpoints connect, or null if the server is not on it. */
  readonly proxySubnet: string | null;
  /** The container's Swarm task ID, or null outside Swarm. */
  readonly taskId: string | null;
  /** Docker kills the container this long after SIGTERM. */
  readonly stopGraceMs: number;
  /**
   * A warning is logged if PostgreSQL takes longer than this to start. The startup is never
   * aborted.
   */
  readonly startTimeoutMs: number;
  /** Why PostgreSQL must not be started on this volume, as reported by the entrypoint. */
  readonly volumeProblem: string | null;
  /** The pipe to the watchdog that started this process. Absent without the image's entrypoint. */
  readonly watchdogDescriptor?: number;
}

const STOP_GRACE_MS = 60_000;
const START_TIMEOUT_MS = 5 * 60_000;
const REMOTE_LIST_MS = 5 * 60_000;
const UNLOCKED =
  "The data volume is not locked. Start the instance manager through the image's entrypoint.";

const RUN_DIRECTORY = '/run/pgswarm';

/**
 * Parses the environment variables. Throws `EnvironmentIncomplete` if a variable is missing or
 * invalid.
 */
export function parseInstanceEnvironment(variables: NodeJS.ProcessEnv): InstanceEnvironment {
  const text = (name: string, fallback?: string): string => {
    const value = variables[name] ?? fallback;
    if (value !== undefined && value !== '') return value;
    throw new OperatingError('fatal', 'EnvironmentIncomplete', `${name} is not set`);
  };
  const number = (name: string, fallback: number): number => {
    const value = Number(variables[name] ?? fallback);
    if (Number.isSafeInteger(value) && value > 0) return value;
    const message = `${name} must be a positive integer, got "${variables[name] ?? ''}"`;
    throw new OperatingError('fatal', 'EnvironmentIncomplete', message);
  };
  const isLocked = variables['PGSWARM_LOCK_FD'] !== undefined;
  const runDirectory = text('PGSWARM_RUN_DIR', RUN_DIRECTORY);
  return {
    cluster: text('PGSWARM_CLUSTER'),
    server: text('PGSWARM_SERVER'),
    operators: text('PGSWARM_OPERATOR', `tasks.${OPERATOR_SERVICE}`),
    operatorPort: number('PGSWARM_OPERATOR_PORT', OPERATOR_PORT),
    dataVolume: text('PGSWARM_DATA_DIR', '/var/lib/pgswarm/data'),
    sharedFolder: variables['PGSWARM_SHARED_DIR'] ?? null,
    archiveVolume: text('PGSWARM_ARCHIVE_DIR', '/var/lib/pgswarm/archive'),
    usesHostPath: 'PGSWARM_DATA_DISK' in variables || 'PGSWARM_ARCHIVE_DISK' in variables,
    sourceVolume: text('PGSWARM_SOURCE_DIR', '/var/lib/pgswarm/source'),
    remoteVolume: text('PGSWARM_REMOTE_DIR', '/var/lib/pgswarm/remote'),
    remoteListMs: number('PGSWARM_REMOTE_LIST_MS', REMOTE_LIST_MS),
    walCommand: text('PGSWARM_WAL_COMMAND', '/usr/local/bin/pgswarm-wal'),
    secretsDirectory: text('PGSWARM_SECRETS_DIR', '/run/secrets'),
    runDirectory,
    memoryDirectory: text(
      'PGSWARM_MEMORY_DIR',
      runDirectory === RUN_DIRECTORY ? '/dev/shm/pgswarm' : runDirectory,
    ),
    binDirectory: variables['PGSWARM_PG_BIN'] ?? '',
    programsDirectory: text('PGSWARM_PG_ROOT', '/usr/lib/postgresql'),
    postgresPort: number('PGSWARM_PG_PORT', POSTGRES_PORT),
    previewPort: number('PGSWARM_PREVIEW_PORT', PREVIEW_PORT),
    httpPort: number('PGSWARM_HTTP_PORT', INSTANCE_PORT),
    peerPort: number('PGSWARM_PEER_PORT', PEER_PORT),
    proxySubnet: variables['PGSWARM_PROXY_SUBNET'] ?? null,
    taskId: variables['PGSWARM_TASK'] ?? null,
    stopGraceMs: number('PGSWARM_STOP_GRACE_MS', STOP_GRACE_MS),
    startTimeoutMs: number('PGSWARM_START_TIMEOUT', START_TIMEOUT_MS),
    volumeProblem: variables['PGSWARM_VOLUME_PROBLEM'] ?? (isLocked ? null : UNLOCKED),
    ...('PGSWARM_WATCHDOG_FD' in variables
      ? { watchdogDescriptor: number('PGSWARM_WATCHDOG_FD', 0) }
      : {}),
  };
}
