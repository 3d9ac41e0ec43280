/**
 * What clients had been told when a timeline ended, a backup was requested or a table was dropped. A restore
 * is compared with this log, and never with pgswarm's own plan.
 */
import { type TimelineHistory } from '../../../src/core/postgres/timelines';
import { type Contents } from './contents';
import { heldBy, type Held, type Model, type Point } from './model';

export interface ClientLog {
  /** The timelines on which clients have read or written. The last one is the current one. */
  readonly timelines: readonly Timeline[];
  /** The data when each backup was requested, by ID. Automatic backups are not listed. */
  readonly backups: Readonly<Record<string, Held>>;
  /** The last drop or truncation of each table, oldest first. */
  readonly drops: readonly Drop[];
}

export interface Timeline extends TimelineHistory {
  /** The last state that clients saw on this timeline. */
  readonly end: Point;
  /** The recovery targets in its history. */
  readonly points: readonly Point[];
}

export interface TableName {
  readonly database: string;
  readonly table: string;
}

export interface Drop extends TableName {
  /** The data without the changes of that transaction. */
  readonly before: Held;
  /** A position before the transaction. */
  readonly fromLsn: string;
  /** The transaction committed between these times. */
  readonly sinceMs: number;
  readonly untilMs: number;
}

export const EMPTY_LOG: ClientLog = { timelines: [], backups: {}, drops: [] };

export const logOf = (model: Model): ClientLog => model.log ?? EMPTY_LOG;

export const currentTimeline = (model: Model): Timeline => logOf(model).timelines.at(-1)!;

export const withLog = (model: Model, changes: Partial<ClientLog>): Model => ({
  ...model,
  log: { ...logOf(model), ...changes },
});

/** A state that has no name, time or transaction of its own. */
export const unnamedPoint = (name: string, lsn: string, held: Held): Point => ({
  ...{ name, isNamed: false, lsn, xid: '', time: '', held },
});

/** Notes that the primary has the model's data at this position. */
export function withPosition(model: Model, lineage: TimelineHistory, lsn: string): Model {
  const others = logOf(model).timelines.filter(({ timeline }) => timeline !== lineage.timeline);
  const end = unnamedPoint(`the end of timeline ${lineage.timeline}`, lsn, heldBy(model));
  return withLog(model, { timelines: [...others, { ...lineage, end, points: model.points }] });
}

/**
 * A failover has lost the last commit, so the timeline ends at its fork. The former primary's archive may
 * still have that commit, and a restore along that timeline may then include it.
 */
export function withLostCommit(model: Model, contents: Contents): Model {
  const timelines = logOf(model).timelines.map((each, index, all) => {
    if (index < all.length - 1) return each;
    const { held } = each.end;
    return {
      ...each,
      end: { ...each.end, held: { ...held, contents }, orContents: held.contents },
    };
  });
  return withLog({ ...model, contents }, { timelines });
}

export const withBackup = (model: Model, id: string): Model =>
  withLog(model, { backups: { ...logOf(model).backups, [id]: heldBy(model) } });

export function withDrop(model: Model, drop: Drop): Model {
  const others = logOf(model).drops.filter(
    ({ database, table }) => database !== drop.database || table !== drop.table,
  );
  return withLog(model, { drops: [...others, drop] });
}

/** Lists the drops in the databases that still exist. */
export const listDrops = (model: Model): readonly Drop[] =>
  logOf(model).drops.filter(({ database }) => database in model.contents);
