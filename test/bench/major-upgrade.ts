/**
 * Measures the write downtime of a major upgrade, and that of a scripted `pg_upgrade --link` on a
 * copy of the same database. The cluster has the three synchronous servers of `pgswarm init`, as local
 * processes without an endpoint.
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { UpgradeLife } from '../life/major-upgrade/upgrade-life';
import { Place, CLUSTER } from '../life/place/place';
import { summarise } from './statistics';
import { stateRecordName } from '../../src/core/base/names';
import { type ClusterState } from '../../src/core/model/state';

const repository = resolve(__dirname, '../..');
const { values } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '1000' },
    tables: { type: 'string', default: '1000' },
    runs: { type: 'string', default: '3' },
  },
});
/** Rows of 1000 characters are stored seven to a page. */
const ROWS_PER_MEGABYTE = 896;
const WRITE_INTERVAL_MS = 20;

/** Prints the milliseconds from the shutdown to the first commit on the new version. */
const SCRIPT = `
set -e; old=$PGSWARM_PG_ROOT/17/bin new=$PGSWARM_PG_ROOT/18/bin work=/var/lib/pgswarm/archive/script
mkdir $work; cd $work; trap 'rm -rf $work' EXIT
port=$(ls -A /run/pgswarm | sed -n 's/^.s.PGSQL.\\([0-9]*\\)$/\\1/p')
{
  $old/pg_basebackup -h /run/pgswarm -p $port -D old --checkpoint=fast
  : > old/postgresql.conf
  options="-c listen_addresses= -k /dev/shm -p 5499"
  $old/pg_ctl -D old -o "$options" -l log start
  $new/initdb -D new --locale=C.UTF-8
  $old/psql -h /dev/shm -p 5499 -c checkpoint
  start=$(date +%s%3N)
  $old/pg_ctl -D old stop
  $new/pg_upgrade --link --jobs=2 -b $old -d old -D new -s /dev/shm
  $new/pg_ctl -D new -o "$options" -l log start
  $new/psql -h /dev/shm -p 5499 -c 'create table written ()'
  end=$(date +%s%3N)
  $new/pg_ctl -D new -m immediate stop
} >&2
echo $((end - start))`;

async function load(life: UpgradeLife): Promise<void> {
  const tables = Number(values.tables);
  const rows = Math.ceil((Number(values.megabytes) * ROWS_PER_MEGABYTE) / tables);
  for (let table = 0; table < tables; table += 1) {
    await life.place.sessions.query(
      life.primary,
      'app',
      `create table t${table} (id int primary key, pad text);
       insert into t${table} select n, rpad(md5(n::text), 1000) from generate_series(1, ${rows}) n;
       analyze t${table}`,
    );
  }
}

/** Returns the longest interval between two commits during an upgrade. */
async function measureUpgrade(life: UpgradeLife): Promise<number> {
  const upgrade = { isRunning: true };
  const done = life.majorUpgrade('--wait=3600').finally(() => (upgrade.isRunning = false));
  let [lastMs, longestMs] = [performance.now(), 0];
  for (let isWritten = false; upgrade.isRunning || !isWritten;) {
    await pause(WRITE_INTERVAL_MS);
    isWritten = await life.write().then(
      () => true,
      () => false,
    );
    if (!isWritten) continue;
    longestMs = Math.max(longestMs, performance.now() - lastMs);
    lastMs = performance.now();
  }
  await done;
  await life.expectData(18);
  return Math.round(longestMs);
}

async function main(): Promise<void> {
  // The data must be on a disk, because pg_upgrade syncs it.
  process.env['PGSWARM_LIFE_ROOT'] = join(repository, '.build/bench');
  mkdirSync(process.env['PGSWARM_LIFE_ROOT'], { recursive: true });
  const place = await Place.open(resolve(repository, 'dist/main.js'));
  const life = new UpgradeLife(place, {
    primary: 'pg1',
    servers: ['pg1', 'pg2', 'pg3'],
    parameters: {},
    more: { replication: { synchronous: { number: 1, durability: 'required' } } },
  });
  const times = { pgswarm: [] as number[], script: [] as number[], predicted: [] as number[] };
  try {
    await life.create();
    await load(life);
    await life.declare('--wait=3600');
    for (let run = 0; run < Number(values.runs); run += 1) {
      if (run > 0) {
        life.say(await life.majorUpgrade('--undo'));
        life.forgetVersion18();
        await life.expectData(17);
        await life.majorUpgrade('--rehearse', '--wait=3600');
      }
      const { rehearsal } = (await place.store.read<ClusterState>(stateRecordName(CLUSTER)))!.value
        .majorUpgrade!;
      times.predicted.push(rehearsal?.problem === null ? rehearsal.downtimeMs : NaN);
      times.script.push(Number(await place.swarm.container('pg1').run('bash', '-c', SCRIPT)));
      times.pgswarm.push(await measureUpgrade(life));
      life.say(JSON.stringify(times));
    }
    console.log(`Write downtime in ms, for ${values.megabytes} MB in ${values.tables} tables:`);
    console.table({
      pgswarm: summarise(times.pgswarm),
      script: summarise(times.script),
      predicted: summarise(times.predicted),
    });
  } finally {
    await place.close(join(repository, '.build/life/major-upgrade/bench'));
  }
}

void main().then(() => process.exit(0));
