/** Steps that drop or truncate a table amid other commits, and that recover it with `--before-drop`. */
import { type Random } from '../../sim/kernel/random';
import { type Life } from '../life';
import { listDrops, withDrop, type TableName } from '../model/client-log';
import { type Contents, type TableContents } from '../model/contents';
import { withMark } from '../model/marks';
import { heldBy } from '../model/model';
import { drawDropSample } from '../model/samples';
import { COLUMNS, MARKS, newRows, pad } from '../model/writes';
import { mark } from './marks';
import { sampleDump, sampleInPlace, samplePreview } from './samples';
import { ordinarily, type Verb } from './verb';

const find = (contents: Contents, { database, table }: TableName): TableContents | undefined =>
  contents[database]?.tables[table];

/** Removes the table for `undefined`. */
function setTable(life: Life, { database, table }: TableName, value?: TableContents): void {
  const { contents } = life.model;
  const { [table]: _, ...others } = contents[database]!.tables;
  const tables = value === undefined ? others : { ...others, [table]: value };
  const changed = { ...contents, [database]: { ...contents[database]!, tables } };
  life.model = { ...life.model, contents: changed };
}

function takeNumber(life: Life): number {
  life.model = { ...life.model, fresh: life.model.fresh + 1 };
  return life.model.fresh;
}

/** Adds rows to the table, which is created again if it has been dropped. */
async function fill(life: Life, name: TableName, random: Random): Promise<void> {
  const { database, table } = name;
  const fresh = takeNumber(life);
  const existing = find(life.model.contents, name);
  const index = `k${fresh}`;
  if (existing === undefined) {
    const columns = COLUMNS.replace('primary key', `constraint ${index} primary key`);
    await life.sql(database, `create table ${table} (${columns})`);
  }
  const before = existing ?? { rows: {}, tablespace: null, indexes: [index], isUnlogged: false };
  const { text, rows } = newRows(before, table, random, fresh);
  await life.sql(database, text);
  setTable(life, name, { ...before, rows });
}

/** Usually returns to the last table, so that its renames, rewrites and drops follow each other. */
async function chooseTable(life: Life, random: Random): Promise<TableName> {
  const { contents, victim } = life.model;
  const isKept = victim !== undefined && victim.database in contents && random.chance(0.85);
  const tables = Object.entries(contents).flatMap(([database, each]) =>
    Object.keys(each.tables).flatMap((table) => (table === MARKS ? [] : { database, table })),
  );
  const unused = { database: 'app', table: `t${takeNumber(life)}` };
  const name = isKept ? victim : random.pick([unused, ...tables]);
  life.model = { ...life.model, victim: name };
  if (
    find(contents, name) === undefined &&
    listDrops(life.model).some((each) => each.table === name.table)
  ) {
    life.reached.add('a dropped table that is created again');
  }
  await fill(life, name, random);
  return name;
}

/** Another session may commit while the transaction is open, and the transaction may change other rows. */
async function drop(life: Life, random: Random): Promise<void> {
  const name = await chooseTable(life, random);
  const { database, table } = name;
  const run = async (text: string): Promise<void> => {
    life.say(`${database}, in a second session: ${text}`);
    await life.place.probes.query(life.primary, database, text);
  };
  const isTruncated = random.chance(0.4);
  const key = database === 'app' && random.chance(0.5) ? takeNumber(life) : null;
  const { lsn: fromLsn } = await mark(life);
  await run('begin');
  if (key !== null) {
    await run(`insert into ${MARKS} select n, 'd', ${pad("'d'")} from (values (${key})) as m(n)`);
  }
  await run(`${isTruncated ? 'truncate' : 'drop table'} ${table}`);
  if (random.chance(0.5)) await mark(life);
  const [before, sinceMs] = [heldBy(life.model), Date.now()];
  await run('commit');
  life.model = withDrop(life.model, { ...name, before, fromLsn, sinceMs, untilMs: Date.now() });
  setTable(life, name, isTruncated ? { ...find(before.contents, name)!, rows: {} } : undefined);
  if (key !== null) {
    life.model = { ...life.model, contents: withMark(life.model.contents, key, 'd') };
  }
  await mark(life);
}

/** None of these changes is a drop, although each replaces the table's name or files, or begins to. */
async function reshape(life: Life, random: Random): Promise<void> {
  const name = await chooseTable(life, random);
  const { database, table } = name;
  if (random.chance(0.7)) {
    await life.sql(database, `vacuum full ${table}`);
    life.reached.add('a rewritten table');
  }
  if (random.chance(0.3)) {
    await life.sql(
      database,
      `begin; ${random.pick(['truncate', 'drop table'])} ${table}; rollback`,
    );
  }
  if (random.chance(0.35)) {
    const renamed = { database, table: `r${takeNumber(life)}` };
    await life.sql(database, `alter table ${table} rename to ${renamed.table}`);
    setTable(life, renamed, find(life.model.contents, name));
    setTable(life, name);
    life.model = { ...life.model, victim: renamed };
    life.reached.add('a renamed table');
  }
  await mark(life);
}

export const DROPS: Readonly<Record<string, Verb>> = {
  drop: { weight: ordinarily(4), act: drop },
  reshape: { weight: ordinarily(4), act: reshape },
  'before-drop': {
    weight: (model) => (listDrops(model).length > 0 ? ordinarily(4)(model) : 0),
    act: (life, random) =>
      random.pick([sampleDump, samplePreview, sampleInPlace])(life, random, drawDropSample),
  },
};
