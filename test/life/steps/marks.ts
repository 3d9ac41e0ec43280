import { type Life } from '../life';
import { type Contents } from '../model/contents';
import { withMark } from '../model/marks';
import { MARKS, pad } from '../model/writes';
import { notePosition } from '../position';
import { untilReplayed } from '../settle';

export interface Mark {
  readonly key: number;
  /** When the commit was acknowledged. */
  readonly atMs: number;
  /** A WAL position at or after the end of the commit record. */
  readonly lsn: string;
  /** The contents of the cluster without this commit. */
  readonly before: Contents;
}

/** Commits one row. */
export async function mark(life: Life): Promise<Mark> {
  const { model } = life;
  const key = model.fresh + 1;
  await life.sql(
    'app',
    `insert into ${MARKS} select n, 'm', ${pad("'m'")} from (values (${key})) as m(n)`,
  );
  const atMs = Date.now();
  const [row] = await life.sql('app', 'select pg_current_wal_flush_lsn()::text as lsn');
  life.model = { ...model, fresh: key, contents: withMark(model.contents, key, 'm') };
  await notePosition(life);
  return { key, atMs, lsn: String(row!['lsn']), before: model.contents };
}

/** Waits until every standby has replayed the position, and returns its argument. */
export async function untilEverywhere<T extends Pick<Mark, 'lsn'>>(life: Life, at: T): Promise<T> {
  for (const standby of life.standbys) await untilReplayed(life, standby, at.lsn);
  return at;
}
