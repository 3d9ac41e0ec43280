/** Steps that write data and record recovery targets. */
import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { currentTimeline, withDrop } from '../model/client-log';
import { type TableContents } from '../model/contents';
import {
  COLUMNS,
  MARKS,
  newRows,
  pad,
  togglePersistence,
  write as written,
  WRITES,
  type Author,
} from '../model/writes';
import { withMark } from '../model/marks';
import { heldBy, rememberedPoint, type Point } from '../model/model';
import { mark } from './marks';
import { ordinarily, type Verb } from './verb';

const DROP = /^(?:drop table|truncate) (\w+)$/;

async function write(life: Life, author: Author, random: Random): Promise<void> {
  const { model } = life;
  const fresh = model.fresh + 1;
  const planned = author(model.contents, random, fresh);
  if (planned === null) return;
  for (const { database, text } of planned.statements) {
    const sinceMs = Date.now();
    await life.sql(database, text);
    const [, table] = DROP.exec(text) ?? [];
    if (table === undefined || life.layout === null) continue;
    const fromLsn = currentTimeline(model).end.lsn;
    const drop = { database, table, before: heldBy(model), fromLsn, sinceMs, untilMs: Date.now() };
    life.model = withDrop(life.model, drop);
  }
  life.model = { ...life.model, fresh, contents: planned.after };
}

/** Performs several writes, because the full comparison after each step is expensive. */
async function writes(life: Life, random: Random): Promise<void> {
  for (let count = random.integer(2, 6); count > 0; count -= 1) {
    await write(life, random.pick(Object.values(WRITES)), random);
  }
}

const isoTime = (value: string): string =>
  `to_char(${value} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;

/** Asks PostgreSQL for the commit record, so that targets can lie exactly on it. */
async function findCommit(
  life: Life,
  xid: string,
  fromLsn: string,
): Promise<Pick<Point, 'commit'>> {
  if (life.layout === null) return {};
  const [row] = await life.sql(
    'postgres',
    `select start_lsn::text as lsn, ${isoTime("split_part(description, ';', 1)::timestamptz")} as time
       from pg_get_wal_records_info('${fromLsn}', pg_current_wal_flush_lsn())
       where xid = '${xid}' and record_type = 'COMMIT'`,
  );
  return { commit: { lsn: String(row!['lsn']), time: String(row!['time']), fromLsn } };
}

export async function remember(life: Life): Promise<void> {
  const { model } = life;
  const fresh = model.fresh + 1;
  const name = `p${fresh}`;
  const insert = `insert into ${MARKS} select n, '${name}', ${pad(`'${name}'`)} from (values (${fresh})) as m(n) returning pg_current_xact_id()::text as xid`;
  // A script that creates a restore point before each migration reuses its name.
  const isNameReused = fresh % 3 !== 0;
  const [start] = await life.sql('app', 'select pg_current_wal_insert_lsn()::text as lsn');
  if (isNameReused) await life.sql('app', `select pg_create_restore_point('${name}')`);
  const [row] = await life.sql('app', insert);
  const [point] = await life.sql(
    'app',
    `select pg_create_restore_point('${name}')::text as lsn, ${isoTime('clock_timestamp()')} as time`,
  );
  const xid = String(row!['xid']);
  const commit = await findCommit(life, xid, String(start!['lsn']));
  const contents = withMark(model.contents, fresh, name);
  life.model = rememberedPoint(
    { ...model, fresh, contents },
    {
      ...{
        name,
        isNamed: true,
        isNameReused,
        held: heldBy({ ...model, contents }),
        xid,
        ...commit,
      },
      ...{ lsn: String(point!['lsn']), time: String(point!['time']) },
    },
  );
}

const emptyTable = (name: string, tablespace: string | null = null): TableContents => ({
  ...{ rows: {}, tablespace, indexes: [`${name}_pkey`], isUnlogged: false },
});

/**
 * Creates a tablespace. Users may create its directory on every server or only on the primary, so
 * both cases are covered.
 */
async function tablespace(life: Life, random: Random): Promise<void> {
  const { model, place, primary, wanted } = life;
  const fresh = model.fresh + 1;
  const [name, table] = [`space${fresh}`, `t${fresh}`];
  const directory = `/var/lib/pgswarm/data/${name}`;
  for (const server of random.chance(0.5) ? wanted.servers : [primary]) {
    life.say(`${server}: mkdir ${directory}`);
    await place.swarm.container(server).run('mkdir', '-m', '700', '-p', directory);
  }
  await life.sql('app', `create tablespace ${name} location '${directory}'`);
  await life.sql('app', `create table ${table} (${COLUMNS}) tablespace ${name}`);
  const empty = emptyTable(table, name);
  const { text, rows } = newRows(empty, table, random, fresh);
  await life.sql('app', text);
  const { after } = written(model.contents, 'app', [], { tables: { [table]: { ...empty, rows } } });
  life.model = { ...model, fresh, contents: after };
}

async function prepare(life: Life, random: Random): Promise<void> {
  const { model } = life;
  const fresh = model.fresh + 1;
  const [name, table] = [`x${fresh}`, `t${fresh}`];
  const { text, rows } = newRows(emptyTable(table), table, random, fresh);
  const create = `create table ${table} (${COLUMNS})`;
  await life.sql('app', `begin; ${create}; ${text}; prepare transaction '${name}'`);
  const prepared = { table, contents: { ...emptyTable(table), rows } };
  const added = { [name]: prepared };
  life.model = {
    ...{ ...model, fresh, prepared: { ...model.prepared, ...added } },
    everPrepared: { ...model.everPrepared, ...added },
  };
}

async function finish(life: Life, random: Random): Promise<void> {
  const { model } = life;
  if (Object.keys(model.prepared).length === 0) return;
  const name = random.pick(Object.keys(model.prepared));
  const { [name]: finished, ...prepared } = model.prepared;
  const isCommitted = random.chance(0.7);
  await life.sql('app', `${isCommitted ? 'commit' : 'rollback'} prepared '${name}'`);
  const tables = isCommitted ? { [finished!.table]: finished!.contents } : {};
  const { after } = written(model.contents, 'app', [], { tables });
  life.model = { ...model, prepared, contents: after };
}

/** Writes the WAL record that an idle server logs within 15 s of its last activity. */
const IDLE = 'select pg_log_standby_snapshot()';
/** This limit must stay below `max_prepared_transactions`. */
const PREPARED_MAX = 3;
const FILL_BYTES = 1_000_000;

export const WRITING: Readonly<Record<string, Verb>> = {
  write: { weight: ordinarily(10), act: writes },
  remember: { weight: ordinarily(6), act: remember },
  switch: {
    weight: ordinarily(4),
    act: async (life, random) => {
      await life.sql('postgres', 'select pg_switch_wal()');
      if (random.chance(0.7)) await life.sql('postgres', IDLE);
    },
  },
  tablespace: { weight: ordinarily(2), act: tablespace },
  prepare: {
    weight: (model) =>
      Object.keys(model.prepared).length < PREPARED_MAX ? ordinarily(1)(model) : 0,
    act: prepare,
  },
  finish: {
    weight: (model) => (Object.keys(model.prepared).length > 0 ? ordinarily(2)(model) : 0),
    act: finish,
  },
  checkpoint: {
    weight: ordinarily(1),
    act: async (life) => {
      await life.sql('app', 'checkpoint');
    },
  },
  /** Generates WAL without changing any data. */
  fill: {
    weight: ordinarily(1),
    act: async (life, random) => {
      const count = random.integer(1, 20);
      await life.sql(
        'app',
        `select count(pg_logical_emit_message(true, 'life', repeat('x', ${FILL_BYTES}))) from generate_series(1, ${count})`,
      );
    },
  },
};

const ROW_CHANGES = [WRITES.insert, WRITES.update, WRITES.delete];

/**
 * Hours of an application's work, with several recovery targets. Each burst changes few of the tables, so
 * that later WAL does not overwrite every page that a backup got wrong.
 */
async function traffic(life: Life, random: Random): Promise<void> {
  for (let count = 0; count < 3; count += 1) await write(life, WRITES.table, random);
  if (random.chance(0.5)) await write(life, togglePersistence, random);
  if (random.chance(0.3)) await writes(life, random);
  for (let burst = 0; burst < 3; burst += 1) {
    if (burst === 0 || random.chance(0.1)) await maintain(life, random);
    for (let count = random.integer(1, 2); count > 0; count -= 1) {
      await write(life, random.pick(ROW_CHANGES), random);
    }
    await remember(life);
  }
  await mark(life);
}

/** Does what autovacuum and the checkpointer would do in that time. */
async function maintain(life: Life, random: Random): Promise<void> {
  for (const [database, { tables }] of Object.entries(life.model.contents)) {
    await life.sql(database, 'create extension if not exists pg_visibility');
    const names = Object.keys(tables).filter(() => random.chance(0.6));
    if (names.length > 0) await life.sql(database, `vacuum ${names.join()}`);
  }
  await life.sql('app', 'select pg_switch_wal()');
  await life.sql('app', 'checkpoint');
}

/** In a hunt, every write is followed by a recovery target, so that most restores abandon one. */
export const COMMITTING: Readonly<Record<string, Verb>> = {
  traffic: { weight: ordinarily(6), act: traffic },
  commit: {
    weight: ordinarily(12),
    act: async (life, random) => {
      await writes(life, random);
      await remember(life);
    },
  },
};
