import { expect } from 'chai';
import { parseWalEvent, type WalEvent } from '../../../../src/core/backups/restore/wal-events';
import {
  countCommitsBetween,
  checkRecoveryStopPoint,
  type RecoveryStopPoint,
} from '../../../../src/core/backups/restore/stop-point';

/** pg_waldump 17 output for a `DROP DATABASE`, with a concurrent commit during its checkpoint. */
const DROP = `
rmgr: Standby     len (rec/tot):     50/    50, tx:          0, lsn: 0/01D88F00, prev 0/01D88E00, desc: RUNNING_XACTS nextXid 742 latestCompletedXid 741 oldestRunningXid 742
rmgr: Heap        len (rec/tot):    160/   160, tx:          0, lsn: 0/02000028, prev 0/01D88F78, desc: INPLACE off: 4, blkref #0: rel 1664/0/1262 blk 0
rmgr: Heap        len (rec/tot):     54/    54, tx:        742, lsn: 0/020000C8, prev 0/02000028, desc: DELETE xmax: 742, off: 4, infobits: [KEYS_UPDATED], flags: 0x00, blkref #0: rel 1664/0/1262 blk 0
rmgr: XLOG        len (rec/tot):     30/    30, tx:          0, lsn: 0/02000100, prev 0/020000C8, desc: CHECKPOINT_REDO wal_level replica
rmgr: Standby     len (rec/tot):     54/    54, tx:          0, lsn: 0/02000120, prev 0/02000100, desc: RUNNING_XACTS nextXid 743 latestCompletedXid 741 oldestRunningXid 742; 1 xacts: 742
rmgr: Transaction len (rec/tot):     34/    34, tx:        743, lsn: 0/02000140, prev 0/02000120, desc: COMMIT 2026-12-18 17:42:12.300000 UTC
rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/02000158, prev 0/02000120, desc: CHECKPOINT_ONLINE redo 0/2000100; tli 1; prev tli 1; fpw true; wal_level replica; xid 0:743; oid 24576; online
rmgr: Database    len (rec/tot):     38/    38, tx:        742, lsn: 0/020001D0, prev 0/02000158, desc: DROP dir 1663/16384
rmgr: Transaction len (rec/tot):     98/    98, tx:        742, lsn: 0/020001F8, prev 0/020001D0, desc: COMMIT 2026-12-18 17:42:12.487740 UTC; dropped stats: 1/16384/0; inval msgs: catcache 21 catcache 21; sync`;
/** The same records in the format of version 15. */
const DROP_15 = DROP.replaceAll('off: 4', 'off 4').replaceAll(
  /DELETE xmax: 742, off 4, .*?,/g,
  'DELETE off 4 flags 0x00 KEYS_UPDATED ,',
);

const marksOf = (text: string): readonly WalEvent[] =>
  text.split('\n').flatMap((line) => parseWalEvent(line) ?? []);

const before = (lsn: string): RecoveryStopPoint => ({ timeline: 1, lsn, isIncluded: false });
const behind = (lsn: string): RecoveryStopPoint => ({ timeline: 1, lsn, isIncluded: true });
const HALF_DONE = { kind: 'half done', operation: 'DROP DATABASE', beforeLsn: '0/2000028' };

describe('a recovery stop point', () => {
  for (const { version, text } of [
    { version: 17, text: DROP },
    { version: 15, text: DROP_15 },
  ]) {
    for (const { name, stop, verdict } of [
      { name: 'before it began', stop: before('0/2000028'), verdict: { kind: 'whole' } },
      { name: 'after its first record', stop: behind('0/2000028'), verdict: HALF_DONE },
      { name: 'during its checkpoint', stop: before('0/2000140'), verdict: HALF_DONE },
      { name: 'just before its commit', stop: before('0/20001F8'), verdict: HALF_DONE },
      { name: 'after its commit', stop: behind('0/20001F8'), verdict: { kind: 'whole' } },
    ]) {
      it(`is checked against a DROP DATABASE on PostgreSQL ${version}: ${name}`, () => {
        expect(checkRecoveryStopPoint(marksOf(text), stop)).to.deep.equal(verdict);
      });
    }
  }

  it('is safe after a DROP DATABASE that a crash interrupted', () => {
    const start =
      'rmgr: XLOG        len (rec/tot):    114/   114, tx:          0, lsn: 0/02000300, prev 0/02000158, desc: CHECKPOINT_SHUTDOWN redo 0/2000300; tli 1; shutdown';
    const cut = DROP.split('\n').slice(0, 7).join('\n');
    expect(checkRecoveryStopPoint(marksOf(`${cut}\n${start}`), behind('0/2000300'))).to.deep.equal({
      kind: 'whole',
    });
  });

  it('cannot be evaluated while a transaction from earlier WAL is running', () => {
    const marks: readonly WalEvent[] = [
      { kind: 'running', lsn: '0/2000000', xids: ['700'] },
      { kind: 'end', lsn: '0/2000100', xid: '701', at: '2026-12-18T17:00:00Z', isCommit: true },
    ];
    const stop = before('0/2000200');
    expect(checkRecoveryStopPoint(marks, stop)).to.deep.equal({ kind: 'unknown' });
    const earlier: WalEvent = { kind: 'running', lsn: '0/1000000', xids: ['699'] };
    expect(checkRecoveryStopPoint([earlier, ...marks], stop)).to.deep.equal({ kind: 'whole' });
  });

  it('excludes commits made during the DROP DATABASE', () => {
    expect(countCommitsBetween(marksOf(DROP), before('0/2000028'), before('0/20001F8'))).to.equal(
      1,
    );
  });

  it('parses prepared transaction IDs and restore point names', () => {
    const lines = [
      'rmgr: Transaction len (rec/tot):     60/    60, tx:          0, lsn: 0/02000140, prev 0/02000120, desc: COMMIT_PREPARED 77: 2026-12-18 17:42:12.300000 UTC',
      'rmgr: XLOG        len (rec/tot):     98/    98, tx:          0, lsn: 0/02000870, prev 0/02000848, desc: RESTORE_POINT before, the: change',
      'rmgr: Tablespace  len (rec/tot):     30/    30, tx:        745, lsn: 0/02000900, prev 0/02000870, desc: DROP 16390',
      'pg_waldump: first record is after 0/2000000, at 0/2000028, skipping over 40 bytes',
    ].join('\n');
    expect(marksOf(lines)).to.deep.equal([
      {
        kind: 'end',
        lsn: '0/2000140',
        xid: '77',
        at: '2026-12-18T17:42:12.300000Z',
        isCommit: true,
      },
      { kind: 'name', lsn: '0/2000870', name: 'before, the: change' },
      { kind: 'tablespace dropped', lsn: '0/2000900', xid: '745' },
    ]);
  });
});
