/** Tests the WAL search that locates the recovery target before a restore changes anything. */
import { expect } from 'chai';
import {
  segmentNumberAtLsn,
  DEFAULT_WAL_SEGMENT_BYTES,
} from '../../../src/core/backups/archive/wal-files';
import { compareLsn } from '../../../src/core/postgres/lsn';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../../src/core/backups/restore/target';
import { type WalEvent } from '../../../src/core/backups/restore/wal-events';
import { planRestore, type RestorePlan } from '../../../src/instance/restore/plan';
import { type WalReader } from '../../../src/instance/restore/wal-records';
import { failureOf } from '../../support/failure';
import { archive, HOUR_MS, MORNING_MS, position } from '../core/backups/archive-world';

const hour = (hours: number): string => new Date(MORNING_MS + hours * HOUR_MS).toISOString();

/**
 * One transaction commits every half hour and every half segment, with consecutive IDs from 100.
 */
const ENDS: readonly WalEvent[] = Array.from({ length: 38 }, (_, index) => ({
  kind: 'end',
  lsn: position(index / 2 + 0.25),
  xid: String(100 + index),
  at: hour(index / 2 + 0.25),
  isCommit: true,
}));
const MARKS: readonly WalEvent[] = [
  ...ENDS,
  { kind: 'running', lsn: position(0.1), xids: [] },
  { kind: 'name', lsn: position(2.1), name: 'early' },
  // Transaction 124 starts dropping a database at position 12.05 and commits at 12.25.
  { kind: 'running', lsn: position(11.8), xids: [] },
  { kind: 'changed in place', lsn: position(12.05), row: '1664/0/1262 0 4' },
  { kind: 'deleted', lsn: position(12.06), row: '1664/0/1262 0 4', xid: '124' },
  { kind: 'running', lsn: position(12.1), xids: ['124'] },
].toSorted((a, b) => compareLsn(a.lsn, b.lsn)) as readonly WalEvent[];

const reader: WalReader = {
  readEvents: async (_, { from, to }) => {
    const isIn = ({ lsn }: WalEvent): boolean => {
      const number = segmentNumberAtLsn(lsn, DEFAULT_WAL_SEGMENT_BYTES);
      return from <= number && number <= to;
    };
    return await Promise.resolve(MARKS.filter(isIn));
  },
  readCheckpointTime: () => Promise.resolve(null),
  findEnd: ({ endLsn }) => Promise.resolve({ lsn: endLsn, damage: null }),
  firstFrom: async (_, lsn) =>
    await Promise.resolve(MARKS.find((mark) => compareLsn(mark.lsn, lsn) >= 0)?.lsn ?? null),
};

const stored = (id: string, at: number): object => ({
  ...{ id, method: 'base', parent: null, verification: null },
  wal: { timeline: 1, startLsn: position(at), stopLsn: position(at + 0.5) },
  ...{ startedAt: hour(at), stoppedAt: hour(at + 0.5) },
});

const plan = async (
  document: RecoveryTargetDocument,
  nowMs: number | null,
): Promise<RestorePlan> => {
  const parsed = parseRecoveryTarget(document);
  if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
  const contents = {
    ...{ segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, histories: {} },
    inventory: archive([1, 0, 19]),
  };
  const backups = [stored('a', 1), stored('b', 12.07)] as never;
  return await planRestore(
    { target: parsed.target, backup: null },
    {
      archive: { contents: async () => await Promise.resolve(contents) },
      catalogue: { list: async () => await Promise.resolve({ backups, broken: [] }) },
      records: reader,
      completeUntilMs: nowMs,
    },
  );
};

describe('the recovery target search', () => {
  const NOW_MS = MORNING_MS + 30 * HOUR_MS;
  const rows: readonly {
    readonly name: string;
    readonly target: RecoveryTargetDocument;
    readonly nowMs?: null;
    readonly plan: Partial<RestorePlan> | RegExp;
  }[] = [
    {
      name: 'a time between two transactions',
      target: { time: hour(15) },
      plan: { backup: 'b', isBehindAll: false, caveat: null },
    },
    {
      name: 'a time after the last commit',
      target: { time: hour(25) },
      plan: {
        isBehindAll: true,
        caveat: 'no transactions were committed after the recovery target, so all WAL is replayed',
      },
    },
    {
      name: 'a time after the last commit in a possibly incomplete archive',
      target: { time: hour(25) },
      nowMs: null,
      plan: /so it may not be complete up to that point\. Use the recovery target "latest"/,
    },
    {
      name: 'a time in the future',
      target: { time: hour(31) },
      plan: /is in the future \(the current server time is .*\)\. The recovery window on timeline 1 starts at/,
    },
    { name: 'a transaction', target: { xid: '130' }, plan: { backup: 'b', caveat: null } },
    {
      name: 'a transaction from before the newest backup',
      target: { xid: '110' },
      plan: { backup: 'a', caveat: null },
    },
    { name: 'an old restore point', target: { name: 'early' }, plan: { backup: 'a' } },
    {
      name: 'an unknown transaction',
      target: { xid: '999' },
      plan: /999 was not found in the WAL/,
    },
    {
      name: 'an unknown restore point',
      target: { name: 'late' },
      plan: /"late" was not found in the WAL/,
    },
    {
      name: 'an LSN after the last record',
      target: { lsn: position(19.9) },
      plan: { isBehindAll: true },
    },
  ];
  for (const { name, target, nowMs, plan: expected } of rows) {
    it(`handles ${name}`, async () => {
      const planning = plan(target, nowMs === null ? null : NOW_MS);
      if (!(expected instanceof RegExp)) {
        expect(await planning).to.deep.include(expected);
        return;
      }
      const { code, message } = await failureOf(planning);
      expect(code).to.equal('TargetNotReached');
      expect(message).to.match(expected);
    });
  }

  it('stops before a DROP DATABASE in progress, using an older backup if necessary', async () => {
    const { target, backup, caveat } = await plan({ xid: '124', exclusive: true }, NOW_MS);
    expect(target.point).to.deep.equal({ kind: 'lsn', lsn: position(12.05) });
    expect(target.isExclusive).to.equal(true);
    expect(backup).to.equal('a');
    expect(caveat).to.match(
      /a DROP DATABASE was in progress .* no transactions were committed between that LSN and the recovery target/,
    );
  });
});
