/** Draws a recovery target with its options, and derives from the client's log which rows the user asks for. */
import { compareLsn } from '../../../src/core/postgres/lsn';
import { isInTimelineHistory } from '../../../src/core/postgres/timelines';
import { type Random } from '../../sim/kernel/random';
import { type TargetKind } from '../situations';
import {
  currentTimeline,
  listDrops,
  logOf,
  unnamedPoint,
  type Drop,
  type Timeline,
} from './client-log';
import { withoutMark } from './marks';
import { type Model, type Point } from './model';

export const DEFAULT_DATABASE = 'app';

/** The options of a command, without their dashes. */
export type Options = Readonly<Record<string, string | true>>;

export const wordsOf = (options: Options): readonly string[] =>
  Object.entries(options).flatMap(([name, value]) => [
    `--${name}`,
    ...(value === true ? [] : [value]),
  ]);

export interface Sample {
  readonly kind: TargetKind;
  /** The rows that the user asks for. */
  readonly point: Point;
  readonly options: Options;
  /** As in `Offer`. */
  readonly lsn: string | null;
  /** Set if no backup that the options allow precedes the target. */
  readonly isUnreachable?: boolean;
  /** The transaction whose time the command must print. */
  readonly drop?: Drop;
}

/** A physical backup that the status lists. */
export interface ListedBackup {
  readonly id: string;
  readonly timeline: number;
  /** The position at which the backup ends. */
  readonly lsn: string;
  /** Whether the copy from which the restore reads has this backup, verified and intact. */
  readonly isAvailable: boolean;
}

export interface Choices {
  readonly model: Model;
  /** Ordered by timeline and position. */
  readonly backups: readonly ListedBackup[];
  /** Whether the model can tell which backup is the newest. Damage or a running backup prevents this. */
  readonly isNewestKnown: boolean;
}

/** A target on one timeline, before that timeline is named. */
interface Placed extends Omit<Sample, 'lsn'> {
  /** The earliest position that the restore needs. */
  readonly lsn: string;
}

type Placer = (choices: Choices, line: Timeline, random: Random) => Placed | null;

/** Favors the last items, because a fault usually affects what the preceding steps have made. */
export const pickRecent = <T>(items: readonly T[], random: Random): T =>
  random.pick(random.pick([items, items.slice(-3), items.slice(-1)]));

const isCurrent = ({ model }: Choices, line: Timeline): boolean => currentTimeline(model) === line;

/** `lsn` is null for the end of the timeline. */
const precedes = (backup: ListedBackup, line: Timeline, lsn: string | null): boolean =>
  isInTimelineHistory(backup, line) && (lsn === null || compareLsn(backup.lsn, lsn) <= 0);

/** Sometimes names a backup, and occasionally one from which the target cannot be reached. */
function drawStart(
  choices: Choices,
  line: Timeline,
  lsn: string | null,
  random: Random,
): { readonly named: ListedBackup | null; readonly isUnreachable: boolean } {
  const available = choices.backups.filter(({ isAvailable }) => isAvailable);
  const candidates = random.chance(0.2)
    ? available
    : available.filter((each) => precedes(each, line, lsn));
  if (candidates.length > 0 && random.chance(0.3)) {
    const named = random.pick(candidates);
    return { named, isUnreachable: !precedes(named, line, lsn) };
  }
  const hasBackup = choices.backups.some((each) => precedes(each, line, lsn));
  return { named: null, isUnreachable: !hasBackup && !isCurrent(choices, line) };
}

const backupOption = (named: ListedBackup | null): Options =>
  named === null ? {} : { backup: named.id };

const atEnd: Placer = (choices, line, random) => {
  const { named, isUnreachable } = drawStart(choices, line, null, random);
  return {
    kind: isCurrent(choices, line) ? 'latest' : 'the end of an earlier timeline',
    options: { latest: true, ...backupOption(named) },
    ...{ point: line.end, lsn: named?.lsn ?? line.end.lsn, isUnreachable },
  };
};

/** A backup contains every commit that was acknowledged before it was requested. */
const atBackup: Placer = ({ model, backups, isNewestKnown }, line, random) => {
  const requested = logOf(model).backups;
  const inHistory = backups.filter((each) => precedes(each, line, null));
  const known = inHistory.filter(({ id, isAvailable }) => isAvailable && id in requested);
  if (known.length === 0) return null;
  const backup = pickRecent(known, random);
  const isImplied = isNewestKnown && backup === inHistory.at(-1) && random.chance(0.4);
  return {
    kind: 'the end of a backup',
    point: unnamedPoint(`backup ${backup.id}`, backup.lsn, requested[backup.id]!),
    options: { immediate: true, ...backupOption(isImplied ? null : backup) },
    lsn: backup.lsn,
  };
};

type Way = readonly [options: Options, expected: Point];

/** Lists the ways to name a point, or the moment just before its transaction. */
function listWays(point: Point, hasBackup: boolean): readonly Way[] {
  const { name, time, xid, lsn, commit, held, isNamed, isNameReused } = point;
  const before = { ...point, held: { ...held, contents: withoutMark(held.contents, name) } };
  // With a backup, a name selects its first use after that backup.
  const named = hasBackup && isNameReused === true ? before : point;
  const ways: Way[] = [
    [{ time }, point],
    [{ xid }, point],
    [{ xid, exclusive: true }, before],
    [{ lsn, exclusive: true }, point],
  ];
  if (isNamed) ways.push([{ name }, named]);
  if (commit === undefined) return ways;
  return [
    ...ways,
    [{ time: commit.time }, point],
    [{ time: commit.time, exclusive: true }, before],
    [{ lsn: commit.lsn }, point],
    [{ lsn: commit.lsn, exclusive: true }, before],
  ];
}

const atPoint: Placer = (choices, line, random) => {
  if (line.points.length === 0) return null;
  const point = pickRecent(line.points, random);
  const lsn = point.commit?.fromLsn ?? point.lsn;
  const { named, isUnreachable } = drawStart(choices, line, lsn, random);
  const ways = listWays(point, named !== null);
  // Most users know only a time.
  const [options, expected] = random.chance(0.3) ? ways[0]! : random.pick(ways);
  // The backup may end between the two uses of the name.
  const isEither = isUnreachable && 'name' in options;
  return {
    kind: isCurrent(choices, line) ? 'an earlier target' : 'a target on an earlier timeline',
    point: isEither ? { ...expected, orContents: point.held.contents } : expected,
    options: { ...options, ...backupOption(named) },
    ...{ lsn: named?.lsn ?? lsn, isUnreachable },
  };
};

/** `current` is the timeline of the named backup, or else that of the newest one. */
function drawTimelineOption(
  choices: Choices,
  line: Timeline,
  { backup }: Options,
  random: Random,
): Options {
  if (isCurrent(choices, line) && random.chance(0.6)) return {};
  const newest = choices.isNewestKnown ? choices.backups.at(-1) : undefined;
  const start = backup === undefined ? newest : choices.backups.find(({ id }) => id === backup);
  const timeline = random.pick([
    String(line.timeline),
    ...(isCurrent(choices, line) ? ['latest'] : []),
    ...(start?.isAvailable === true && start.timeline === line.timeline ? ['current'] : []),
  ]);
  return { timeline };
}

/** A time needs no timeline, even outside the current timeline's history. */
const byTime = (kind: TargetKind, point: Point): Sample => ({
  ...{ kind, point, options: { time: point.time }, lsn: null },
});

/** ISO 8601, and the formats of PostgreSQL's log, of psql in another time zone and of `docker logs -t`. */
const TIME_FORMATS: readonly ((time: string) => string)[] = [
  (time) => time,
  (time) => time.replace('T', ' ').replace('Z', ' UTC'),
  (time) => {
    const local = new Date(Date.parse(time) + 2 * 3_600_000).toISOString();
    return `${local.slice(0, 19).replace('T', ' ')}${time.slice(19, -1)}+02`;
  },
  (time) => time.replace('Z', '999Z'),
];

/** The log must have the primary's current position. */
export function drawSample(choices: Choices, random: Random): Sample {
  const sample = drawTarget(choices, random);
  const { time } = sample.options;
  if (typeof time !== 'string') return sample;
  const format = random.fork('format').pick(TIME_FORMATS);
  return { ...sample, options: { ...sample.options, time: format(time) } };
}

function drawTarget(choices: Choices, random: Random): Sample {
  const { abandoned = [], replaced = [] } = choices.model;
  if (replaced.length > 0 && random.chance(0.5)) {
    return byTime('a time in a replaced version', random.pick(replaced));
  }
  if (abandoned.length > 0 && random.chance(0.25)) {
    return byTime('a time on an abandoned timeline', random.pick(abandoned));
  }
  const { timelines } = logOf(choices.model);
  const isEarlier = timelines.length > 1 && random.chance(0.4);
  const line = isEarlier ? pickRecent(timelines.slice(0, -1), random) : timelines.at(-1)!;
  const placers = isEarlier
    ? [atEnd, atEnd, atEnd, atBackup, atPoint, atPoint]
    : [atEnd, atBackup, atBackup, atPoint, atPoint, atPoint];
  let placed: Placed | null = null;
  while (placed === null) placed = random.pick(placers)(choices, line, random);
  const timeline = drawTimelineOption(choices, line, placed.options, random);
  const options = { ...placed.options, ...timeline };
  return { ...placed, options, lsn: isEarlier ? null : placed.lsn };
}

/** The rows of all tables must be those that were acknowledged before the drop was. */
export function drawDropSample(choices: Choices, random: Random): Sample {
  const line = currentTimeline(choices.model);
  const drop = pickRecent(listDrops(choices.model), random);
  const { database, table, before, fromLsn } = drop;
  const { named, isUnreachable } = drawStart(choices, line, fromLsn, random);
  const options = {
    'before-drop': random.pick([table, `public.${table}`]),
    ...(database === DEFAULT_DATABASE ? {} : { database }),
    ...backupOption(named),
  };
  return {
    kind: 'just before a drop',
    point: unnamedPoint(`the drop of ${database}.${table}`, fromLsn, before),
    options: { ...options, ...drawTimelineOption(choices, line, options, random) },
    ...{ lsn: named?.lsn ?? fromLsn, isUnreachable, drop },
  };
}

export function latestSample(model: Model): Sample {
  const { end } = currentTimeline(model);
  return { kind: 'latest', point: end, options: { latest: true }, lsn: end.lsn };
}
