/** The situations that a hunt should reach. It reports those that it did not. */
import { type Layout } from './layout';

const TARGET_KINDS = [
  'latest',
  'an earlier target',
  'the end of a backup',
  'the end of an earlier timeline',
  'a target on an earlier timeline',
  'a time on an abandoned timeline',
  'a time in a replaced version',
] as const;
const METHODS = [
  'in place',
  'as a preview',
  'as a dump',
  'from an archive volume',
  'from the store',
] as const;

export type TargetKind = (typeof TARGET_KINDS)[number] | 'just before a drop';
export type Method = (typeof METHODS)[number];

export const SITUATIONS = [
  'one server',
  'a delayed standby',
  'synchronous replication',
  'a standby with the default durability',
  'a retention policy',
  'a retention tier',
  'PostgreSQL 17',
  'PostgreSQL 18',
  'an incremental backup',
  'an incremental backup after an accepted restore',
  'a backup that only a tier keeps',
  'a slow clock',
  'a fast clock',
  'a wrong clock on a server',
  'a backup on a standby whose clock is wrong',
  'a target time while a clock is wrong',
  'a backup while replay is blocked',
  'a renamed table',
  'a rewritten table',
  'a dropped table that is created again',
  'a loaded dump',
  'an accepted restore to a target within a backup',
  'a kill during a large write',
  'a complete segment without a status file',
  'a failover from a primary that cannot start',
  'a segment without its padding',
  'damaged WAL',
  'an emptied pg_wal',
  'a lost end of pg_wal',
  'a lost data volume',
  'a damaged backup',
  'an accepted upgrade',
  'an undone upgrade',
  'an upgrade with a login trigger',
  'a restore of a primary that cannot start',
  'a restore after damage',
  'a restore to latest in place',
  'a restore into an abandoned timeline',
  'a restore of a named backup into a new cluster',
  'a refusal of a target that was not offered',
  // A cluster file has no such target.
  ...METHODS.slice(0, 3).map((method) => `just before a drop, ${method}` as const),
  ...TARGET_KINDS.flatMap((kind) => METHODS.map((method) => `${kind}, ${method}` as const)),
] as const;

export type Situation = (typeof SITUATIONS)[number] | `${TargetKind}, ${Method}`;

export const situationsOf = (layout: Layout): readonly Situation[] => [
  `PostgreSQL ${layout.version}`,
  ...(layout.servers === 1 ? (['one server'] as const) : []),
  ...(layout.isDelayed ? (['a delayed standby'] as const) : []),
  ...(['preferred', 'required'].includes(layout.durability)
    ? (['synchronous replication'] as const)
    : []),
  ...(layout.durability === 'default' && layout.servers > 1
    ? (['a standby with the default durability'] as const)
    : []),
  ...(layout.retention === 'none' ? [] : (['a retention policy'] as const)),
  ...(layout.store === 'tiers' ? (['a retention tier'] as const) : []),
];

/** `lives` has the situations that each life reached. */
export function describeSituations(lives: readonly (readonly Situation[])[]): string {
  const counts = SITUATIONS.map(
    (name) => [name, lives.filter((each) => each.includes(name)).length] as const,
  );
  const reached = counts.filter(([, count]) => count > 0);
  const missed = counts.filter(([, count]) => count === 0).map(([name]) => `     ${name}`);
  return [
    'Reached, with the number of lives:',
    ...reached.map(([name, count]) => `${String(count).padStart(4)} ${name}`),
    ...(missed.length === 0 ? [] : ['Never reached:', ...missed]),
  ].join('\n');
}
