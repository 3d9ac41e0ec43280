/**
 * Finds the `synchronous_commit` settings in a spec that let sessions bypass synchronous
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
 * `the role app`. Empty if all commits are protected.
 */
export const listAsyncCommitSessions = (spec: Spec): readonly string[] =>
  sessionsWith(spec, (value) => describeUnsafeCommitMode(value) !== null);

/** Whether some commits are acknowledged before they reach the primary's own disk. */
export const allowsUnflushedCommits = (spec: Spec): boolean =>
  sessionsWith(spec, (value) => OFF.includes(value.trim().toLowerCase())).length > 0;

function sessionsWith(
  { postgres, roles = [], databases = [] }: Spec,
  matches: (value: string) => boolean,
): readonly string[] {
  const isUncovered = (settings: Readonly<Record<string, string>> = {}): boolean =>
    Object.entries(settings).some(
      ([name, value]) => name.toLowerCase() === 'synchronous_commit' && matches(value),
    );
  return [
    ...(isUncovered(postgres.parameters) ? ['sessions that use the cluster-wide setting'] : []),
    ...roles.filter(({ settings }) => isUncovered(settings)).map(({ name }) => `the role ${name}`),
    ...databases
      .filter(({ settings }) => isUncovered(settings))
      .map(({ name }) => `the database ${name}`),
  ];
}

/**
 * Describes the commits that synchronous replication does not protect, for example `commits of the
 * role app (synchronous_commit)`. Returns null if all commits are protected.
 */
export function describeAsyncCommitRisk(spec: Spec): string | null {
  const sessions = listAsyncCommitSessions(spec);
  return sessions.length === 0
    ? null
    : `commits from ${sessions.join(' and ')} (because of synchronous_commit)`;
}
