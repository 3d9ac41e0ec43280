/** Scenarios that continue with a cluster that a release stored. See test/contract/README.md. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { archiveVolumeName, stateRecordName } from '../../../src/core/base/names';
import { DAY_MS } from '../../../src/core/backups/retention/tiers';
import { type ClusterState } from '../../../src/core/model/state';
import {
  addNote,
  clusterFile,
  readNotes,
  untilClockReading,
  untilGap,
  untilNotes,
  untilVersion,
  WRONG_TIME_MS,
  type StoredCluster,
} from '../../contract/stored/clusters';
import { versionsSince, type ReleaseVersion } from '../../support/releases';
import { document, WAIT } from '../life';
import { CLUSTER, Place } from '../place/place';
import { OWNER_PASSWORD } from '../place/root-keys';
import { patiently, type UpgradeLife } from './upgrade-life';

interface StoredScenario {
  readonly file: string;
  readonly run: (life: UpgradeLife) => Promise<void>;
}

const FIRST_ROWS = ['first term', 'second term'];
const OLD_ROWS = [...FIRST_ROWS, 'undo'];
const UPGRADED_ROWS = [...OLD_ROWS, 'second upgrade'];

async function expectCluster(life: UpgradeLife, version: number, rows: string[]): Promise<void> {
  await untilVersion(life, version);
  expect(await readNotes(life.place, life.primary)).to.deep.equal(rows);
  for (const server of life.standbys) await untilNotes(life.place, server, rows);
}

async function expectUndecided(life: UpgradeLife): Promise<void> {
  await expectCluster(life, 18, UPGRADED_ROWS);
  expect(life.place.status()!.majorUpgrade).to.include({ from: 17, to: 18, phase: 'upgraded' });
}

async function undo(life: UpgradeLife): Promise<void> {
  await expectUndecided(life);
  await life.majorUpgrade('--undo');
  await expectCluster(life, 17, OLD_ROWS);
}

/** Restores into a new cluster, from the archive of `server` or, if that is null, from the store. */
async function readRestoredRows(
  { place, wanted }: UpgradeLife,
  server: string | null,
  { version = 18, ...choice }: { version?: number; backup?: string; target?: object } = {},
): Promise<readonly unknown[]> {
  const name = archiveVolumeName(CLUSTER, server ?? '');
  const copy = await Place.open(place.build, {
    cluster: 'copy',
    ...(server === null
      ? { objects: place.bucket.objects }
      : { volumes: { [name]: place.swarm.volume(name) } }),
  });
  const source = server === null ? { remote: true } : { server };
  const restore = { from: CLUSTER, ...source, target: { latest: true }, ...choice };
  const file = document({
    ...wanted,
    version,
    primary: 'pg1',
    servers: ['pg1'],
    keys: server === null ? [1] : [],
    more: { bootstrap: { restore } },
  }) as object;
  try {
    const { code, text } = await copy.apply({ ...file, metadata: { name: 'copy' } }, ...WAIT);
    expect(code, text).to.equal(0);
    return await readNotes(copy, 'pg1');
  } finally {
    await copy.close(join(place.root, 'logs', 'copy'));
  }
}

/** Restores the system that an undo has retired, from the archive of its primary. */
async function readRetiredRows(life: UpgradeLife): Promise<readonly unknown[]> {
  const state = await life.place.store.read<ClusterState>(stateRecordName(CLUSTER));
  const { systemIdentifier } = state!.value.retiredSystems[0]!;
  const archive = life.place.swarm.volume(archiveVolumeName(CLUSTER, 'pg2'));
  const [backup] = readdirSync(join(archive, systemIdentifier, 'backups'));
  return await readRestoredRows(life, 'pg2', { backup: backup! });
}

const CHAIN_ROWS = ['old version', 'full backup', 'first increment', 'second increment'];

/** The archive and the off-site copy span an upgrade, and have a tier and an incremental chain. */
async function restoreArchive(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const rows = [...CHAIN_ROWS, 'only in WAL'];
  await expectCluster(life, 18, rows);
  await life.until('the store to be listed', ({ backups }) => backups.length === 4);
  const { backups } = place.status()!;
  const [monthly, full, first, second] = backups.map(({ id }) => id);
  expect(backups.map(({ parent, on, problem }) => [parent, on, problem])).to.deep.equal([
    [null, [], null],
    [null, ['pg1'], null],
    [full, ['pg1'], null],
    [first, ['pg1'], null],
  ]);
  expect(backups[0]!.retention).to.match(/monthly.*without later WAL/);

  const target = { immediate: true };
  expect(await readRestoredRows(life, 'pg1', { backup: second!, target })).to.deep.equal(
    CHAIN_ROWS,
  );
  expect(await readRestoredRows(life, null, { backup: second! })).to.deep.equal(rows);
  expect(await readRestoredRows(life, null, { backup: monthly!, target })).to.deep.equal([
    'old version',
  ]);

  // Only the stored history of upgrades tells that this time belongs to the old version.
  const [stored] = await life.sql('app', 'select to_json(before_upgrade) as time from target');
  const time = stored!['time'];
  for (const server of ['pg1', null]) {
    const restored = await readRestoredRows(life, server, { version: 17, target: { time } });
    expect(restored).to.deep.equal(['old version']);
  }

  await addNote(place, 'pg1', 'third increment');
  await life.type('backup', CLUSTER, '--incremental', ...WAIT);
  await life.until('the upload', (status) => status.backups[4]?.offSite === true);
  const { id, parent } = place.status()!.backups[4]!;
  expect(parent).to.equal(second);
  expect(await readRestoredRows(life, null, { backup: id, target })).to.deep.equal([
    ...rows,
    'third increment',
  ]);
}

async function accept(life: UpgradeLife): Promise<void> {
  const { servers, more } = life.wanted;
  await expectUndecided(life);
  await life.majorUpgrade('--accept');
  await patiently(() => {
    expect(servers.filter((each) => life.hasFile(each, 'pgdata.before-upgrade'))).to.deep.equal([]);
  });
  expect(await readRetiredRows(life)).to.deep.equal([...FIRST_ROWS, 'first upgrade']);
  for (const server of servers) expect(life.archivedSystems(server)).to.have.length(3);

  await life.apply({ more: { ...more, backup: { retention: { keep: 1 } } } });
  await life.type('archive', 'expire', CLUSTER, '--yes');
  const [current] = await life.sql('app', 'select system_identifier from pg_control_system()');
  await patiently(() => {
    for (const server of servers) {
      expect(life.archivedSystems(server)).to.deep.equal([current!['system_identifier']]);
    }
  });
  await expectCluster(life, 18, UPGRADED_ROWS);
}

async function cutOver(life: UpgradeLife): Promise<void> {
  const { place } = life;
  const source = place.outside!.socket;
  await life.until('the import to follow', (status) => status.import?.phase === 'following');
  expect(await readNotes(place, 'pg1')).to.deep.equal(['copied', 'followed']);
  const login = await place.acceptsLogin('pg1', 'app', OWNER_PASSWORD).catch(String);
  expect(login).to.include('pg_hba.conf rejects connection');

  await addNote(place, source, 'resumed');
  await life.type('cutover', CLUSTER, '--yes', ...WAIT);
  await addNote(place, 'pg1', 'opened');
  expect(await life.sql('app', 'select id, body from notes order by id')).to.deep.equal(
    ['copied', 'followed', 'resumed', 'opened'].map((body, index) => ({ id: index + 1, body })),
  );
  await life.until('the import to end', (status) => status.import?.phase === 'done');
  expect(await life.sql('app', 'select from pg_subscription')).to.deep.equal([]);
  const remains = `select datallowconn, (select count(*)::int from pg_replication_slots) as slots
    from pg_database where datname = 'app'`;
  expect(await place.sessions.query(source, 'postgres', remains)).to.deep.equal([
    { datallowconn: false, slots: 0 },
  ]);
}

/** Only the stored records reveal the gap in one table and the earlier jump of the clock. */
async function resumeSubscription(life: UpgradeLife): Promise<void> {
  const { place } = life;
  await untilGap(life, 'replaced');
  await addNote(place, place.outside!.socket, 'resumed');
  await untilNotes(place, 'pg1', ['copied', 'resumed']);

  const laterMs = WRONG_TIME_MS + 30 * DAY_MS;
  place.shiftServerClock('pg1', laterMs - Date.now());
  await untilClockReading(place, laterMs);
  await untilClockReading(place, WRONG_TIME_MS);
}

const scenariosSince = (
  first: ReleaseVersion,
  name: string,
  cluster: StoredCluster,
  run: StoredScenario['run'],
): readonly (readonly [string, StoredScenario])[] =>
  versionsSince(first).map((version) => [
    `${name}-${version}`,
    { file: clusterFile(version, cluster), run },
  ]);

export const STORED_SCENARIOS: Readonly<Record<string, StoredScenario>> = Object.fromEntries([
  ...scenariosSince('0.3.0', 'undo', 'major-upgrade', undo),
  ...scenariosSince('0.3.0', 'accept', 'major-upgrade', accept),
  ...scenariosSince('0.3.0', 'cutover', 'import', cutOver),
  ...scenariosSince('0.4.0', 'archive', 'archive', restoreArchive),
  ...scenariosSince('0.5.0', 'subscription', 'subscription', resumeSubscription),
]);
