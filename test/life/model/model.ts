/** Models the expected state of the cluster. */
import { type LoginRotation } from '../../../src/core/postgres/types';
import { type ClientLog, type TableName } from './client-log';
import { type Contents, type TableContents } from './contents';

/** The data and prepared transactions at one point in time. */
export interface Held {
  readonly contents: Contents;
  /** The prepared transactions, keyed by name. Each creates a table in `app` when it commits. */
  readonly prepared: Readonly<Record<string, Prepared>>;
  /** All transactions prepared so far, including finished ones. */
  readonly everPrepared?: Readonly<Record<string, Prepared>>;
}

export interface Prepared {
  readonly table: string;
  readonly contents: TableContents;
}

/** The published table, and its copy in each subscribing database. */
export const FEED = 'feed';

export interface Model extends Held {
  /** The owner's password; absent if never rotated. */
  readonly login?: LoginRotation;
  /** The rows of `feed` on the publisher. They reach the cluster asynchronously. */
  readonly published: TableContents['rows'];
  /** The last number used to generate a unique name. */
  readonly fresh: number;
  /** The recovery targets in the current timeline's history, oldest first. */
  readonly points: readonly Point[];
  /** The recovery targets that accepted restores have left on abandoned timelines. */
  readonly abandoned?: readonly Point[];
  /** The recovery targets of the systems that an upgrade or its undo has replaced. */
  readonly replaced?: readonly Point[];
  /** Only a hunt keeps this log. */
  readonly log?: ClientLog;
  /** The table that the last step has dropped, truncated, renamed or rewritten on purpose. */
  readonly victim?: TableName;
  /** The standby whose clock is wrong, and how far that clock is ahead. */
  readonly wrongClock?: { readonly server: string; readonly byMs: number };
  readonly isUpgraded?: true;
  /** The only server, if its PostgreSQL cannot start, and the end of its last commit. */
  readonly unstartable?: { readonly server: string; readonly lsn: string };
  /** Set once WAL or a backup has been damaged, after which some targets may be lost. */
  readonly isDamaged?: true;
  /** Set once a forced promotion has left a gap, which the status reports while earlier backups remain. */
  readonly hasWalGap?: true;
  readonly damagedBackups?: readonly string[];
  /** The restore that is waiting to be accepted or undone, if any. */
  readonly restored: Restored | null;
  /**
   * Transactions that may reappear as prepared. Recovery to a target time stops before the next
   * commit, so it replays any PREPARE TRANSACTION between the target and that commit.
   */
  readonly mayBePrepared?: Readonly<Record<string, Prepared>>;
}

/** A recovery target and the data expected there. */
export interface Point {
  readonly name: string;
  /** Whether the named restore point is still in the current timeline's history. */
  readonly isNamed: boolean;
  readonly lsn: string;
  /** The ID of the last transaction before the target. */
  readonly xid: string;
  /** ISO 8601, with microseconds. */
  readonly time: string;
  readonly held: Held;
  /** Set if the name was also used just before the transaction. */
  readonly isNameReused?: boolean;
  /** The transaction's commit record, and a position before all the target's records. Only a hunt reads it. */
  readonly commit?: { readonly lsn: string; readonly time: string; readonly fromLsn: string };
  /** Other contents that are equally correct. */
  readonly orContents?: Contents;
  /** The major version, if an upgrade or its undo has replaced the target's system. */
  readonly version?: number;
}

export interface Restored {
  /** The recovery target to record if the restore is accepted. */
  readonly point: Point;
  readonly preparedLater: Readonly<Record<string, Prepared>>;
  readonly before: Held;
}

/** Compares with the contents at a target. `compare` returns one message for each difference. */
export function differencesAt(
  { held, orContents }: Pick<Point, 'held' | 'orContents'>,
  compare: (expected: Contents) => readonly string[],
): readonly string[] {
  return orContents !== undefined && compare(orContents).length === 0 ? [] : compare(held.contents);
}

export function rememberedPoint(model: Model, point: Point): Model {
  return { ...model, points: [...model.points, point] };
}

export const latestPoint = (model: Model, lsn: string): Point => ({
  ...{ name: 'latest', isNamed: false, lsn, xid: '', time: '', held: heldBy(model) },
});

/** Models a restore that has not been accepted yet and can still be undone. */
export function restoredTo(model: Model, point: Point, isByTime: boolean): Model {
  const before = model.restored?.before ?? heldBy(model);
  const known = point.held.everPrepared ?? {};
  const later = Object.entries(before.everPrepared ?? {}).filter(([name]) => !(name in known));
  const preparedLater = isByTime ? Object.fromEntries(later) : {};
  const restored = { point, preparedLater, before };
  return { ...model, everPrepared: {}, ...point.held, restored };
}

export const heldBy = ({ contents, prepared, everPrepared = {} }: Model): Held => ({
  ...{ contents, prepared, everPrepared },
});

export function undone(model: Model): Model {
  if (model.restored === null) throw new Error('there is no restore to undo');
  return { ...model, ...model.restored.before, restored: null };
}

/** Accepts the restore and moves later recovery targets to the abandoned ones. */
export function accepted(model: Model): Model {
  const { unstartable: _, restored, points, ...rest } = model;
  if (restored === null) throw new Error('there is no restore to accept');
  const left = points.findIndex(({ name }) => name === restored.point.name);
  const kept = left < 0 ? points : [...points.slice(0, left), restored.point];
  const abandoned = [...(model.abandoned ?? []), ...points.slice(kept.length)];
  return {
    ...rest,
    points: kept,
    abandoned,
    // The restore may have abandoned any drop.
    ...(model.log && { log: { ...model.log, drops: [] } }),
    restored: null,
    mayBePrepared: restored.preparedLater,
  };
}

/**
 * Adopts the server's list of prepared transactions. Returns null if the list contradicts the
 * model.
 */
export function withPrepared(model: Model, names: readonly string[]): Model | null {
  const { mayBePrepared = {}, ...rest } = model;
  const prepared = { ...model.prepared };
  for (const name of names) {
    const again = prepared[name] ?? mayBePrepared[name];
    if (again === undefined) return null;
    prepared[name] = again;
  }
  if (Object.keys(prepared).length > names.length) return null;
  return { ...rest, prepared, everPrepared: { ...model.everPrepared, ...prepared } };
}

/** Returns the model after all published rows have been replicated. */
export function fed(model: Model): Model {
  const databases = Object.entries(model.contents).map(([name, database]) => {
    const feed = database.tables[FEED];
    if (feed === undefined) return [name, database] as const;
    const tables = { ...database.tables, [FEED]: { ...feed, rows: model.published } };
    return [name, { ...database, tables }] as const;
  });
  return { ...model, contents: Object.fromEntries(databases) };
}
