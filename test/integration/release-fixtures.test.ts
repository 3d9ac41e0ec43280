/** The current instance manager opens volumes that a release wrote before its primary was killed. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type AssignedTask } from '../../src/core/model/protocol';
import { type BootstrapRestoreConfig } from '../../src/core/model/types/restore';
import { BACKUP_ID, PRIMARY, Site, type Server } from '../contract/stored/site';
import { type StoreKind } from '../contract/stored/stores';
import { versionsSince, type ReleaseVersion } from '../support/releases';
import { findBinDirectory, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';

const ROWS = [
  '1|base backup',
  '2|archived segment',
  '3|open segment',
  '4|open segment, second part',
];

const restoreFrom = (
  source: Pick<BootstrapRestoreConfig, 'volume' | 'remoteOf'>,
): AssignedTask => ({
  kind: 'initialise',
  volumeId: 'v2',
  restore: {
    ...source,
    backup: null,
    target: {
      point: { kind: 'latest' },
      isExclusive: false,
      timeline: 'latest',
      action: 'promote',
    },
  },
});

/** Fills the server's volume with the task, starts it as a primary and returns its rows. */
async function rowsAfter(
  { leader, instance }: Server,
  task: AssignedTask,
): Promise<readonly string[]> {
  leader.assign('pg2', task);
  const { report } = await leader.until(
    'pg2',
    ({ volume, problem }) => volume.kind === 'tagged' || problem !== null,
  );
  expect(report.problem?.message).to.equal(undefined);
  leader.assign('pg2', PRIMARY);
  await leader.until('pg2', isPrimary);
  return (await instance.sql('select * from notes order by id')).split('\n');
}

const FIRST_RELEASES: readonly (readonly [StoreKind, ReleaseVersion])[] = [
  ['volume', '0.2.0'],
  ['sftp', '0.4.0'],
  ['azure', '0.4.0'],
];

for (const [kind, first] of FIRST_RELEASES) {
  for (const version of versionsSince(first)) {
    describe(`volumes written by ${version}, with an off-site copy of the kind ${kind}`, () =>
      testVolumes(version, kind));
  }
}

function testVolumes(version: ReleaseVersion, kind: StoreKind): void {
  let site: Site;
  const offSiteRows = async (): Promise<readonly string[]> =>
    rowsAfter(await site.start('copy', 'pg2'), restoreFrom({ volume: '', remoteOf: 'orders' }));

  before(function () {
    if (findBinDirectory()?.includes('/17/') !== true || runAs() === null) this.skip();
  });
  beforeEach(async () => {
    site = await Site.open(kind, version);
  });
  afterEach(() => site.close());

  it('restore every row from the off-site copy', async () => {
    expect(await offSiteRows()).to.deep.equal(ROWS);
  });

  it('let the upgraded primary extend the same off-site copy', async () => {
    const { leader, instance } = await site.startShared('pg1');
    leader.assign('pg1', PRIMARY, { copiesOffSite: true });
    await leader.until('pg1', (report) => isPrimary(report) && report.backups[0]?.id === BACKUP_ID);
    await instance.sql("insert into notes values (5, 'after the upgrade')");
    const segment = await instance.sql('select pg_walfile_name(pg_switch_wal())');
    await site.uploaded(`/wal/.*/${segment}.*\\.end$`);
    // No earlier release had a marker file.
    expect(leader.last('pg1')?.isOffSiteVolumeLocal === true).to.equal(kind === 'volume');
    writeFileSync(join(site.path('off-site'), 'pgswarm.marker'), '');
    await leader.until('pg1', ({ isOffSiteVolumeLocal }) => isOffSiteVolumeLocal !== true);
    await instance.die();
    expect(await offSiteRows()).to.deep.equal([...ROWS, '5|after the upgrade']);
  });

  if (kind !== 'volume') return;

  it('restore every row from the archive volume', async () => {
    const server = await site.start('copy', 'pg2', { PGSWARM_SOURCE_DIR: site.path('archive') });
    expect(await rowsAfter(server, restoreFrom({ volume: 'archive' }))).to.deep.equal(ROWS);
  });

  it('let another server take over every row on shared storage', async () => {
    const server = await site.startShared('pg2');
    server.leader.assign('pg2', { kind: 'idle', holder: 'pg1' });
    await server.leader.until('pg2', ({ shared }) => shared?.volumeId === 'v1');
    server.leader.nextTerm();
    const rows = await rowsAfter(server, { kind: 'take-over', from: 'pg1', volumeId: 'v2' });
    expect(rows).to.deep.equal(ROWS);
  });

  if (!versionsSince('0.4.0').includes(version)) return;

  it('keep a damaged page reported, although a crash has reset the count of PostgreSQL', async () => {
    const { leader, instance } = await site.startShared('pg1');
    leader.assign('pg1', PRIMARY);
    const { report } = await leader.until('pg1', isPrimary);
    const file = await instance.sql("select pg_relation_filepath('damaged')");
    expect(report.findings).to.deep.include({
      type: 'DataIntact',
      reason: 'ChecksumFailures',
      message: `the checksum is wrong in page 0 of the file ${file}`,
    });
  });
}
