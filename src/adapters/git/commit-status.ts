/** Posts the result of applying a commit to an external service as JSON. */
import { errorMessage, OperatingError } from '../../core/errors';
import { type Commit } from '../../core/git/source';
import { readGitSecretFile } from './repository';

export interface CommitStatus {
  readonly repository: string;
  readonly branch: string;
  readonly commit: Commit;
  /** Commit status as defined by GitHub and Gitea. `failure` means that a file was rejected. */
  readonly state: 'success' | 'failure' | 'pending';
  /** A one-line summary of the result. */
  readonly description: string;
  /** The outcome for each cluster file. */
  readonly files: readonly unknown[];
}

const TIMEOUT_MS = 10_000;

/**
 * Posts the commit status, and throws if the request fails. A slow or failed request does not
 * affect any cluster.
 */
export async function postCommitStatus(
  url: string,
  headerFile: string | null,
  commitStatus: CommitStatus,
): Promise<void> {
  const to = url.replaceAll('{commit}', commitStatus.commit.id);
  const response = await fetch(to, {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      'user-agent': 'pgswarm',
      ...(headerFile === null ? {} : parseHeader(await readGitSecretFile(headerFile), headerFile)),
    },
    body: JSON.stringify({ context: 'pgswarm', ...commitStatus }),
    // Reject redirects, because following one could leak the token to a different server.
    redirect: 'error',
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch((error: unknown) => {
    const cause = error instanceof Error && error.cause !== undefined ? error.cause : error;
    throw postError(errorMessage(cause));
  });
  await response.body?.cancel();
  if (!response.ok) throw postError(`the server returned HTTP ${response.status}`);
}

const postError = (because: string): OperatingError =>
  new OperatingError('transient', 'StatusNotTaken', `could not post the commit status: ${because}`);

/** Parses one HTTP header line, such as `Authorization: Bearer …`. */
function parseHeader(text: string, file: string): Record<string, string> {
  const match = /^([\w-]+):\s*([^\r\n]+)$/.exec(text.trim());
  const [, name, value] = match ?? [];
  if (name !== undefined && value !== undefined) return { [name]: value };
  throw new OperatingError(
    'refused',
    'StatusHeader',
    `${file} must contain a single HTTP header in the form "Name: value"`,
  );
}
