/** Metadata of the commit from which a spec was read. */
import { type Commit } from '../../model/spec/spec';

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
