/** Reads the Git repository settings from the operator's environment. */
import { parseDuration } from '../../base/quantities';

export interface GitSettings {
  /** A URL, `user@host:path`, or the path of a repository on the manager. */
  readonly repository: string;
  readonly branch: string;
  /** A directory or file in the repository. Empty for the whole repository. */
  readonly path: string;
  readonly pollMs: number;
  /** The paths of the credential files. A path is null if that credential is not needed. */
  readonly tokenFile: string | null;
  readonly sshKeyFile: string | null;
  readonly knownHostsFile: string | null;
  /** The certificate of a private CA for HTTPS, in PEM format. Absent if there is none. */
  readonly caFile?: string;
  readonly webhook: WebhookSettings | null;
  /** The URL to which commit statuses are posted. `{commit}` is replaced by the commit ID. */
  readonly statusUrl: string | null;
  /** A file containing a header for status requests, such as `Authorization: Bearer …`. */
  readonly statusHeaderFile: string | null;
}

export interface WebhookSettings {
  readonly port: number;
  readonly secretFile: string;
}

export type GitSettingsResult =
  | { readonly kind: 'none' }
  | { readonly kind: 'settings'; readonly settings: GitSettings }
  | { readonly kind: 'problem'; readonly message: string };

type Environment = Readonly<Record<string, string | undefined>>;

export const DEFAULT_WEBHOOK_PORT = 7703;
const POLL_MS = 30_000;
/** The minimum polling interval. Users who need lower latency should use the webhook. */
const POLL_MIN_MS = 1_000;

/** Parses the `PGSWARM_GIT_…` variables. Returns `none` if no repository is configured. */
export function parseGitSettings(environment: Environment): GitSettingsResult {
  const read = (name: string): string | null => {
    const value = environment[`PGSWARM_GIT_${name}`]?.trim() ?? '';
    return value === '' ? null : value;
  };
  const repository = read('REPOSITORY');
  if (repository === null) return { kind: 'none' };
  const poll = parseDuration(read('POLL') ?? `${POLL_MS / 1000}s`);
  if (poll.kind === 'problem') {
    return { kind: 'problem', message: `PGSWARM_GIT_POLL: ${poll.message}: ${poll.hint}` };
  }
  const caFile = read('CA_FILE');
  const settings: GitSettings = {
    repository,
    branch: read('BRANCH') ?? 'main',
    path: (read('PATH') ?? '').replace(/^(\.?\/)+|^\.$|\/+$/g, ''),
    pollMs: Math.max(poll.value, POLL_MIN_MS),
    tokenFile: read('TOKEN_FILE'),
    sshKeyFile: read('SSH_KEY_FILE'),
    knownHostsFile: read('KNOWN_HOSTS_FILE'),
    ...(caFile === null ? {} : { caFile }),
    webhook: parseWebhookSettings(read('WEBHOOK_SECRET_FILE'), read('WEBHOOK_PORT')),
    statusUrl: read('STATUS_URL'),
    statusHeaderFile: read('STATUS_HEADER_FILE'),
  };
  const message = validateSettings(settings);
  return message === null ? { kind: 'settings', settings } : { kind: 'problem', message };
}

const parseWebhookSettings = (
  secretFile: string | null,
  port: string | null,
): GitSettings['webhook'] =>
  secretFile === null ? null : { secretFile, port: Number(port ?? DEFAULT_WEBHOOK_PORT) };

const validateSettings = (settings: GitSettings): string | null =>
  repositoryProblem(settings.repository) ??
  branchProblem(settings.branch) ??
  pathProblem(settings.path) ??
  portProblem(settings.webhook) ??
  statusProblem(settings.statusUrl) ??
  userProblem(settings) ??
  keyProblem(settings) ??
  plaintextTokenProblem(settings);

const URL_FORM = /^(?<scheme>https?|ssh|git|file):\/\/(?:(?<user>[^/@]*)@)?[^/@\s]*\/\S+$/;
/** Matches `git@host:path`. The host must not start with `-`, which would be read as an option. */
const SCP_FORM = /^(?:[\w.-]+@)?[\w][\w.-]*:(?!\/\/|:)\S+$/;

/** Recognizes both `ssh://` URLs and the scp-like syntax. */
export const isSshRepository = (repository: string): boolean =>
  repository.startsWith('ssh://') ||
  (!repository.startsWith('/') && !URL_FORM.test(repository) && SCP_FORM.test(repository));

function repositoryProblem(repository: string): string | null {
  const url = URL_FORM.exec(repository);
  if (url?.groups?.['user']?.includes(':') === true) {
    return 'PGSWARM_GIT_REPOSITORY must not contain a password, because anyone who can inspect the service could read it. Store the password in a secret and set PGSWARM_GIT_TOKEN_FILE to its path';
  }
  if (url !== null || repository.startsWith('/') || SCP_FORM.test(repository)) return null;
  // Redact everything before the @. It may be a password, and this message appears in logs and
  // conditions.
  const shown = JSON.stringify(repository.replace(/\/\/.*@/, '//…@'));
  return `PGSWARM_GIT_REPOSITORY: ${shown} is not a valid repository address; use https://…, ssh://…, git://…, git@host:path, or an absolute path`;
}

/** Rejects an HTTP user name that is probably a token, as in `https://ghp_…@github.com/…`. */
const userProblem = ({ repository, tokenFile }: GitSettings): string | null =>
  tokenFile === null && /^https?:\/\/[^/]*@/.test(repository)
    ? 'PGSWARM_GIT_REPOSITORY contains a user name, but PGSWARM_GIT_TOKEN_FILE is not set. If the user name is a token, move it to a secret, because the URL is visible to anyone who can inspect the service or a cluster'
    : null;

const LOOPBACK = /^http:\/\/(?:[^/@]*@)?(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?\//;

/**
 * Rejects the use of a token over plain HTTP, because every request would expose it to
 * eavesdroppers.
 */
const plaintextTokenProblem = ({ repository, tokenFile }: GitSettings): string | null =>
  tokenFile !== null && repository.startsWith('http:') && !LOOPBACK.test(repository)
    ? 'PGSWARM_GIT_REPOSITORY uses http://, which would send the token in PGSWARM_GIT_TOKEN_FILE unencrypted; use https://, or remove the token if the repository does not require it'
    : null;

/**
 * Validates a branch name against a subset of the git-check-ref-format(1) rules, so that Git cannot
 * mistake it for an option or a revision expression.
 */
function branchProblem(branch: string): string | null {
  const isName = /^[\w][\w./+#@-]*$/.test(branch) && !/\.\.|\/\/|@\{|\/$|\.$/.test(branch);
  return isName ? null : `PGSWARM_GIT_BRANCH: ${JSON.stringify(branch)} is not a valid branch name`;
}

const pathProblem = (path: string): string | null =>
  path.split('/').includes('..')
    ? `PGSWARM_GIT_PATH: ${JSON.stringify(path)} points outside the repository`
    : null;

const portProblem = (webhook: WebhookSettings | null): string | null =>
  webhook === null || (Number.isInteger(webhook.port) && webhook.port > 0 && webhook.port < 65_536)
    ? null
    : 'PGSWARM_GIT_WEBHOOK_PORT must be a port number between 1 and 65535';

const statusProblem = (url: string | null): string | null =>
  url === null || /^https?:\/\/[^/\s]+\/?\S*$/.test(url)
    ? null
    : 'PGSWARM_GIT_STATUS_URL must be an http:// or https:// URL';

function keyProblem({
  repository,
  tokenFile,
  sshKeyFile,
  knownHostsFile,
}: GitSettings): string | null {
  if (isSshRepository(repository) && (sshKeyFile === null || knownHostsFile === null)) {
    return 'SSH requires both PGSWARM_GIT_SSH_KEY_FILE (for authentication) and PGSWARM_GIT_KNOWN_HOSTS_FILE (for host key verification)';
  }
  if (tokenFile !== null && !/^https?:/.test(repository)) {
    return 'PGSWARM_GIT_TOKEN_FILE can only be used with an https:// repository';
  }
  const isPlain = [sshKeyFile, knownHostsFile].every((path) => /^[\w./-]*$/.test(path ?? ''));
  return isPlain
    ? null
    : 'the paths in PGSWARM_GIT_SSH_KEY_FILE and PGSWARM_GIT_KNOWN_HOSTS_FILE may contain only letters, digits and the characters ._/-';
}
