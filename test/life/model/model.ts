/** What is known of a life without asking it. */
import { type LoginRotation } from '../../../src/core/postgres/logins';
import { type Contents, type TableContents } from './contents';

/** What is there at a moment. */
export interface Held {
  readonly contents: Contents;
  /** Tables in `app` that appear when their transaction is committed; by its name. */
  readonly prepared: Readonly<Record<string, Prepared>>;
  /** All that were ever prepared, finished or not. */
  readonly everPrepared?: Readonly<Record<string, Prepared>>;
}

export interface Prepared {
  readonly table: string;
  readonly contents: TableContents;
}

/** The published table, and its copy in each subscribing database. */
export const FEED = 'feed';

export interface Model extends Held {
  /** The owner's password; absent if never rotated. Deleting the cluster does not preserve it. */
  readonly login?: LoginRotation | 'unknown';
  /** What `feed` has outside: it arrives here a little later. */
  readonly published: TableContents['rows'];
  /** Numbers up to here are in somebody's name. */
  readonly fresh: number;
  /** Oldest first; all of them are on the way to the present one. */
  readonly points: readonly Point[];
  /** A restored copy is in the place of the data. */
  readonly restored: Restored | null;
  /**
   * Transactions that may be prepared again: recovery to a time ends before the next commit, and what was
   * prepared in between is replayed.
   */
  readonly mayBePrepared?: Readonly<Record<string, Prepared>>;
}

/** A moment to which the cluster can be restored, and what it held then. */
export interface Point {
  readonly name: string;
  /** Its restore point is on the present timeline, too. */
  readonly isNamed: boolean;
  readonly lsn: string;
  /** Of the last transaction before it. */
  readonly xid: string;
  /** ISO 8601, with microseconds. */
  readonly time: string;
  readonly held: Held;
}

export interface Restored {
  /** As it is known once this is accepted. */
  readonly point: Point;
  readonly preparedLater: Readonly<Record<string, Prepared>>;
  readonly before: Held;
}

export function rememberedPoint(model: Model, point: Point): Model {
  return { ...model, points: [...model.points, point] };
}

/** Nobody else sees it yet, and there is a way back. */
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
  if (model.restored === null) throw new Error('nothing was restored');
  return { ...model, ...model.restored.before, restored: null };
}

/** What came after the point is on a timeline that was left. */
export function accepted(model: Model): Model {
  const { restored, points } = model;
  if (restored === null) throw new Error('nothing was restored');
  const left = points.findIndex(({ name }) => name === restored.point.name);
  const kept = left < 0 ? points : [...points.slice(0, left), restored.point];
  return { ...model, points: kept, restored: null, mayBePrepared: restored.preparedLater };
}

/** As the server says, if that is possible. */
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

/** All that was published has arrived. */
export function fed(model: Model): Model {
  const databases = Object.entries(model.contents).map(([name, database]) => {
    const feed = database.tables[FEED];
    if (feed === undefined) return [name, database] as const;
    const tables = { ...database.tables, [FEED]: { ...feed, rows: model.published } };
    return [name, { ...database, tables }] as const;
  });
  return { ...model, contents: Object.fromEntries(databases) };
}
