/** Whose commits synchronous replication does not cover, because `synchronous_commit` says so in the spec. */
import { type Spec } from './spec';

/** PostgreSQL takes a yes or a no for it, too (manual: "synchronous_commit"). */
const OFF: readonly string[] = ['off', 'false', 'no', '0'];
const LOCAL: readonly string[] = [...OFF, 'local'];

/** What such commits wait for instead; null: standbys have them on disk. */
export function uncoveredBy(value: string): string | null {
  const word = value.trim().toLowerCase();
  if (LOCAL.includes(word)) return 'commits do not wait for standbys';
  return word === 'remote_write'
    ? 'commits wait until standbys have them in memory, not on disk'
    : null;
}

/** As in `commits of the role reports`; empty: all are covered. */
export const uncoveredCommits = (spec: Spec): readonly string[] =>
  sessionsWith(spec, (value) => uncoveredBy(value) !== null);

/** Whether some commits are acknowledged before they reach the primary's own disk. */
export const hasUnflushedCommits = (spec: Spec): boolean =>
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
    ...(isUncovered(postgres.parameters) ? ['sessions that do not set it themselves'] : []),
    ...roles.filter(({ settings }) => isUncovered(settings)).map(({ name }) => `the role ${name}`),
    ...databases
      .filter(({ settings }) => isUncovered(settings))
      .map(({ name }) => `the database ${name}`),
  ];
}

/** `commits of the role reports and the database logs (synchronous_commit)`; null: all are covered. */
export function uncoveredText(spec: Spec): string | null {
  const whose = uncoveredCommits(spec);
  return whose.length === 0 ? null : `commits of ${whose.join(' and ')} (synchronous_commit)`;
}
