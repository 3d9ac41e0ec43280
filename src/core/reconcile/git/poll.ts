/** The result of the operator leader's last poll of the Git repository. */
import { type DoctorFinding } from '../../model/doctor-finding';
import { describeCommit } from './source';
import { type Reason } from '../../base/reasons';
import { type Commit } from '../../model/spec/spec';

export interface GitPollStatus {
  /** Absent until the first poll has finished. */
  readonly last?: GitPoll;
}

export type GitPoll = { readonly at: string } & (
  | { readonly problem: { readonly reason: Reason; readonly message: string } }
  | { readonly commit: Commit; readonly files: readonly PolledFile[] }
);

export interface PolledFile {
  readonly path: string;
  readonly cluster: string | null;
  readonly outcome: string;
  readonly message: string | null;
}

const NO_FILES = 'no cluster files were found; check --git-path and --git-branch';
const MAX_LISTED_FILES = 20;

/** Formats a heading, followed by one line for each cluster file. */
export function describeGitPoll(poll: GitPoll): readonly string[] {
  if ('problem' in poll) return [`Could not read the Git repository: ${poll.problem.message}`];
  const heading = `Git is at ${describeCommit(poll.commit)}`;
  if (poll.files.length === 0) return [`${heading}, but ${NO_FILES}.`];
  const rest = poll.files.length - MAX_LISTED_FILES;
  return [
    `${heading}:`,
    ...poll.files
      .slice(0, MAX_LISTED_FILES)
      .map(
        ({ path, outcome, message }) =>
          `  ${path}: ${outcome}${message === null ? '' : ` (${message})`}`,
      ),
    ...(rest > 0 ? [`  and ${rest} more files`] : []),
  ];
}

export function diagnoseGitPoll(poll: GitPoll): DoctorFinding {
  const isWorking =
    'files' in poll &&
    poll.files.length > 0 &&
    poll.files.every(({ outcome }) => outcome !== 'refused');
  return {
    severity: isWorking ? 'note' : 'warning',
    code: isWorking ? 'GitFollowed' : 'GitNotFollowed',
    what: describeGitPoll(poll).join('\n'),
    why: isWorking
      ? `The operator last polled the repository at ${poll.at}.`
      : `At the last poll (${poll.at}), the operator could not apply every commit.`,
    remedy: isWorking ? null : 'See docs/manual/gitops.md.',
  };
}
