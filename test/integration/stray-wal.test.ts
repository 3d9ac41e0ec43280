/**
 * On a timeline switch, PostgreSQL recycles segments into the new timeline. The WAL receiver
 * overwrites only what it receives, so records from the old timeline can remain after that point.
 * Regression: recovery replayed those records instead of the primary's, and the standby's LSN made
 * it look like the best failover candidate.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, openSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { computeRecordEndLsn } from '../../src/adapters/postgres/wal-record';
import {
  segmentNameAtLsn,
  DEFAULT_WAL_SEGMENT_BYTES,
} from '../../src/core/backups/archive/wal-files';
import { lsnToBytes, type Lsn } from '../../src/core/postgres/lsn';
import { findBinDirectory, runAs } from './support/instance-process';
import { isPrimary, isStreaming } from './support/reports';
import { LocalCluster } from './support/local-cluster';
import { forgedRecord } from './support/forged-record';
import { settingsWith } from './support/assignments';

/** These settings disable background activity that would write WAL. */
const SETTINGS = settingsWith({
  parameters: { shared_buffers: '32MB', autovacuum: 'off', checkpoint_timeout: '1h' },
});

describe('a standby with WAL that its upstream never wrote', function () {
  this.timeout(300_000);

  const binDirectory = findBinDirectory();
  let servers: LocalCluster<'pg1' | 'pg2'>;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    servers = await LocalCluster.create(binDirectory, ['pg1', 'pg2'], SETTINGS);
    await servers.write(10);
  });

  after(async () => await servers.end());

  it('does not replay it after a restart, and has all rows', async () => {
    await servers.expectSameRows('pg2');
    await servers.stop('pg2');
    forgeRecord('switch');
    await servers.write(100);
    await servers.follow('pg2');
    await servers.write(1);
    await servers.expectSameRows('pg2');
    expect(servers.leader.last('pg2')?.strayLsn).to.equal(undefined);
    expect(servers.at('pg2').log).to.include('Cleared stale WAL that the upstream never wrote');
  });

  for (const kind of ['switch', 'noop'] as const) {
    it(`is detected as diverged after replaying that WAL, and is recloned (${kind})`, async () => {
      await servers.expectSameRows('pg2');
      await servers.stop('pg2');
      const strayLsn = forgeRecord(kind);
      // With the primary down, the standby cannot compare its WAL and replays all of it.
      await servers.at('pg1').die();
      servers.tellToFollow('pg2');
      await servers.until('pg2', ({ postgres }) => postgres.state === 'standby');
      const bootBefore = servers.leader.last('pg1')?.bootId;
      await servers.at('pg1').start();
      await servers.until('pg1', (each) => isPrimary(each) && each.bootId !== bootBefore);
      await servers.write(100);
      const { report } = await servers.until('pg2', (each) => each.strayLsn !== undefined);
      expect(lsnToBytes(report.strayLsn ?? '0/0') >= lsnToBytes(strayLsn)).to.equal(true);
      await servers.until('pg2', ({ busy }) => /^cloning from pg1.* never wrote/.test(busy ?? ''));
      await servers.until('pg2', (each) => isStreaming(each) && each.strayLsn === undefined);
      await servers.write(1);
      await servers.expectSameRows('pg2');
    });
  }

  /** Appends a record to the stopped standby's WAL and returns its LSN. */
  function forgeRecord(kind: 'switch' | 'noop'): Lsn {
    const wal = join(servers.at('pg2').volume, 'pgdata/pg_wal');
    const last = readdirSync(wal)
      .filter((name) => /^[0-9A-F]{24}$/.test(name))
      .toSorted()
      .flatMap((name) => lastRecordIn(join(wal, name)) ?? [])
      .at(-1);
    if (last === undefined) throw new Error('the standby has no WAL');
    const end = computeRecordEndLsn(last.start, last.length, DEFAULT_WAL_SEGMENT_BYTES);
    const file = openSync(join(wal, segmentNameAtLsn(1, end, DEFAULT_WAL_SEGMENT_BYTES)), 'r+');
    const offset = Number(lsnToBytes(end) % BigInt(DEFAULT_WAL_SEGMENT_BYTES));
    const record = forgedRecord(kind, lsnToBytes(last.start));
    writeSync(file, record, 0, record.length, offset);
    closeSync(file);
    return end;
  }

  function lastRecordIn(path: string): { readonly start: Lsn; readonly length: number } | null {
    // pg_waldump always exits with an error at the end of the WAL.
    const { stdout } = spawnSync(join(binDirectory ?? '', 'pg_waldump'), [path], {
      encoding: 'utf8',
    });
    const records = [...stdout.matchAll(/len \(rec\/tot\): +\d+\/ *(\d+),.* lsn: ([0-9A-F/]+),/g)];
    const [, length, start] = records.at(-1) ?? [];
    return start === undefined ? null : { start, length: Number(length) };
  }
});
