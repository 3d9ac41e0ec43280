/** A database that takes seconds to load, so that other operations can interrupt its load. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Difference, WAIT, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { asDump } from '../../support/as-dump';

export const SLOW_DATABASE = 'slow';

const ROWS = 100;
/** Table `delay` is loaded first, so an interrupted load lacks the rows and the index of `items`. */
const SCHEMA = `
create table delay (seconds int check (pg_sleep(seconds) is not null));
insert into delay values (4);
create table items (id int primary key);
insert into items select generate_series(1, ${ROWS})`;
const SUMMARY = `
select (select count(*) from items) || ' rows, ' || count(*) || ' index' as summary
  from pg_index where indrelid = 'items'::regclass`;

const EXISTS = `select from pg_database where datname = '${SLOW_DATABASE}'`;

async function ensureSlowDatabase(life: Life): Promise<void> {
  if ((await life.sql('postgres', EXISTS)).length > 0) return;
  await life.sql('postgres', `create database ${SLOW_DATABASE}`);
  await life.sql(SLOW_DATABASE, SCHEMA);
}

/** Returns the path of a file that has the contents of the database. */
export async function prepareSlowFile(life: Life): Promise<string> {
  await ensureSlowDatabase(life);
  const path = join(life.place.root, 'slow.sql');
  writeFileSync(path, asDump(`${SCHEMA};`));
  return path;
}

/** Returns the ID of a dump that every server has. */
export async function prepareSlowDump(life: Life): Promise<string> {
  await ensureSlowDatabase(life);
  await life.type('backup', CLUSTER, '--method', 'dump', '--server', life.primary, ...WAIT);
  const dumps = life.place.status()!.backups.filter(({ method }) => method === 'dump');
  const id = dumps
    .map((dump) => dump.id)
    .toSorted()
    .at(-1)!;
  await life.until('the copies of the dump', ({ backups }) =>
    backups.some((backup) => backup.id === id && backup.on.length === life.wanted.servers.length),
  );
  return id;
}

/** The database must be complete whether or not the load succeeded. */
export async function checkSlowDump(life: Life): Promise<void> {
  const [row] = await life.sql(SLOW_DATABASE, SUMMARY);
  if (row?.['summary'] !== `${ROWS} rows, 1 index`) {
    throw new Difference(`after the load, the table has ${String(row?.['summary'])}`);
  }
  await life.place.sessions.close();
  await life.sql('postgres', `drop database ${SLOW_DATABASE} with (force)`);
}
