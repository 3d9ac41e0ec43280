/** Writes the cluster fixtures with the code of this checkout. See ../README.md. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect } from 'chai';
import { format, resolveConfig } from 'prettier';
import { dataVolumeName, stateRecordName } from '../../../src/core/base/names';
import { type VolumeLedger } from '../../../src/core/model/types/outdated-state';
import { type ClusterState } from '../../../src/core/model/state';
import { untilRestorable } from '../../life/checks/off-site-claims';
import { keepPlace } from '../../life/kept';
import { DECLARED, WAIT, type Wanted } from '../../life/life';
import { patiently, UpgradeLife } from '../../life/major-upgrade/upgrade-life';
import { BUCKET } from '../../life/place/bucket';
import { CLUSTER, Place } from '../../life/place/place';
import { IMPORT_SECRET, offSiteSecret, PUBLISHER_PASSWORD } from '../../life/place/secrets';
import { eventually } from '../../support/eventually';
import {
  addNote,
  clusterFile,
  NOTES,
  untilClockReading,
  untilGap,
  untilNotes,
  untilVersion,
  WRONG_TIME_MS,
  type StoredCluster,
} from './clusters';
import { historiesFile, type Moment, type StoredHistories } from './histories';

const ROOT = resolve(__dirname, '../../..');

/** Uncompressed backups and zeroed WAL segments make the fixture as a whole compress best. */
const SMALL: Wanted = {
  primary: 'pg1',
  servers: ['pg1', 'pg2'],
  parameters: { shared_buffers: '16MB', autovacuum: 'off', wal_recycle: 'off' },
  more: { archive: { compression: 'none' } },
};

async function followSource(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const source = place.outside!.socket;
  await eventually(() => place.sessions.query(source, 'postgres', 'select'));
  for (const statement of [
    `alter role postgres password '${PUBLISHER_PASSWORD}'`,
    'create role app login',
    'create database app owner app',
  ]) {
    await place.sessions.query(source, 'postgres', statement);
  }
  await place.sessions.query(source, 'app', NOTES);
  await addNote(place, source, 'copied');
  const bootstrap = { import: { secret: IMPORT_SECRET, databases: ['app'], follow: true } };
  await life.apply({ primary: 'pg1', servers: ['pg1'], more: { ...SMALL.more, bootstrap } });
  await life.until('the import to follow', (status) => status.import?.phase === 'following');
  await addNote(place, source, 'followed');
  await untilNotes(place, 'pg1', ['copied', 'followed']);
}

/** Waits until the primary has written, and the standby has stored, a progress mark of this term. */
async function captureHistories({ place, primary, wanted }: UpgradeLife): Promise<Moment> {
  return await eventually(async () => {
    const { value: state } = (await place.store.read<ClusterState>(stateRecordName(CLUSTER)))!;
    const volumes = wanted.servers.map((server) => {
      const volume = place.swarm.volume(dataVolumeName(CLUSTER, server));
      const text = readFileSync(join(volume, 'pgswarm.json'), 'utf8');
      const { written, witnessed, lineage } = (JSON.parse(text) as { ledger: VolumeLedger }).ledger;
      expect((server === primary ? written.at(-1) : witnessed)?.term).to.equal(state.term);
      expect(lineage.revision).to.equal(state.lineage.revision);
      return [server, text] as const;
    });
    return { state, volumes: Object.fromEntries(volumes) };
  });
}

async function switchOver(life: UpgradeLife, version: string): Promise<void> {
  const before = await captureHistories(life);
  await life.apply({ primary: 'pg2' });
  const after = await captureHistories(life);
  const text = JSON.stringify({ before, after } satisfies StoredHistories);
  const style = await resolveConfig(__filename);
  writeFileSync(historiesFile(version), await format(text, { ...style, parser: 'json' }));
}

/** Runs an upgrade or an undo, and adds a row after the backup that follows it. */
async function changeVersion(life: UpgradeLife, to: number, note: string): Promise<void> {
  await life.majorUpgrade(...(to === 17 ? ['--undo'] : []));
  await untilVersion(life, to);
  await life.until(
    'the backup',
    ({ backupUnderWay, backups }) =>
      backupUnderWay === null && backups.length > 0 && backups.every(({ on }) => on.length === 2),
  );
  await addNote(life.place, life.primary, note);
}

async function removePublisher(place: Place): Promise<void> {
  await place.outside!.stop('SIGINT');
  rmSync(place.swarm.volume('outside'), { recursive: true });
}

/** The undo retires the first upgraded system. The second upgrade stays undecided. */
async function upgradeTwice(life: UpgradeLife, version: string): Promise<void> {
  const { place } = life;
  await life.apply({ primary: 'pg1' });
  await life.sql('app', NOTES);
  await addNote(place, 'pg1', 'first term');
  await switchOver(life, version);
  await addNote(place, 'pg2', 'second term');
  await life.declare();
  await changeVersion(life, 18, 'first upgrade');
  await changeVersion(life, 17, 'undo');
  await changeVersion(life, 18, 'second upgrade');
  for (const server of life.wanted.servers) {
    await untilNotes(place, server, ['first term', 'second term', 'undo', 'second upgrade']);
  }
  await removePublisher(place);
}

async function backUp(life: UpgradeLife, note: string, ...options: string[]): Promise<void> {
  await addNote(life.place, 'pg1', note);
  await life.sql('app', 'select pg_switch_wal(); checkpoint');
  await life.type('backup', CLUSTER, ...options, ...WAIT);
}

/**
 * Writes an archive and an off-site copy that span an undecided major upgrade. Of the new version,
 * only the store has the first backup, for the monthly tier, and both have an incremental chain.
 */
async function fillArchive(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const untilUploaded = async (): Promise<void> => {
    await life.until(
      'the upload of every backup',
      ({ backupUnderWay, backups }) =>
        backupUnderWay === null && backups.length > 0 && backups.every(({ offSite }) => offSite),
    );
    await untilRestorable(life, Date.now());
  };
  const remote = { secret: offSiteSecret([1]), s3: BUCKET, retention: { keep: 1, monthly: 12 } };
  await life.apply({
    primary: 'pg1',
    servers: ['pg1'],
    parameters: { ...SMALL.parameters, summarize_wal: 'on' },
    more: { archive: { compression: 'none', remote }, backup: { retention: { keep: 1 } } },
  });
  await life.sql('app', NOTES);
  await addNote(place, 'pg1', 'old version');
  await untilUploaded();
  await life.declare();
  await life.sql('app', 'create table target as select clock_timestamp() as before_upgrade');
  await life.majorUpgrade();
  await untilVersion(life, 18);
  await untilUploaded();
  await backUp(life, 'full backup');
  await backUp(life, 'first increment', '--incremental');
  await backUp(life, 'second increment', '--incremental');
  await addNote(place, 'pg1', 'only in WAL');
  await untilUploaded();
  await patiently(() => {
    expect([...place.bucket.objects.keys()].join()).to.include('/without-wal/');
  });
  life.say(await life.type('backups', CLUSTER));
  await removePublisher(place);
}

/** Subscribes to two tables, of which one has had a gap, and lets the server's clock jump. */
async function subscribe(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const source = place.outside!.socket;
  const publish = (text: string): Promise<unknown> => place.sessions.query(source, 'app', text);
  const tables = `${NOTES}; create table replaced (id int primary key)`;
  await eventually(() => place.sessions.query(source, 'postgres', 'select'));
  await place.sessions.query(source, 'postgres', 'create database app');
  await publish(`alter role postgres password '${PUBLISHER_PASSWORD}'; ${tables}`);
  await publish('create publication everything for all tables');
  await addNote(place, source, 'copied');
  await life.apply({ primary: 'pg1', servers: ['pg1'] });
  await life.sql('app', tables);
  const from = { ...DECLARED.from, database: 'app' };
  const subscriptions = [{ ...DECLARED, database: 'app', publications: ['everything'], from }];
  await life.apply({ more: { ...SMALL.more, subscriptions } });
  await untilNotes(place, 'pg1', ['copied']);
  await eventually(async () => {
    const [row] = await life.sql('app', 'select obj_description(oid) as text from pg_subscription');
    expect(row!['text']).to.include('pgswarm.published=');
  });

  place.shiftServerClock('pg1', WRONG_TIME_MS - Date.now());
  await untilClockReading(place, WRONG_TIME_MS);
  place.shiftServerClock('pg1', 0);

  await publish('drop table replaced; create table replaced (id int primary key)');
  await untilGap(life, 'replaced');
}

const STORIES: Readonly<Record<StoredCluster, typeof upgradeTwice>> = {
  import: followSource,
  'major-upgrade': upgradeTwice,
  archive: fillArchive,
  subscription: subscribe,
};

async function main(version: string, name: StoredCluster): Promise<void> {
  const place = await Place.open(join(ROOT, 'dist/main.js'));
  try {
    const life = new UpgradeLife(place, SMALL);
    await STORIES[name](life, version);
    await keepPlace(life, clusterFile(version, name));
  } finally {
    await place.close(join(ROOT, '.build/life/stored', name));
  }
}

// Pending long polls of the operator would keep the process alive.
void main(process.argv[2]!, process.argv[3] as StoredCluster).then(() => process.exit());
