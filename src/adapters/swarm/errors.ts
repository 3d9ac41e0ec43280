/**
 * Classifies Docker errors. The HTTP status is not sufficient, because the daemon returns Swarm's
 * gRPC errors as text with status 500. The first matching rule wins.
 */
import { errorMessage, OperatingError, type ErrorKind } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';

interface ErrorRule {
  readonly code: Reason;
  readonly kind: ErrorKind;
  readonly status?: number;
  readonly message?: RegExp;
  readonly errno?: readonly string[];
  /** A hint for the user, or an empty string. */
  readonly remedy: string;
}

const RULES: readonly ErrorRule[] = [
  {
    code: 'DockerForbidden',
    kind: 'refused',
    errno: ['EACCES', 'EPERM'],
    remedy:
      'You do not have permission to use the Docker socket. Add your user to the `docker` group and log in again, or use sudo.',
  },
  {
    code: 'DockerUnreachable',
    kind: 'transient',
    errno: ['ENOENT', 'ECONNREFUSED'],
    remedy:
      'Check that the Docker daemon is running, and that DOCKER_HOST or the current context (`docker context show`) points to it.',
  },
  {
    code: 'DockerUnreachable',
    kind: 'transient',
    errno: ['ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT'],
    remedy: 'Check that the host in DOCKER_HOST is correct and reachable from this machine.',
  },
  {
    code: 'DockerConnectionLost',
    kind: 'transient',
    errno: ['ECONNRESET', 'EPIPE'],
    remedy: '',
  },
  {
    code: 'DockerTimeout',
    kind: 'transient',
    errno: ['ABORT_ERR', 'AbortError', 'TimeoutError'],
    remedy:
      'Swarm can be unresponsive for up to 20 s while its managers elect a leader. If the problem persists, the managers may have lost quorum, and failover is unavailable until more than half of them are online. Check with: pgswarm doctor',
  },
  {
    code: 'SwarmInactive',
    kind: 'refused',
    status: 503,
    message: /swarm init|not part of a swarm/i,
    remedy: 'Run `docker swarm init` first, or connect to a Docker daemon that is part of a Swarm.',
  },
  {
    code: 'NotManager',
    kind: 'refused',
    status: 503,
    message: /not a swarm manager/i,
    remedy:
      'Connect to a Swarm manager (a node where `docker node ls` works), or promote this node with `docker node promote`.',
  },
  { code: 'StaleVersion', kind: 'stale', message: /update out of sequence/, remedy: '' },
  {
    code: 'SwarmWithoutLeader',
    kind: 'transient',
    message: /does not have a leader|no leader|lost leader|context deadline|DeadlineExceeded/i,
    remedy:
      'Swarm requires a quorum. It recovers automatically once more than half of the managers are available.',
  },
  { code: 'AlreadyExists', kind: 'stale', status: 409, remedy: '' },
  { code: 'AlreadyExists', kind: 'stale', message: /AlreadyExists/, remedy: '' },
  { code: 'NotFound', kind: 'stale', status: 404, remedy: '' },
  {
    code: 'StillInUse',
    kind: 'transient',
    message: /is in use by|has active endpoints/,
    remedy: '',
  },
  { code: 'BadRequest', kind: 'refused', status: 400, remedy: '' },
  { code: 'DockerForbidden', kind: 'refused', status: 401, remedy: '' },
  { code: 'DockerForbidden', kind: 'refused', status: 403, remedy: '' },
  { code: 'SwarmError', kind: 'transient', message: /rpc error/, remedy: '' },
];

/**
 * Unknown errors count as transient. Retrying is the safer default, and the controller limits
 * retries.
 */
const UNKNOWN: ErrorRule = { code: 'DockerError', kind: 'transient', remedy: '' };

/**
 * Converts a docker-modem error to an OperatingError. `attempt` describes the failed operation, and
 * `address` is the Docker daemon's address.
 */
export function classifyDockerError(
  error: unknown,
  attempt: string,
  address: string,
): OperatingError {
  if (error instanceof OperatingError) return error;
  const facts = extractErrorDetails(error);
  const rule = RULES.find((each) => applies(each, facts)) ?? UNKNOWN;
  const sentence = `${attempt} at ${address}: ${facts.message}${/[.?!]$/.test(facts.message) ? '' : '.'}`;
  const text = rule.remedy === '' ? sentence : `${sentence} ${rule.remedy}`;
  return new OperatingError(rule.kind, rule.code, text, error);
}

interface ErrorDetails {
  readonly status: number | null;
  readonly errno: string | null;
  readonly message: string;
}

/**
 * Extracts the HTTP status (`statusCode`) and Docker's message (`json.message`) from a docker-modem
 * error.
 */
function extractErrorDetails(error: unknown): ErrorDetails {
  const fields = (typeof error === 'object' && error !== null ? error : {}) as {
    statusCode?: number;
    code?: unknown;
    name?: string;
    json?: { message?: string } | null;
  };
  return {
    status: fields.statusCode ?? null,
    errno: typeof fields.code === 'string' ? fields.code : (fields.name ?? null),
    message: (fields.json?.message ?? errorMessage(error)).trim(),
  };
}

function applies(rule: ErrorRule, facts: ErrorDetails): boolean {
  if (rule.status !== undefined && rule.status !== facts.status) return false;
  if (rule.errno !== undefined && !rule.errno.includes(facts.errno ?? '')) return false;
  return rule.message === undefined || rule.message.test(facts.message);
}
