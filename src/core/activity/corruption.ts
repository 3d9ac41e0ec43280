/** Keeps servers with damaged pages from becoming the primary while there is an alternative. */
import { type ServerView } from '../situation';

/** Describes the corruption that the server has reported, or returns null if there is none. */
export function describeCorruption({ name, report }: ServerView): string | null {
  const finding = report?.findings?.find(({ type }) => type === 'DataIntact');
  return finding === undefined ? null : `${name} has damaged pages: ${finding.message}`;
}

/** Sorts servers with known corruption last. */
export const byIntegrity = (a: ServerView, b: ServerView): number =>
  Number(describeCorruption(a) !== null) - Number(describeCorruption(b) !== null);
