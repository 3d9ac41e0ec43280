import { expect } from 'chai';
import {
  addWalRecordToSummary,
  type DivergedWalSummary,
} from '../../../../src/adapters/postgres/diverged-wal';
import { createCopyProgressParser } from '../../../../src/adapters/postgres/backup-progress';
import {
  timelineRangesAfterFork,
  findForkPoint,
  timelineHistoryFileName,
  parseTimelineHistory,
  type ForkPoint,
  type TimelineHistory,
  type TimelineRange,
} from '../../../../src/core/postgres/timelines';
import { listSegmentFiles } from '../../../../src/core/backups/archive/wal-files';

const SEGMENT_BYTES = 16 * 1024 * 1024;

/**
 * Builds a timeline history. `[1, '0/100'], [2, '0/200'], 3` is timeline 3 with ancestors 1 and 2.
 */
function lineage(...way: readonly (readonly [number, string] | number)[]): TimelineHistory {
  const history = way.flatMap((each) =>
    typeof each === 'number' ? [] : [{ timeline: each[0], endLsn: each[1] }],
  );
  return { timeline: Number(way.at(-1)), history };
}

describe('a timeline history file', () => {
  it('gives the LSN at which each timeline ended', () => {
    const text =
      '1\t0/3000060\tno recovery target specified\n\n# a comment\n' +
      '2\tA/14B2D8F0\tbefore 2026-11-21 14:00:00+00\n';
    expect(parseTimelineHistory(text)).to.deep.equal([
      { timeline: 1, endLsn: '0/3000060' },
      { timeline: 2, endLsn: 'A/14B2D8F0' },
    ]);
    expect(parseTimelineHistory('')).to.deep.equal([]);
  });

  it('is parsed correctly after a restore to a point before the latest promotions', () => {
    // PostgreSQL writes this if recovery targets timeline 3 but stops before timeline 2 begins.
    const restored = '1\t0/7000000\tx\n\n2\t0/9000000\tx\n\n3\t0/5000000\tbefore LSN 0/5000000\n';
    const left = { timeline: 1, endLsn: '0/5000000' };
    expect(parseTimelineHistory(restored)).to.deep.equal([left]);
    const later = `${restored}\n4\t0/8000000\tx\n`;
    expect(parseTimelineHistory(later)).to.deep.equal([left, { timeline: 4, endLsn: '0/8000000' }]);
    const again = `${later}\n5\t0/6000000\tbefore LSN 0/6000000\n`;
    expect(parseTimelineHistory(again)).to.deep.equal([left, { timeline: 4, endLsn: '0/6000000' }]);
  });

  it('is named after its timeline', () => {
    expect(timelineHistoryFileName(26)).to.equal('0000001A.history');
  });
});

describe('the point at which two servers diverged', () => {
  const rows: readonly {
    readonly name: string;
    readonly own: TimelineHistory;
    readonly upstream: TimelineHistory;
    readonly fork: ForkPoint | 'endless' | 'unrelated';
    readonly beyond?: readonly TimelineRange[];
  }[] = [
    {
      name: 'both on the first timeline',
      own: lineage(1),
      upstream: lineage(1),
      fork: 'endless',
    },
    {
      name: 'on the same later timeline',
      own: lineage([1, '0/100'], 2),
      upstream: lineage([1, '0/100'], 2),
      fork: 'endless',
    },
    {
      name: 'an old primary and its successor',
      own: lineage(1),
      upstream: lineage([1, '0/100'], 2),
      fork: { timeline: 1, endLsn: '0/100' },
      beyond: [{ timeline: 1, fromLsn: '0/100', endLsn: null }],
    },
    {
      name: 'an old primary after two further promotions',
      own: lineage([1, '0/100'], 2),
      upstream: lineage([1, '0/100'], [2, '0/200'], [3, '0/300'], 4),
      fork: { timeline: 2, endLsn: '0/200' },
      beyond: [{ timeline: 2, fromLsn: '0/200', endLsn: null }],
    },
    {
      name: 'two promoted servers, where the earlier promotion counts',
      own: lineage([1, '0/150'], 2),
      upstream: lineage([1, '0/100'], 3),
      fork: { timeline: 1, endLsn: '0/100' },
      beyond: [
        { timeline: 1, fromLsn: '0/100', endLsn: '0/150' },
        { timeline: 2, fromLsn: '0/150', endLsn: null },
      ],
    },
    {
      name: 'two timelines with the same number but different start LSNs',
      own: lineage([1, '0/80'], 2),
      upstream: lineage([1, '0/100'], 2),
      fork: { timeline: 1, endLsn: '0/80' },
      beyond: [{ timeline: 2, fromLsn: '0/80', endLsn: null }],
    },
    {
      name: 'an upstream that was never promoted',
      own: lineage([1, '0/100'], 2),
      upstream: lineage(1),
      fork: { timeline: 1, endLsn: '0/100' },
      beyond: [{ timeline: 2, fromLsn: '0/100', endLsn: null }],
    },
    {
      name: 'no common history',
      own: lineage(5),
      upstream: lineage([1, '0/100'], 2),
      fork: 'unrelated',
    },
  ];
  for (const { name, own, upstream, fork, beyond } of rows) {
    it(name, () => {
      expect(findForkPoint(own, upstream)).to.deep.equal(fork);
      if (typeof fork === 'object') {
        expect(timelineRangesAfterFork(own, fork)).to.deep.equal(beyond);
      }
    });
  }
});

describe('parsing pg_waldump output', () => {
  const stretch: TimelineRange = { timeline: 2, fromLsn: '0/3000060', endLsn: null };
  const record = (manager: string, lsn: string, text: string): string =>
    `rmgr: ${manager} len (rec/tot):     34/    34, tx:        745, lsn: ${lsn}, ` +
    `prev 0/03000028, desc: ${text}`;
  const read = (...lines: readonly string[]): DivergedWalSummary =>
    lines.reduce<DivergedWalSummary>(
      (before, line) => addWalRecordToSummary(before, line, stretch, SEGMENT_BYTES),
      {
        ...{ isComplete: true, ends: [], commits: 0, prepared: 0 },
        ...{ firstCommitAt: null, lastCommitAt: null },
      },
    );

  it('counts commits and records the first and last commit times', () => {
    const seen = read(
      record('Heap       ', '0/03000060', 'INSERT off 2 flags 0x00'),
      record('Transaction', '0/030000A0', 'COMMIT 2026-11-21 14:28:25.249132 UTC; inval msgs: x'),
      record('Transaction', '0/030000C8', 'ABORT 2026-11-21 14:28:26 UTC'),
      record('Transaction', '0/030000F0', 'PREPARE gid one: 2026-11-21 14:28:27 UTC'),
      record('Transaction', '0/03000118', 'COMMIT_PREPARED 747: 2026-11-21 14:28:28 UTC'),
    );
    expect(seen).to.deep.equal({
      isComplete: true,
      ends: [{ timeline: 2, fromLsn: '0/3000060', endLsn: '0/3000140' }],
      commits: 2,
      prepared: 1,
      firstCommitAt: '2026-11-21T14:28:25.249132Z',
      lastCommitAt: '2026-11-21T14:28:28Z',
    });
  });

  it('skips records before the start LSN and unrelated lines', () => {
    const seen = read(
      'first record is after 0/3000060, at 0/3000068, skipping over 8 bytes',
      record('Transaction', '0/03000028', 'COMMIT 2026-11-21 14:28:25 UTC'),
    );
    expect(seen).to.deep.include({ ends: [], commits: 0 });
  });
});

describe('WAL segments', () => {
  it('cover a range, with the last segment partly used', () => {
    const range = { timeline: 10, fromLsn: '0/3FFFF00', endLsn: '0/5000028' };
    expect(listSegmentFiles(range, SEGMENT_BYTES)).to.deep.equal([
      { name: '0000000A0000000000000003', usedBytes: SEGMENT_BYTES },
      { name: '0000000A0000000000000004', usedBytes: SEGMENT_BYTES },
      { name: '0000000A0000000000000005', usedBytes: 0x28 },
    ]);
  });
});

describe('the progress of pg_rewind', () => {
  it('is shown in megabytes', () => {
    expect(createCopyProgressParser()('  12288/30720 kB (40%) copied')).to.equal('12 of 30 MB');
    expect(createCopyProgressParser()('pg_rewind: connected to server')).to.equal(null);
  });
});
