/** Writes the volume fixtures with the code of this checkout. See ../README.md. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { findBinDirectory } from '../../integration/support/instance-process';
import { isPrimary } from '../../integration/support/reports';
import { eventually } from '../../support/eventually';
import { BACKUP_ID, PRIMARY, Site, type Server } from './site';
import { type StoreKind } from './stores';

const PGDATA = 'shared/pg1/pgdata';

/** Removes most of the catalog data, which takes several megabytes even in an empty cluster. */
const SHRINK = [
  'update pg_database set datistemplate = false',
  ...['template0', 'template1'].map((name) => `drop database ${name} with (force)`),
  'drop schema information_schema cascade',
  'delete from pg_description',
  "delete from pg_collation where collprovider = 'i'",
  'delete from pg_statistic',
  'vacuum (full, freeze)',
  'create table notes (id int primary key, body text)',
];

async function createSmallCluster(site: Site): Promise<void> {
  const { leader, instance } = await site.startShared('pg1');
  leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
  await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
  leader.assign('pg1', PRIMARY);
  await leader.until('pg1', isPrimary);
  for (const statement of SHRINK) await instance.sql(statement);
  instance.signal('SIGTERM');
  await instance.ended();
  // The WAL of these statements is larger than the data, and no backup needs it.
  for (const name of readdirSync(site.path('archive'))) {
    rmSync(site.path(`archive/${name}`), { recursive: true });
  }
  const first = /REDO WAL file:\s+(\w+)/.exec(
    execFileSync(`${findBinDirectory()}/pg_controldata`, [site.path(PGDATA)], { encoding: 'utf8' }),
  )![1]!;
  for (const name of readdirSync(site.path(`${PGDATA}/pg_wal`))) {
    if (name < first) rmSync(site.path(`${PGDATA}/pg_wal/${name}`));
  }
}

/** Damages a table that is not in the backup, and waits until the page check has recorded it. */
async function damagePage(site: Site, { instance }: Server): Promise<void> {
  await instance.sql('create table damaged as select 1 as id');
  // This writes the new file without passing it through the shared buffers.
  await instance.sql('vacuum full damaged');
  await instance.sql('checkpoint');
  const file = site.path(
    `${PGDATA}/${await instance.sql("select pg_relation_filepath('damaged')")}`,
  );
  writeFileSync(file, readFileSync(file).fill('damaged!', 4000, 4008));
  await assert.rejects(instance.sql('table damaged'), /invalid page/);
  const state = site.path(`${PGDATA}/pgswarm-page-check.json`);
  await eventually(() => access(state));
}

async function writeRows(site: Site): Promise<void> {
  const { leader, instance } = await site.startShared('pg1');
  leader.assign('pg1', PRIMARY);
  await leader.until('pg1', isPrimary);
  await instance.sql("insert into notes values (1, 'base backup')");
  leader.assign('pg1', PRIMARY, {
    backup: {
      id: BACKUP_ID,
      method: 'base',
      parent: null,
      format: 'tar',
      compression: 'zstd',
      bytesPerSecondMax: null,
      because: 'fixture',
    },
  });
  await leader.until('pg1', ({ backup }) => backup?.state === 'done');
  leader.assign('pg1', PRIMARY, { copiesOffSite: true });
  await site.uploaded(`/backups/${BACKUP_ID}/.*\\.end$`);
  await damagePage(site, { leader, instance });
  await instance.sql("insert into notes values (2, 'archived segment')");
  const archived = await instance.sql('select pg_walfile_name(pg_switch_wal())');
  await instance.sql("insert into notes values (3, 'open segment')");
  const open = await instance.sql('select pg_walfile_name(pg_current_wal_lsn())');
  await site.uploaded(`/wal/.*/${archived}.*\\.end$`);
  await site.uploaded(`/open/${open}/.*/000000$`);
  await instance.sql("insert into notes values (4, 'open segment, second part')");
  await site.uploaded(`/open/${open}/.*/000001$`);
  // A clean shutdown would archive the open segment.
  await instance.die();
  // The process ID could belong to another test by the time the fixture is opened.
  rmSync(site.path(`${PGDATA}/postmaster.pid`));
}

async function main(version: string, kind: StoreKind): Promise<void> {
  const site = await Site.open(kind);
  try {
    await createSmallCluster(site);
    await writeRows(site);
    await site.save(version);
  } finally {
    await site.close();
  }
}

// Pending long polls of the leader would keep the process alive.
void main(process.argv[2]!, process.argv[3] as StoreKind).then(() => process.exit());
