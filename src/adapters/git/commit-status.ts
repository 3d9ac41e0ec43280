/** Posts the result of applying a commit to an external service as JSON. */
import { type GitSettings } from '../../core/swarm/installation/git-settings';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type Commit } from '../../core/model/spec/spec';
import { readGitSecretFile } from './repository';
import { findEnvironmentProxy, sendHttpRequest } from '../http-request';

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

/** GitLab's API has this prefix, and calls the state `failed` instead of `failure`. */
const GITLAB_PATH = '/api/v4/projects/';

export function buildStatusPayload(url: string, commitStatus: CommitStatus): unknown {
  const payload = { context: 'pgswarm', ...commitStatus };
  if (!url.includes(GITLAB_PATH)) return payload;
  const { state, branch } = commitStatus;
  return { ...payload, state: state === 'failure' ? 'failed' : state, ref: branch };
}

/**
 * Posts the commit status, and throws if the request fails. The error is `refused` if repeating the
 * request cannot help.
 */
export async function postCommitStatus(
  url: string,
  { statusHeaderFile: headerFile, caFile }: Pick<GitSettings, 'statusHeaderFile' | 'caFile'>,
  commitStatus: CommitStatus,
): Promise<void> {
  const body = JSON.stringify(buildStatusPayload(url, commitStatus));
  const options = {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      'user-agent': 'pgswarm',
      ...(headerFile === null ? {} : parseHeader(await readGitSecretFile(headerFile), headerFile)),
    },
    ...(caFile == null ? {} : { caCertificates: await readGitSecretFile(caFile) }),
    proxy: findEnvironmentProxy(url),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  };
  const to = url.replaceAll('{commit}', commitStatus.commit.id);
  const refusal = await sendHttpRequest(to, options, body).catch((error: unknown) => {
    throw postError('transient', errorMessage(error));
  });
  if (refusal === null) return;
  const { status, message } = refusal;
  const isFinal = status === 400 || status === 422;
  throw postError(isFinal ? 'refused' : 'transient', message);
}

const postError = (kind: 'refused' | 'transient', because: string): OperatingError =>
  new OperatingError(kind, 'StatusNotTaken', `could not post the commit status: ${because}`);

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
