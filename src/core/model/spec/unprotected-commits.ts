/**
 * Finds the `synchronous_commit` settings that let sessions bypass synchronous
 * replication.
 */
import { type Spec } from './spec';

/** The spellings of `off` that PostgreSQL accepts (manual: "synchronous_commit"). */
const OFF: readonly string[] = ['off', 'false', 'no', '0'];
const LOCAL: readonly string[] = [...OFF, 'local'];

/**
 * Describes how a `synchronous_commit` value weakens durability. Returns null if commits wait for
 * standbys to flush the WAL.
 */
export function describeUnsafeCommitMode(value: string): string | null {
  const word = value.trim().toLowerCase();
  if (LOCAL.includes(word)) return 'commits do not wait for standbys';
  return word === 'remote_write' ? 'commits do not wait for standbys to flush WAL to disk' : null;
}

/**
 * Lists the sessions whose commits are not protected by synchronous replication, as phrases such as
 * `the role app`. Empty if all commits are protected. `defaults` are the values found in the catalog.
 */
export const listAsyncCommitSessions = (
  spec: Spec,
  defaults: readonly string[] = [],
): readonly string[] =>
  sessionsWith(spec, defaults, (value) => describeUnsafeCommitMode(value) !== null);

/** Whether some commits are acknowledged before they reach the primary's own disk. */
export const allowsUnflushedCommits = (spec: Spec, defaults: readonly string[] = []): boolean =>
  sessionsWith(spec, defaults, (value) => OFF.includes(value.trim().toLowerCase())).length > 0;

function sessionsWith(
  { postgres, roles = [], databases = [] }: Spec,
  defaults: readonly string[],
  matches: (value: string) => boolean,
): readonly string[] {
  const isUncovered = (settings: Readonly<Record<string, string>> = {}): boolean =>
    Object.entries(settings).some(
      ([name, value]) => name.toLowerCase() === 'synchronous_commit' && matches(value),
    );
  const declared = [
    ...(isUncovered(postgres.parameters) ? ['sessions that use the cluster-wide setting'] : []),
    ...roles.filter(({ settings }) => isUncovered(settings)).map(({ name }) => `the role ${name}`),
    ...databases
      .filter(({ settings }) => isUncovered(settings))
      .map(({ name }) => `the database ${name}`),
  ];
  const other = declared.length === 0 ? '' : 'other ';
  return defaults.some(matches)
    ? [...declared, `any ${other}role or database with a lower default`]
    : declared;
}

/**
 * Describes the commits that synchronous replication does not protect, for example `commits of the
 * role app (synchronous_commit)`. Returns null if all commits are protected.
 */
export function describeAsyncCommitRisk(
  spec: Spec,
  defaults: readonly string[] = [],
): string | null {
  const sessions = listAsyncCommitSessions(spec, defaults);
  return sessions.length === 0
    ? null
    : `commits from ${sessions.join(' and ')} (because of synchronous_commit)`;
}
