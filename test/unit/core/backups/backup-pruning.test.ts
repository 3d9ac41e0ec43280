/**
 * Tests the retention of dumps and damaged backups. See archive-retention.test.ts for base backups.
 */
import {
  computeReplayRanges,
  isUsableBackup,
  selectBaseBackups,
} from '../../../../src/core/backups/archive/backups';
import { expect } from 'chai';
import { findMissingWalFiles } from '../../../../src/core/backups/archive/missing-files';
import { DEFAULT_WAL_SEGMENT_BYTES as segmentBytes } from '../../../../src/core/backups/archive/wal-files';
import {
  decideBackupRetention,
  computeWalCutoffs,
} from '../../../../src/core/backups/retention/pruning';
import {
  selectBackupsToVerify,
  markDependentBackupsCorrupt,
  markAbandonedChains,
} from '../../../../src/core/backups/damage';
import { type BackupSummary } from '../../../../src/core/model/types/backup';
import { type RetentionSpec } from '../../../../src/core/model/spec/spec';
import { archive, HOUR_MS, MORNING_MS, position, timelineEnd } from './archive-world';

const time = (hour: number): string => new Date(MORNING_MS + hour * HOUR_MS).toISOString();

/** `at` is both the hour and the segment in which the backup starts. */
const base = (id: string, at: number, changes: Partial<BackupSummary> = {}): BackupSummary => ({
  id,
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'zstd',
  server: 'pg2',
  wal: { timeline: 1, startLsn: position(at + 0.5), stopLsn: position(at + 1.5) },
  startedAt: time(at),
  stoppedAt: time(at + 0.5),
  bytes: 1,
  because: 'a test',
  verification: null,
  retention: null,
  ...changes,
});
const dump = (id: string, at: number, changes: Partial<BackupSummary> = {}): BackupSummary =>
  base(id, at, { method: 'dump', wal: null, ...changes });
const snapshot = (id: string, at: number, changes: Partial<BackupSummary> = {}): BackupSummary =>
  base(id, at, { method: 'snapshot', format: 'plain', ...changes });
const DAMAGED = { verification: { at: time(0), problem: 'a byte is wrong' } };
const CORRUPT = { verification: { ...DAMAGED.verification, isCorrupt: true } } as const;
const UNVERIFIED = { isUnverified: true } as const;

describe('a chain of backups', () => {
  const increments = [base('c', 3, { parent: 'b' }), base('d', 4, { parent: 'c' })];

  it('is usable only if the fork does not precede the end of its first backup', () => {
    const wal = (at: number) => ({ ...base('', at).wal!, timeline: 2 });
    const chain = [
      base('b', 2),
      base('c', 6, { parent: 'b', wal: wal(6) }),
      base('d', 8, { parent: 'c', wal: wal(8) }),
    ];
    for (let fork = 2; fork <= 5; fork += 0.25) {
      const lineage = { timeline: 2, history: [timelineEnd(1, fork)] };
      const marked = markAbandonedChains(chain, () => lineage).filter(
        ({ verification }) => verification?.hasAbandonedParent,
      );
      const contents = { segmentBytes, inventory: [], backups: selectBaseBackups(chain) };
      const usable = computeReplayRanges(contents, lineage).filter(isUsableBackup);
      expect([marked.map(({ id }) => id), usable.map(({ backup }) => backup.id)]).to.deep.equal(
        fork < 3.5 ? [['c', 'd'], []] : [[], ['b', 'c', 'd']],
      );
    }
  });

  it('inherits damage', () => {
    const all = markDependentBackupsCorrupt([base('b', 2, CORRUPT), ...increments, base('e', 5)]);
    const inherited = 'depends on the damaged backup b';
    expect(all.map(({ verification }) => verification?.problem)).to.deep.equal([
      'a byte is wrong',
      inherited,
      inherited,
      undefined,
    ]);
  });

  it('is checked completely before it replaces an expired backup', () => {
    const remaining = [base('b', 2), ...increments, dump('e', 5)];
    expect(selectBackupsToVerify(base('a', 1), remaining)).to.deep.equal(['b', 'c', 'd']);
  });
});

describe('pruning', () => {
  it('keeps the WAL of a copy that is awaiting repair', () => {
    const world = { segmentBytes, inventory: archive([1, 0, 30]), histories: {} };
    const backups = [base('a', 1, CORRUPT), base('b', 5)];
    expect(computeWalCutoffs({ ...world, backups }, null)[0]?.below).to.equal(1);
  });

  const rows: readonly {
    readonly name: string;
    readonly rules: Partial<RetentionSpec>;
    readonly backups: readonly BackupSummary[];
    readonly inUse?: readonly string[];
    readonly goes: readonly string[];
  }[] = [
    {
      name: 'deletes nothing without a policy',
      rules: {},
      backups: [base('a', 1), dump('b', 2), dump('c', 3), base('d', 4)],
      goes: [],
    },
    {
      name: 'keeps even damaged and unverified backups without a policy',
      rules: {},
      backups: [
        base('a', 1, DAMAGED),
        base('b', 2, UNVERIFIED),
        base('c', 3),
        dump('d', 1, DAMAGED),
        dump('e', 2),
      ],
      goes: [],
    },
    {
      name: 'keeps a corrupt copy for repair until it would have expired',
      rules: { keep: 2 },
      backups: [base('a', 1, CORRUPT), base('b', 2, CORRUPT), base('c', 3)],
      goes: ['a'],
    },
    {
      name: 'a corrupt copy and its incremental backup do not displace an intact backup',
      rules: { keep: 1 },
      backups: [base('a', 1), base('b', 2, CORRUPT), base('c', 3, { parent: 'b' })],
      goes: [],
    },
    {
      name: 'counts dumps and base backups separately',
      rules: { keep: 1 },
      backups: [base('a', 1), base('b', 2), dump('c', 3), dump('d', 4), dump('e', 5)],
      goes: ['a', 'c', 'd'],
    },
    {
      name: 'keeps the newest dump regardless of age',
      rules: { maxAgeMs: 2 * HOUR_MS },
      backups: [dump('a', 1), dump('b', 2)],
      goes: ['a'],
    },
    {
      name: 'keeps a recent dump beyond the retention count',
      rules: { keep: 1, maxAgeMs: 2 * HOUR_MS },
      backups: [dump('a', 20), dump('b', 22), dump('c', 23)],
      goes: ['a'],
    },
    {
      name: 'does not let a dump with a future timestamp displace another dump',
      rules: { keep: 1 },
      backups: [dump('a', 1), dump('b', 9000), dump('c', 20)],
      goes: ['a'],
    },
    {
      name: "keeps all dumps while the server's clock is behind",
      rules: { keep: 1 },
      backups: [dump('a', 9000), dump('b', 9001), dump('c', 9002)],
      goes: [],
    },
    {
      name: 'does not count damaged backups',
      rules: { keep: 1 },
      backups: [
        dump('a', 1),
        dump('b', 2),
        dump('c', 3, DAMAGED),
        base('d', 4),
        base('e', 5, DAMAGED),
      ],
      goes: ['a'],
    },
    {
      name: 'deletes a damaged backup once all retained backups are newer',
      rules: { keep: 1 },
      backups: [base('a', 1, DAMAGED), base('b', 2), base('c', 3), dump('d', 1, DAMAGED)],
      goes: ['a', 'b'],
    },
    {
      name: 'keeps a damaged backup that has incremental backups',
      rules: { keep: 1 },
      backups: [base('a', 1, DAMAGED), base('b', 2, { parent: 'a' }), base('c', 3)],
      goes: ['b'],
    },
    {
      name: 'does not let an unverified backup displace a verified backup',
      rules: { keep: 1 },
      backups: [base('a', 1), base('b', 2, UNVERIFIED), dump('c', 3), dump('d', 4, UNVERIFIED)],
      goes: [],
    },
    {
      name: 'keeps the newest unverified backup',
      rules: { keep: 2 },
      backups: [
        base('a', 1),
        base('b', 2, UNVERIFIED),
        base('c', 3, UNVERIFIED),
        dump('d', 4, UNVERIFIED),
        dump('e', 5),
      ],
      goes: ['b', 'd'],
    },
    {
      name: 'keeps an unverified backup if the newer incremental backup may be unusable',
      rules: { keep: 1 },
      backups: [base('a', 1, UNVERIFIED), base('b', 2, { parent: 'gone' })],
      goes: [],
    },
    {
      name: 'keeps backups that are in use',
      rules: { keep: 1 },
      backups: [base('a', 1), base('b', 2), dump('c', 3), dump('d', 4)],
      inUse: ['a', 'c'],
      goes: [],
    },
    {
      name: 'snapshots and base backups are counted together',
      rules: { keep: 2 },
      backups: [snapshot('a', 1), base('b', 2), snapshot('c', 3), dump('d', 4)],
      goes: ['a'],
    },
    {
      name: 'deletes a damaged snapshot once all retained physical backups are newer',
      rules: { keep: 1 },
      backups: [snapshot('a', 1, DAMAGED), base('b', 2), snapshot('c', 3, DAMAGED)],
      goes: ['a'],
    },
  ];
  for (const { name, rules, backups, inUse = [], goes } of rows) {
    it(name, () => {
      const kept = { segmentBytes, inventory: archive([1, 0, 30]), histories: {}, backups };
      const verdicts = decideBackupRetention(kept, inUse, {
        rules: { keep: null, maxAgeMs: null, ...rules },
        nowMs: MORNING_MS + 24 * HOUR_MS,
      });
      expect(verdicts.map(({ id }) => id)).to.deep.equal(backups.map(({ id }) => id));
      const doomed = verdicts.filter(({ verdict }) => verdict === 'delete');
      expect(doomed.map(({ id }) => id)).to.deep.equal(goes);
    });
  }

  const floorsOf = (...backups: readonly BackupSummary[]): ReturnType<typeof computeWalCutoffs> =>
    computeWalCutoffs(
      { segmentBytes, inventory: archive([1, 0, 30]), histories: {}, backups },
      null,
    );

  it('deletes WAL before the oldest base backup, and no WAL without a base backup', () => {
    expect(floorsOf(base('b', 7), base('a', 4), dump('c', 1))[0]?.below).to.equal(4);
    expect(floorsOf(dump('c', 1))[0]?.below).to.equal(0);
    expect(floorsOf(base('a', 4, DAMAGED))[0]?.below).to.equal(0);
  });

  it('does not fetch deleted WAL from peers', () => {
    const lacking = findMissingWalFiles({
      segmentBytes,
      own: archive([1, 8, 10]),
      histories: {},
      peers: [{ ranges: archive([1, 0, 12]), histories: {} }],
      retentionCutoffs: [{ timeline: 1, below: 7 }],
    });
    expect(lacking.segments).to.deep.equal(archive([1, 7, 7], [1, 11, 12]));
  });
});
