/** The archive must accept every shape of WAL that PostgreSQL writes. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type UnreadableWal, findUnreadableWal } from '../../src/adapters/postgres/readable-wal';
import { advanceLsn } from '../../src/core/postgres/lsn';
import { expect } from 'chai';
import {
  parseWalFileName,
  segmentNumberAtLsn,
  segmentStartLsn,
} from '../../src/core/backups/archive/wal-files';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import { withFlippedByte } from '../support/wal-segments';
import { BareServer, signal, until } from './support/bare-server';
import { findBinDirectory } from './support/instance-process';

const segmentBytes = 1024 ** 2;
const OFFSET = `((pg_current_wal_insert_lsn() - '0/0') % ${segmentBytes})::int`;
const emit = (bytes: number | string): string =>
  `pg_logical_emit_message(false, 'p', repeat('x', ${bytes}))`;

describe('the check of WAL segments', () => {
  let server: BareServer;
  let store: ArchiveStore;
  let volume: string;
  const problems: string[] = [];
  const pathOf = (name: string): string => join(server.directory, 'pg_wal', name);
  const current = (): string => server.sql('select pg_walfile_name(pg_current_wal_insert_lsn())');

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null) this.skip();
    const settings = [
      'wal_level=logical',
      'wal_keep_size=1GB',
      'archive_mode=on',
      'autovacuum=off',
      'fsync=off',
    ];
    server = await BareServer.create(binDirectory, ['--wal-segsize=1', '--no-sync']);
    writeFileSync(join(server.directory, 'postgresql.auto.conf'), settings.join('\n'));
    await server.start();
    volume = mkdtempSync(join(tmpdir(), 'pgswarm-wal-check-'));
    store = new ArchiveStore({
      volume,
      segmentBytes,
      compression: 'none',
      systemIdentifier: server.sql('select system_identifier from pg_control_system()'),
      mayDiffer: () => false,
      recordCheck: { mayBeUnfinished: () => Promise.resolve(false) },
      onCorrupt: ({ file }, because) => problems.push(`${JSON.stringify(file)}: ${because}`),
    });
  });

  after(async () => {
    if (findBinDirectory() === null) return;
    await crash();
    server.remove();
    rmSync(volume, { recursive: true });
  });

  async function crash(): Promise<void> {
    signal(server.postmasterPid, 'SIGQUIT');
    await server.gone();
    await server.quiet();
  }

  const findUnreadable = (from: string, to: string): Promise<UnreadableWal | null> =>
    findUnreadableWal(
      { timeline: 1, lsn: from },
      [
        { timeline: 1, lsn: to },
        { timeline: 2, lsn: 'FF/0' },
      ],
      { walDirectory: pathOf(''), segmentBytes, binDirectory: findBinDirectory()! },
    );
  const redo = (): string => server.sql('select redo_lsn from pg_control_checkpoint()');
  const flushed = (): string => server.sql('select pg_current_wal_flush_lsn()');

  async function archiveAll(): Promise<void> {
    const last = server.sql('select pg_walfile_name(pg_switch_wal())');
    for (const name of readdirSync(pathOf('archive_status')).toSorted()) {
      const base = name.replace('.ready', '');
      const file = parseWalFileName(base);
      if (file !== null && !store.has(file)) await store.put(file, pathOf(base));
    }
    expect(problems.splice(0)).to.deep.equal([]);
    expect(store.has(parseWalFileName(last)!)).to.be.true;
  }

  /** Runs `call` when exactly `bytes` are left in a segment. A short message takes 52 more bytes. */
  const atEnd = (bytes: number, call: string): string =>
    server.sql(`do $$ declare gap int; begin for step in 1..10000 loop
      gap := ${segmentBytes - bytes} - ${OFFSET};
      exit when gap = 0;
      perform ${emit('case when gap between 56 and 200 then gap - 52 when gap > 9000 then 8000 else 4 end')};
    end loop; assert gap = 0; perform ${call}; end $$`);

  it('accepts concurrent writes, page images and records of several segments', async () => {
    await server.write(3);
    server.sql('create table t as select n, md5(n::text) from generate_series(1, 20000) n');
    server.sql('create index on t (md5); checkpoint');
    server.sql("set wal_compression = pglz; update t set md5 = '' where n % 9 = 0");
    server.sql(`select ${emit(3.5 * segmentBytes)}`);
    await crash();
    await server.start();
    await archiveAll();
  });

  it('accepts record headers and switch records at every distance from a boundary', async () => {
    for (const bytes of [8, 16, 24, 32]) {
      // PostgreSQL can crash if a transaction ends with a switch record that fills its segment.
      for (const call of [`pg_switch_wal(), ${emit(1)}`, emit(1), emit(9000)]) {
        atEnd(bytes, call);
        expect(await findUnreadable(redo(), flushed())).to.equal(null);
      }
    }
    await archiveAll();
  });

  for (const [left, size, kept] of [
    [8, 100, 0],
    [800, 30_000, 0],
    [800, 30_000, 16_384],
    [16, 2_500_000, 0],
    [4000, 30_000, 8192],
  ] as const) {
    it(`accepts a record that begins ${left} bytes before a boundary and is cut off at offset ${kept}`, async () => {
      atEnd(left, emit(size));
      server.sql('select txid_current(); create temp table flushed ()');
      const path = pathOf(current());
      const [from, to] = [redo(), flushed()];
      const cut = advanceLsn(
        segmentStartLsn(segmentNumberAtLsn(to, segmentBytes), segmentBytes),
        kept,
      );
      await crash();
      writeFileSync(path, readFileSync(path).fill(0, kept));
      expect(await findUnreadable(from, cut), 'an unfinished record').to.equal(null);
      expect(await findUnreadable(from, to), 'a lost commit').to.include({ toLsn: to });
      await server.start();
      expect(await findUnreadable(from, flushed()), 'an overwritten record').to.equal(null);
      await archiveAll();
      // The page starts with an OVERWRITE_CONTRECORD record.
      expect(readFileSync(path)[kept + (kept === 0 ? 40 : 24) + 16]).to.equal(0xd0);
    });
  }

  it('finds the damage at which crash recovery would end, from pg_wal alone', async () => {
    server.sql('checkpoint; select pg_switch_wal()');
    server.sql('create table middle ()');
    const [from, path] = [redo(), pathOf(current())];
    server.sql('select pg_switch_wal(); create table last ()');
    const intact = readFileSync(path);
    for (const damaged of [
      withFlippedByte(intact, 200),
      intact.subarray(0, 8192),
      Buffer.alloc(segmentBytes),
    ]) {
      writeFileSync(path, damaged);
      expect(await findUnreadable(from, from)).not.to.equal(null);
    }
    writeFileSync(path, intact);
    expect(await findUnreadable(from, from)).to.equal(null);
  });

  it('accepts new timelines that start within a segment, twice in one, and at a boundary', async () => {
    for (const call of [emit(1.5 * segmentBytes), emit(20_000), 'pg_switch_wal()']) {
      server.sql(`create temp table flushed (); select ${emit(1)}`);
      server.sql(call.includes('switch') ? `select ${call}` : `select ${call}, txid_current()`);
      await crash();
      writeFileSync(join(server.directory, 'standby.signal'), '');
      await server.start();
      server.sql('select pg_promote()');
      await until(() => server.sql('select pg_is_in_recovery()') === 'f');
    }
    await archiveAll();
    expect(store.inventory.at(-1)).to.include({ timeline: 4 });
  });

  it('finds damage in each part of a record that spans three segments', async () => {
    const first = current();
    server.sql(`select ${emit(2.5 * segmentBytes)}`);
    await archiveAll();
    const names = readdirSync(pathOf(''))
      .filter((name) => name >= first)
      .toSorted()
      .slice(0, 3);
    for (const name of names) {
      const source = { file: parseWalFileName(name)!, path: join(volume, name) };
      writeFileSync(source.path, withFlippedByte(readFileSync(pathOf(name)), 300_000));
      expect((await store.checker!.checkFiles([source]))?.suspects).to.have.length(2);
    }
  });
});
