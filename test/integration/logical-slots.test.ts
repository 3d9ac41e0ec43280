/**
 * A logical slot created with `failover` must survive a switchover in both directions. Its consumer
 * must not miss changes or get ahead of the standby that takes over.
 */
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'chai';
import { slotName } from '../../src/core/base/names';
import { type LogicalSlotReport } from '../../src/core/postgres/types';
import { eventually } from '../support/eventually';
import { BackupServer } from './support/backup-server';
import { findBinDirectory, runAs, type InstanceProcess } from './support/instance-process';
import { Pair, type PairName } from './support/pair';
import { settingsWith } from './support/assignments';

const PARAMETERS = { shared_buffers: '32MB', max_connections: '40', wal_level: 'logical' };
const SETTINGS = `select string_agg(name || '=' || setting, ' ' order by name) from pg_settings
  where name in ('hot_standby_feedback', 'sync_replication_slots', 'synchronized_standby_slots')`;
/** PostgreSQL retries slot synchronization 10 s after it finds a conflicting slot. */
const COPY_MS = 60_000;
const READING_EVERY_MS = 300;
/** The number of primary changes while a subscriber is connected. Every third is a failover. */
const ROUNDS = Number(process.env['PGSWARM_ROUNDS'] ?? 3);
const ROLE = "create role reader login replication password 'reader'";
const FED = 'select count(*), count(distinct id), sum(id) from fed';

describe('logical replication slots', function () {
  this.timeout(400_000);

  let pair: Pair | null = null;
  let written = 0;
  const read: number[] = [];

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    if (Number(/\/(\d+)\/bin$/.exec(binDirectory)?.[1]) < 17) {
      console.log('    skipped: needs PostgreSQL 17');
      this.skip();
    }
    pair = new Pair(binDirectory, settingsWith({ parameters: PARAMETERS }));
    await pair.start();
  });

  after(async () => await pair?.end());

  const there = (): Pair => {
    if (pair === null) throw new Error('the servers were not started');
    return pair;
  };

  async function write(count: number): Promise<void> {
    const { primary } = there();
    for (let each = 0; each < count; each += 1) {
      written += 1;
      await primary.sql(`insert into item values (${written})`);
    }
  }

  /**
   * Consumes changes from the slot. A synchronized slot may lag and deliver the last changes again,
   * so duplicates are skipped, as a subscriber would do.
   */
  async function readOn(server: InstanceProcess): Promise<void> {
    const changes = await server.sql(
      "select data from pg_logical_slot_get_changes('feed', null, null)",
    );
    const ids = [...changes.matchAll(/INSERT: id\[integer\]:(\d+)/g)].map(([, id]) => Number(id));
    const last = read.at(-1) ?? 0;
    read.push(...ids.filter((id) => id > last));
  }

  const untilSlot = async (
    server: PairName,
    isSo: (slot: LogicalSlotReport) => boolean,
    name = 'feed',
  ): Promise<unknown> =>
    await there().leader.until(
      server,
      ({ logicalSlots = [] }) => logicalSlots.some((slot) => slot.name === name && isSo(slot)),
      COPY_MS,
    );

  /**
   * Keeps consuming while it waits, because synchronization completes only after the slot advances.
   */
  async function untilCopied(server: PairName): Promise<void> {
    const end = new AbortController();
    const copied = untilSlot(server, ({ synced, usable }) => synced && usable).finally(() => {
      end.abort();
    });
    // Read sequentially, because changes consumed by a terminated session would be lost.
    while (!end.signal.aborted) {
      await write(1);
      await readOn(there().primary);
      await pause(READING_EVERY_MS);
    }
    await copied;
  }

  const expectAllRead = (): void => {
    expect(read).to.deep.equal(Array.from({ length: written }, (_, index) => index + 1));
  };

  it('do not affect any setting until a slot exists', async () => {
    const { primary, standby } = there();
    const expected =
      /^hot_standby_feedback=off sync_replication_slots=off synchronized_standby_slots=$/;
    expect(await primary.sql(SETTINGS)).to.match(expected);
    expect(await standby.sql(SETTINGS)).to.match(expected);
  });

  it('are synchronized to the standby, and subscribers wait for that standby', async () => {
    const { primary, primaryName, standby, standbyName } = there();
    await primary.sql('create table item (id int)');
    await primary.sql(
      "select pg_create_logical_replication_slot('feed', 'test_decoding', false, false, true)",
    );
    await untilSlot(primaryName, ({ failover, usable }) => failover && usable);
    there().isSubscribed = true;
    there().tell();
    await eventually(async () =>
      expect(await primary.sql(SETTINGS)).to.match(new RegExp(`slots=${slotName(standbyName)}$`)),
    );
    await eventually(async () => expect(await standby.sql(SETTINGS)).to.include('feedback=on'));
    await untilCopied(standbyName);
    await readOn(primary);
    expectAllRead();
  });

  it('withhold changes that the standby lacks, until it is no longer required', async () => {
    const { primary, standby } = there();
    const receiver = Number(await standby.sql('select pid from pg_stat_wal_receiver'));
    process.kill(receiver, 'SIGSTOP');
    try {
      await write(1);
      const waiting = readOn(primary);
      await primary.sql('select pg_sleep(1)');
      expect(read).not.to.include(written);
      there().tell({ subscribersAwait: [] });
      await waiting;
    } finally {
      process.kill(receiver, 'SIGCONT');
    }
    expectAllRead();
    there().tell();
  });

  it('survive a switchover in both directions', async () => {
    for (const _ of ['there', 'back']) {
      const { primaryName: old, standbyName: next } = there();
      await write(3);
      await there().switchover();
      await write(3);
      await readOn(there().primary);
      expectAllRead();
      // The old primary's slot is now outdated.
      there().tell({}, { outdatedSlots: ['feed'] });
      await untilCopied(old);
      expect(there().primaryName).to.equal(next);
    }
    await readOn(there().primary);
    expectAllRead();
    await there().primary.sql("select pg_drop_replication_slot('feed')");
  });

  it('deliver each row exactly once across switchovers and a failover', async () => {
    const root = mkdtempSync(join(tmpdir(), 'pgswarm-subscriber-'));
    chmodSync(root, 0o755);
    const subscriber = await BackupServer.create(root, 'subscriber', findBinDirectory() ?? '');
    subscriber.initialise();
    const end = new AbortController();
    let writing: Promise<void> | undefined;
    try {
      subscriber.sql("alter system set wal_retrieve_retry_interval = '200ms'");
      subscriber.sql('select pg_reload_conf()');
      // The table has no key, so duplicate deliveries are visible.
      const table = 'create table fed (id int)';
      subscriber.sql(table);
      for (const sql of [
        table,
        'create publication fed for table fed',
        ROLE,
        'grant select on fed to reader',
      ]) {
        await there().primary.sql(sql);
      }
      const ports = [there().primary.port, there().standby.port].join();
      const connection = `host=127.0.0.1,127.0.0.1 port=${ports} dbname=postgres user=reader password=reader target_session_attrs=read-write`;
      subscriber.sql(
        `create subscription fed connection '${connection}' publication fed with (failover = true)`,
      );
      writing = writeOn(end.signal);
      for (let round = 1; round <= ROUNDS; round += 1) {
        await untilFed(subscriber);
        await untilSlot(there().standbyName, ({ synced, usable }) => synced && usable, 'fed');
        await (round % 3 === 0 ? there().failover() : there().switchover());
        await untilFed(subscriber);
        there().tell({}, { outdatedSlots: ['feed', 'fed'] });
      }
      end.abort();
      await writing;
      const expected = await there().primary.sql(FED);
      await eventually(async () => {
        expect(await Promise.resolve(subscriber.sql(FED))).to.equal(expected);
      });
      const [all, different] = expected.split('|');
      expect(all).to.equal(different);
    } finally {
      end.abort();
      await writing;
      subscriber.stop('immediate');
      rmSync(root, { recursive: true, force: true });
    }
  });

  /** Writes continuously. Errors are ignored because only the final table contents are compared. */
  async function writeOn(ended: AbortSignal): Promise<void> {
    for (let id = 1; !ended.aborted; id += 1) {
      await there()
        .primary.sql(`insert into fed values (${id})`)
        .catch(() => undefined);
      await pause(20);
    }
  }

  /** Waits until the subscriber has a row that was written after this call. */
  async function untilFed(subscriber: BackupServer): Promise<void> {
    const last = 'select coalesce(max(id), 0) from fed';
    const before = Number(await there().primary.sql(last));
    await eventually(async () => {
      expect(await Promise.resolve(Number(subscriber.sql(last)))).to.be.greaterThan(before);
    });
  }
});
