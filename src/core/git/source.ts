/** Metadata of the commit from which a spec was read. */

export interface Commit {
  /** The full commit hash. */
  readonly id: string;
  /** The author's name. */
  readonly author: string;
  /** The committer date (not the author date), in ISO 8601. */
  readonly at: string;
  /** The first line of the commit message. */
  readonly subject: string;
}

/**
 * The Git revision last applied to a cluster. It is stored so that it survives a change of operator
 * leader.
 */
export interface AppliedGitRevision {
  /** The repository address, which never contains a password. */
  readonly repository: string;
  readonly branch: string;
  readonly path: string;
  /** Git's hash of the file's content. */
  readonly blob: string;
  /** The branch head when the file was applied. Later heads are expected to descend from it. */
  readonly head: Pick<Commit, 'id' | 'at'>;
  /** The most recent commit that changed the file, as of `head`. */
  readonly commit: Commit;
}

export const shortCommitId = (id: string): string => id.slice(0, 7);

/** Formats a commit as `commit 1a2b3c4 by Jane Doe`. */
export const describeCommit = ({ id, author }: Pick<Commit, 'id' | 'author'>): string =>
  `commit ${shortCommitId(id)} by ${author}`;

/** The `git log` format that `parseCommit` reads. */
export const GIT_LOG_FORMAT_OPTION = '--format=%H%x00%an%x00%cI%x00%s';

/**
 * Parses `GIT_LOG_FORMAT_OPTION` output. The text is sanitized because it comes from anyone with push
 * access and ends up in records, logs and terminals.
 */
export function parseCommit(text: string): Commit {
  const [id = '', author = '', at = '', subject = ''] = text.trimEnd().split('\0');
  const date = new Date(at);
  // Treat an invalid date as the Unix epoch, so that the commit never appears newer than the last
  // applied commit.
  const made = Number.isNaN(date.getTime()) ? new Date(0) : date;
  return {
    id,
    author: shortLine(author, 100),
    at: made.toISOString(),
    subject: shortLine(subject, 200),
  };
}

/**
 * Truncates text to one line and strips terminal control characters and bidirectional overrides.
 */
const shortLine = (text: string, lengthMax: number): string =>
  text
    .replace(/[\s\p{Cc}\p{Cf}]+/gu, ' ')
    .trim()
    .slice(0, lengthMax);
