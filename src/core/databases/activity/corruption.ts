/** Keeps servers with damaged pages from becoming the primary while there is an alternative. */
import { type ServerView } from '../../model/situation';
import { type ActivityFinding } from '../../model/protocol';

/** A page of a file. `file` is relative to the data directory. */
export interface PageAddress {
  readonly file: string;
  readonly page: number;
}

export function describeDamagedPages([
  first,
  ...others
]: readonly PageAddress[]): readonly ActivityFinding[] {
  if (first === undefined) return [];
  const more = others.length === 0 ? '' : `, and in at least ${others.length} more`;
  const message = `the checksum is wrong in page ${first.page} of the file ${first.file}${more}`;
  return [{ type: 'DataIntact', reason: 'ChecksumFailures', message }];
}

/** Describes the corruption that the server has reported, or returns null if there is none. */
export function describeCorruption({ name, report }: ServerView): string | null {
  const finding = report?.findings?.find(({ type }) => type === 'DataIntact');
  return finding === undefined ? null : `${name} has damaged pages: ${finding.message}`;
}

/** Sorts servers with known corruption last. */
export const byIntegrity = (a: ServerView, b: ServerView): number =>
  Number(describeCorruption(a) !== null) - Number(describeCorruption(b) !== null);
