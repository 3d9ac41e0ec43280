/** Converts git's error output to an OperatingError with a code and a hint. */
import { OperatingError } from '../../core/base/errors';
import { type Reason } from '../../core/base/reasons';

interface KnownGitError {
  readonly pattern: RegExp;
  readonly code: Reason;
  readonly hint: string;
}

/**
 * Known git errors, in order of precedence. The order matters because git often also prints a
 * connection error when the server denies access.
 */
const KNOWN_ERRORS: readonly KnownGitError[] = [
  {
    pattern: /host key verification failed|remote host identification has changed/i,
    code: 'GitHostUnknown',
    hint: "add the Git server's host key to the file specified by PGSWARM_GIT_KNOWN_HOSTS_FILE (use ssh-keyscan HOST to get the key)",
  },
  {
    pattern: /server (certificate )?verification failed|ssl certificate problem|certificate verif/i,
    code: 'GitCertificateUntrusted',
    hint: 'if the server uses a private CA, store its certificate in a secret and run: pgswarm install --git-ca SECRET',
  },
  {
    pattern: /not allowed to push|protected branch|hook declined/i,
    code: 'GitDenied',
    hint: "the server's rules for the branch do not allow the push",
  },
  {
    pattern:
      /authentication failed|could not read (username|password)|permission denied|access denied|invalid (username|credentials)|returned error: 40[13]|access denied or repository not exported/i,
    code: 'GitDenied',
    hint: 'check the access token or SSH key and its permissions on the repository',
  },
  {
    pattern: /couldn't find remote ref|remote branch .* not found/i,
    code: 'GitBranchMissing',
    hint: 'check PGSWARM_GIT_BRANCH',
  },
  {
    pattern:
      /repository .*not found|does not appear to be a git repository|no such (repository|project)|returned error: (30[1278]|404|410)|unable to update url base|redirect|repository not exported/i,
    code: 'GitRepositoryMissing',
    hint: 'if the repository has moved, update PGSWARM_GIT_REPOSITORY',
  },
  {
    pattern:
      /\[rejected\]|non-fast-forward|fetch first|failed to update ref|cannot lock ref|stale info/i,
    code: 'GitOutrun',
    hint: 'the branch was updated concurrently; pgswarm will retry from the latest commit',
  },
  {
    pattern:
      /could not resolve|unable to (access|connect|look up)|connection (refused|timed out|reset|closed)|could not read from remote|timed out|early eof|hung up|no route to host|network is unreachable|rpc failed|returned error: 5\d\d/i,
    code: 'GitUnreachable',
    hint: 'pgswarm will retry; running clusters are not affected',
  },
];

export function classifyGitError(command: string, stderr: string): OperatingError {
  const known = KNOWN_ERRORS.find(({ pattern }) => pattern.test(stderr));
  const summary = summarizeStderr(stderr);
  const hint = known === undefined ? '' : ` (${known.hint})`;
  const code = known?.code ?? 'GitFailed';
  return new OperatingError('transient', code, `git ${command} failed: ${summary}${hint}`);
}

/**
 * Whether the error suggests that the local clone is corrupt and should be recreated. Do not use
 * this for push errors. Failures to lock a ref count as corruption: fetches never run concurrently,
 * so the lock must have been left by a fetch that was killed.
 */
export const isCorruptRepositoryError = (error: unknown): boolean =>
  error instanceof OperatingError && (error.code === 'GitFailed' || error.code === 'GitOutrun');

/**
 * Joins the server's own messages and the last lines of git's error output. Commit IDs are omitted,
 * so that a repeated attempt yields the same text.
 */
function summarizeStderr(stderr: string): string {
  const lines = stderr.split(/[\r\n]+/).filter((line) => !/^(warning|hint):/.test(line));
  const tidy = (some: readonly string[]): readonly string[] =>
    some
      .map((line) =>
        line
          .replace(/^((remote|fatal|error): *)+/, '')
          .replaceAll(/\b[0-9a-f]{40,64}\b ?/g, '')
          .trim(),
      )
      .filter((line) => line !== '');
  const fromServer = tidy(lines.filter((line) => line.startsWith('remote:'))).slice(0, 3);
  return [...new Set([...fromServer, ...tidy(lines).slice(-4)])].join('; ').slice(0, 500);
}
