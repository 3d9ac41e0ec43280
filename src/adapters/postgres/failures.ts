/** Maps PostgreSQL error messages to a reason code and a hint for the user. */
import { isLockTableFull } from '../../core/databases/activity/logins';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ServerProblem } from '../../core/model/protocol';
import { type Reason } from '../../core/base/reasons';

interface KnownFailure {
  readonly pattern: RegExp;
  readonly reason: Reason;
  readonly hint: string;
}

/**
 * Known error patterns, in order of precedence. Matching English text is safe because programs run
 * with `LC_ALL=C.UTF-8`.
 */
const KNOWN_FAILURES: readonly KnownFailure[] = [
  {
    pattern: /(^|; )directory "[^"]*" does not exist/,
    reason: 'TablespaceMissing',
    hint:
      'this tablespace directory is missing on the server. Create it and set its owner to postgres. ' +
      'Only directories inside the data volume are created automatically',
  },
  {
    pattern: /shared memory segment/,
    reason: 'SharedMemoryRefused',
    hint: "PostgreSQL may have run out of space in the container's /dev/shm, which is limited to 1 GB",
  },
  {
    pattern: /replication slot "[^"]*" does not exist/,
    reason: 'SlotMissing',
    hint: 'the replication slot will be created automatically if the upstream is the primary and this server is listed in the spec',
  },
  {
    pattern: /requested WAL segment .* has already been removed/,
    reason: 'WalRemoved',
    hint: 'the upstream no longer has the WAL that this server needs, so this server will be cloned again',
  },
  {
    pattern: /can no longer (get changes|access)|invalidat/,
    reason: 'SlotLost',
    hint: 'the replication slot will be recreated automatically if the upstream is the primary',
  },
  {
    pattern:
      /in this server's history|child of (this server's history|database system)|forked off|no more WAL on requested timeline|highest timeline .* is behind|does not contain minimum recovery point|unexpected (previous )?timeline ID/,
    reason: 'TimelineDiverged',
    hint: "this server's WAL has diverged from the upstream, so this server will be rewound or cloned again",
  },
  {
    pattern: /could not (locate|find) (a valid|required|the database|redo)|WAL ends before/,
    reason: 'RecoveryImpossible',
    hint: 'required WAL is missing from the data directory; if this server is a standby, it will be cloned again; a primary without a standby needs pgswarm restore',
  },
  {
    pattern: /could not load .*pg_hba\.conf/,
    reason: 'HbaRefused',
    hint: 'fix spec.postgres.hba',
  },
  {
    pattern: /"\/run\/pgswarm\/[^"]*": No space left on device/,
    reason: 'DataVolumeFull',
    hint: "the disk with Docker's root directory, usually /var/lib/docker, is full; free up disk space",
  },
  {
    pattern: /No space left on device|disk full/i,
    reason: 'DataVolumeFull',
    hint: 'the volume is full; free up disk space',
  },
  {
    pattern: /Address already in use/,
    reason: 'PortInUse',
    hint: 'another program is listening on this port; stop that program or assign a different port to the server',
  },
  {
    pattern: /password authentication failed|no password supplied/,
    reason: 'PasswordRefused',
    hint: 'the upstream rejected the replication password; pgswarm will reset the password automatically if the upstream is the primary',
  },
  {
    pattern: /no pg_hba\.conf entry|pg_hba\.conf rejects/,
    reason: 'AccessRefused',
    hint: 'the upstream does not allow connections from this address; check spec.network.subnet',
  },
  {
    pattern: /could not translate host name|ENOTFOUND|EAI_AGAIN/,
    reason: 'UpstreamUnknown',
    hint: "the host name could not be resolved; check that the upstream's service is running",
  },
  {
    pattern:
      /the database system is (shutting down|starting up|not (yet )?accepting connections|in recovery mode)|server closed the connection|terminating connection/,
    reason: 'UpstreamRestarting',
    hint: 'the upstream is starting up or shutting down; pgswarm will retry',
  },
  {
    pattern:
      /Connection refused|ECONNREFUSED|could not connect|timeout expired|ETIMEDOUT|No route to host|EHOSTUNREACH|timeout/i,
    reason: 'UpstreamUnreachable',
    hint: 'the server is not responding; check that it is running, that the network is working, and that the node is not overloaded',
  },
  {
    pattern:
      /unrecognized configuration parameter|invalid value for parameter|configuration file .* contains errors|syntax error in file/,
    reason: 'ParameterRefused',
    hint: 'fix spec.postgres.parameters',
  },
  {
    pattern: /recovery aborted because of insufficient parameter settings/,
    reason: 'ParameterTooLow',
    hint: 'this parameter must be at least as high as on the primary; increase it in spec.postgres.parameters',
  },
  {
    pattern: /could not map anonymous shared memory|Cannot allocate memory|out of memory/i,
    reason: 'OutOfMemory',
    hint: 'reduce shared_buffers or add memory to the node',
  },
  {
    pattern: /database files are incompatible|was initialized by PostgreSQL version/,
    reason: 'VersionMismatch',
    hint: 'the data directory was created by a different PostgreSQL version; use an image with that version',
  },
  {
    pattern: /has (invalid|wrong) (permissions|ownership)|Permission denied/,
    reason: 'PermissionDenied',
    hint: 'the data volume must be owned by the postgres user and have mode 0700',
  },
  {
    pattern: /Read-only file system|Input\/output error/,
    reason: 'VolumeBroken',
    hint: "the disk is reporting errors; check the node's kernel log",
  },
  {
    pattern: /ENOENT|spawn/,
    reason: 'ProgramsMissing',
    hint: 'the PostgreSQL programs were not found in the image; check PATH or PGSWARM_PG_BIN',
  },
];

/** Matches the errors raised when pgswarm cannot log in as the postgres superuser. */
const LOCKED_OUT = /role "postgres" (does not exist|is not permitted to log in)/;

/** Explains why pgswarm cannot query a running server. */
export function explainQueryFailure(cause: string): ServerProblem {
  const advice = LOCKED_OUT.test(cause)
    ? ' (pgswarm requires the postgres role; as another superuser, run ALTER ROLE postgres LOGIN or ALTER ROLE … RENAME TO postgres)'
    : '';
  const locks = isLockTableFull(cause)
    ? ' (the lock table is full; end the sessions that hold many locks, or raise max_locks_per_transaction)'
    : '';
  const message = `PostgreSQL is running, but pgswarm could not query it: ${cause}${advice}${locks}`;
  return { reason: 'NotAnswering', message };
}

/**
 * Adds a reason code and a hint to an error. Aborts and already classified errors are returned
 * unchanged. `attempted` names the operation and its target, and begins the message.
 * `fallbackReason` is used if no known failure matches.
 */
export function explainPostgresFailure(
  error: unknown,
  attempted: string,
  fallbackReason: Reason,
): unknown {
  if (error instanceof Error && error.name === 'AbortError') return error;
  if (error instanceof OperatingError && error.code !== 'ProgramFailed') return error;
  const cause = errorMessage(error).trim();
  const known = KNOWN_FAILURES.find(({ pattern }) => pattern.test(cause));
  const advice = known === undefined ? '' : ` (${known.hint})`;
  const message = `${attempted}: ${cause}${advice}`;
  return new OperatingError('transient', known?.reason ?? fallbackReason, message, error);
}
