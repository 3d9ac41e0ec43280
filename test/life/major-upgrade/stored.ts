/** Scenarios that continue with a cluster that a release stored. See test/contract/README.md. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { archiveVolumeName, stateRecordName } from '../../../src/core/names';
import { type ClusterState } from '../../../src/core/state';
import {
  addNote,
  clusterFile,
  readNotes,
  untilNotes,
  untilVersion,
} from '../../contract/stored/clusters';
import { versionsSince } from '../../support/releases';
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

/** Restores the system that an undo has retired, from the archive of its primary. */
async function readRetiredRows({ place, wanted }: UpgradeLife): Promise<readonly unknown[]> {
  const { retiredSystems } = (await place.store.read<ClusterState>(stateRecordName(CLUSTER)))!
    .value;
  const name = archiveVolumeName(CLUSTER, 'pg2');
  const archive = place.swarm.volume(name);
  const [backup] = readdirSync(join(archive, retiredSystems![0]!.systemIdentifier, 'backups'));
  const copy = await Place.open(place.build, { cluster: 'copy', volumes: { [name]: archive } });
  const restore = { from: CLUSTER, server: 'pg2', backup, target: { latest: true } };
  const more = { bootstrap: { restore } };
  const file = document({ ...wanted, primary: 'pg1', servers: ['pg1'], more }) as object;
  try {
    const { code, text } = await copy.apply({ ...file, metadata: { name: 'copy' } }, ...WAIT);
    expect(code, text).to.equal(0);
    return await readNotes(copy, 'pg1');
  } finally {
    await copy.close(join(place.root, 'logs', 'copy'));
  }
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

export const STORED_SCENARIOS: Readonly<Record<string, StoredScenario>> = Object.fromEntries(
  versionsSince('0.3.0').flatMap((version) => [
    [`undo-${version}`, { file: clusterFile(version, 'major-upgrade'), run: undo }],
    [`accept-${version}`, { file: clusterFile(version, 'major-upgrade'), run: accept }],
    [`cutover-${version}`, { file: clusterFile(version, 'import'), run: cutOver }],
  ]),
);
