/** Maps PostgreSQL error messages to a reason code and a hint for the user. */
import { messageOf, OperatingError } from '../../core/errors';
import { type Problem } from '../../core/protocol';

interface KnownFailure {
  readonly pattern: RegExp;
  readonly reason: string;
  readonly advice: string;
}

/** The first match wins. Messages are in English because programs run with `LC_ALL=C.UTF-8`. */
const KNOWN: readonly KnownFailure[] = [
  {
    pattern: /(^|; )directory "[^"]*" does not exist/,
    reason: 'TablespaceMissing',
    advice:
      'a tablespace was created there, and this server does not have the directory: make it, owned by postgres. ' +
      'Below the data volume every server makes its own',
  },
  {
    pattern: /shared memory segment/,
    reason: 'SharedMemoryRefused',
    advice: 'a container has 64 MB in /dev/shm unless it is given more; only postgres writes there',
  },
  {
    pattern: /replication slot "[^"]*" does not exist/,
    reason: 'SlotMissing',
    advice: 'the upstream makes it when it is primary and this server is in the spec',
  },
  {
    pattern: /requested WAL segment .* has already been removed/,
    reason: 'WalRemoved',
    advice:
      'the upstream does not have the WAL any more that this server needs: it is cloned again',
  },
  {
    pattern: /can no longer (get changes|access)|invalidat/,
    reason: 'SlotLost',
    advice: 'the upstream makes it anew when it is primary',
  },
  {
    pattern:
      /in this server's history|child of (this server's history|database system)|forked off|no more WAL on requested timeline|highest timeline .* is behind|does not contain minimum recovery point|unexpected (previous )?timeline ID/,
    reason: 'TimelineDiverged',
    advice: 'this server has WAL that the upstream never had: it is rewound, or cloned again',
  },
  {
    pattern: /could not (locate|find) (a valid|required|the database|redo)|WAL ends before/,
    reason: 'RecoveryImpossible',
    advice: 'WAL is missing in the data directory: a standby is cloned again',
  },
  {
    pattern: /could not load .*pg_hba\.conf/,
    reason: 'HbaRefused',
    advice: 'correct spec.postgres.hba',
  },
  {
    pattern: /No space left on device|disk full/i,
    reason: 'DataVolumeFull',
    advice: 'the volume is full: free disk space on its file system',
  },
  {
    pattern: /Address already in use/,
    reason: 'PortInUse',
    advice: 'another program listens on this port: stop it, or give the server another port',
  },
  {
    pattern: /password authentication failed|no password supplied/,
    reason: 'PasswordRefused',
    advice: 'the upstream has another password: its roles are set when it runs as primary',
  },
  {
    pattern: /no pg_hba\.conf entry|pg_hba\.conf rejects/,
    reason: 'AccessRefused',
    advice: 'the upstream does not admit this address: check spec.network.subnet',
  },
  {
    pattern: /could not translate host name|ENOTFOUND|EAI_AGAIN/,
    reason: 'UpstreamUnknown',
    advice: 'the name is not known on the network: check that the service of the upstream runs',
  },
  {
    pattern:
      /the database system is (shutting down|starting up|not (yet )?accepting connections|in recovery mode)|server closed the connection|terminating connection/,
    reason: 'UpstreamRestarting',
    advice: 'the upstream is being stopped or started: this is tried again',
  },
  {
    pattern:
      /Connection refused|ECONNREFUSED|could not connect|timeout expired|ETIMEDOUT|No route to host|EHOSTUNREACH|timeout/i,
    reason: 'UpstreamUnreachable',
    advice:
      'the server does not answer: check that it runs, that the network carries traffic, and that the machine is not overloaded',
  },
  {
    pattern:
      /unrecognized configuration parameter|invalid value for parameter|configuration file .* contains errors|syntax error in file/,
    reason: 'ParameterRefused',
    advice: 'correct spec.postgres.parameters',
  },
  {
    pattern: /recovery aborted because of insufficient parameter settings/,
    reason: 'ParameterTooLow',
    advice: 'the primary runs with a higher value: raise it in spec.postgres.parameters',
  },
  {
    pattern: /could not map anonymous shared memory|Cannot allocate memory|out of memory/i,
    reason: 'OutOfMemory',
    advice: 'lower shared_buffers, or give the machine more memory',
  },
  {
    pattern: /database files are incompatible|was initialized by PostgreSQL version/,
    reason: 'VersionMismatch',
    advice: 'the data directory is of another PostgreSQL version: use an image that has it',
  },
  {
    pattern: /has (invalid|wrong) (permissions|ownership)|Permission denied/,
    reason: 'PermissionDenied',
    advice: 'give the data volume to the user postgres, mode 0700',
  },
  {
    pattern: /Read-only file system|Input\/output error/,
    reason: 'VolumeBroken',
    advice: 'the disk reports errors: check the kernel log of the node',
  },
  {
    pattern: /ENOENT|spawn/,
    reason: 'ProgramsMissing',
    advice: 'PostgreSQL is not in the image: check PATH or PGSWARM_PG_BIN',
  },
];

/** Matches login failures of the superuser that pgswarm connects as. */
const LOCKED_OUT = /role "postgres" (does not exist|is not permitted to log in)/;

/** Explains why pgswarm cannot query a running server. */
export function explainSilence(words: string): Problem {
  const advice = LOCKED_OUT.test(words)
    ? ' (pgswarm needs it: another superuser can say ALTER ROLE postgres LOGIN, or ALTER ROLE … RENAME TO postgres)'
    : '';
  const message = `PostgreSQL runs, but pgswarm cannot ask it anything: ${words}${advice}`;
  return { reason: 'NotAnswering', message };
}

export interface Attempt {
  /** The operation and its target, used as the message prefix. */
  readonly attempted: string;
  /** Fallback reason code if no known failure matches. */
  readonly otherwise: string;
}

/**
 * Adds a reason code and a hint to an error. Aborts and already classified errors are returned
 * unchanged.
 */
export function explainFailure(error: unknown, { attempted, otherwise }: Attempt): unknown {
  if (error instanceof Error && error.name === 'AbortError') return error;
  if (error instanceof OperatingError && error.code !== 'ProgramFailed') return error;
  const words = messageOf(error).trim();
  const known = KNOWN.find(({ pattern }) => pattern.test(words));
  const advice = known === undefined ? '' : ` (${known.advice})`;
  const message = `${attempted}: ${words}${advice}`;
  return new OperatingError('transient', known?.reason ?? otherwise, message, error);
}
