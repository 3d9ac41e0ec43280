/** A real server without a backup deletes old WAL, and can still take a backup that is restorable. */
import { randomBytes } from 'node:crypto';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { primaryWith, settingsWith } from './support/assignments';
import { FakeLeader } from './support/fake-leader';
import { findBinDirectory, InstanceProcess, runAs } from './support/instance-process';
import { isPrimary } from './support/reports';

describe('an archive without a backup', function () {
  this.timeout(120_000);

  const binDirectory = findBinDirectory();
  const settings = settingsWith({ retention: { keep: 2, maxAgeMs: 7 * 86_400_000 } });
  const leader = new FakeLeader('orders', randomBytes(32), settings);
  let root = '';
  let server: InstanceProcess;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    root = mkdtempSync(join(tmpdir(), 'pgswarm-unscheduled-'));
    chmodSync(root, 0o755);
    const leaderPort = await leader.listen();
    const identity = { cluster: 'orders', server: 'pg1', key: leader.key };
    server = new InstanceProcess({ ...identity, root, leaderPort, binDirectory });
    await server.start();
    leader.assign('pg1', { kind: 'initialise', volumeId: 'v1' });
    await leader.until('pg1', ({ volume }) => volume.kind === 'tagged');
    leader.assign('pg1', primaryWith());
    await leader.until('pg1', isPrimary);
  });

  after(async () => {
    if (root === '') return;
    await server.die();
    leader.close();
    rmSync(root, { recursive: true, force: true });
  });

  const listSegments = async (): Promise<readonly string[]> =>
    (await readdir(join(server.home, 'archive'), { recursive: true }))
      .flatMap((path) => /^[0-9A-F]{24}/.exec(basename(path))?.[0] ?? [])
      .toSorted();

  it('deletes the WAL before the reported checkpoint, and accepts a first backup', async () => {
    let last = '';
    for (const table of ['a', 'b', 'c', 'd']) {
      await server.sql(`create table ${table} ()`);
      last = await server.sql('select pg_walfile_name(pg_switch_wal())');
    }
    await eventually(async () => expect(await listSegments()).to.include(last));
    await server.sql('checkpoint');
    const oldestNeededLsn = await server.sql('select redo_lsn from pg_control_checkpoint()');
    await leader.until(
      'pg1',
      ({ postgres }) => postgres.state === 'primary' && postgres.redoLsn === oldestNeededLsn,
    );
    leader.assign('pg1', primaryWith(), { oldestNeededLsn });
    await eventually(async () => expect((await listSegments())[0]).to.equal(last));

    const backup = {
      ...({ method: 'base', format: 'tar', compression: 'zstd' } as const),
      ...{ id: '20261121T010000Z', parent: null, bytesPerSecondMax: null, because: 'test' },
    };
    leader.assign('pg1', primaryWith(), { backup });
    const { report } = await leader.until('pg1', ({ archive }) => archive?.window?.points != null);
    expect(report.archive?.window).to.include({ because: null, isDisturbed: false });
    expect(report.archive).to.not.have.any.keys('missingFile', 'damagedSegment');
  });
});
