import { expect } from 'chai';
import { type BaseBackup } from '../../../../src/core/backups/archive/backups';
import {
  type RecoveryWindowReport,
  type SegmentInventory,
} from '../../../../src/core/model/types/archive';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import {
  selectBestRecoveryWindow,
  buildRecoveryWindowReport,
} from '../../../../src/core/backups/archive/window-report';
import { type TimelineHistoryFiles } from '../../../../src/core/postgres/timelines';
import { archive, backup, timelineEnd, MORNING_MS, position } from './archive-world';

const report = (
  inventory: SegmentInventory,
  backups: readonly BaseBackup[],
  { histories = {}, timeline = 1 }: { histories?: TimelineHistoryFiles; timeline?: number } = {},
): RecoveryWindowReport =>
  buildRecoveryWindowReport(
    { segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, inventory, backups },
    histories,
    timeline,
  );

const own = (id: string, at: number): BaseBackup => backup(id, at, { hasOwnWal: true });

describe('the reported recovery window', () => {
  const rows: readonly {
    readonly name: string;
    readonly report: RecoveryWindowReport;
    /** The earliest and latest points, measured in segments. */
    readonly points: readonly [number, number] | null;
    readonly because: RegExp | null;
    readonly isDisturbed: boolean;
  }[] = [
    {
      name: 'WAL without a backup',
      report: report(archive([1, 0, 9]), []),
      points: null,
      because: /^there is no base backup$/,
      isDisturbed: false,
    },
    {
      name: 'a backup with its own WAL, whose last segment is not archived yet',
      report: report(archive([1, 0, 2]), [backup('a', 2, { hasOwnWal: true })]),
      points: [3.5, 3.5],
      because: null,
      isDisturbed: false,
    },
    {
      name: 'the last of two backups has ended in a segment that is not archived yet',
      report: report(archive([1, 0, 7]), [own('a', 2), own('b', 7)]),
      points: [3.5, 8.5],
      because: null,
      isDisturbed: false,
    },
    {
      name: 'archiving has stopped before the second backup',
      report: report(archive([1, 0, 5]), [own('a', 2), own('b', 11)]),
      points: [3.5, 12.5],
      because: /^cannot recover to a point between .* \(missing: 7 segments from .*6 to .*C\)$/,
      isDisturbed: false,
    },
    {
      name: 'WAL of the only backup is missing, and later WAL is there',
      report: report(archive([1, 4, 9]), [backup('a', 2)]),
      points: null,
      because: /^backup a requires WAL that is missing/,
      isDisturbed: true,
    },
    {
      name: 'a gap at the end',
      report: report(archive([1, 0, 9], [1, 11, 12]), [backup('a', 2)]),
      points: [3.5, 10],
      because:
        /^cannot recover beyond a gap in the archived WAL \(missing: segment 00000001000000000000000A\)$/,
      isDisturbed: true,
    },
    {
      name: 'a gap before the second backup',
      report: report(archive([1, 0, 5], [1, 8, 20]), [backup('a', 2), backup('b', 11)]),
      points: [3.5, 21],
      because: /^cannot recover to a point between .* \(missing: 2 segments from .*6 to .*7\)$/,
      isDisturbed: true,
    },
    {
      name: 'only the last three of five gaps are described',
      report: report(
        archive(...[0, 5, 10, 15, 20, 25].map((from) => [1, from, from + 3] as const)),
        [0, 5, 10, 15, 20, 25].map((at) => backup(`b${at}`, at)),
      ),
      points: [1.5, 29],
      because: /^the archived WAL has 5 gaps\. Most recent gaps: ([^;]+; ){2}[^;]+$/,
      isDisturbed: true,
    },
    {
      name: 'a window that spans a failover',
      report: report(archive([1, 0, 9], [2, 10, 12]), [backup('a', 2)], {
        histories: { 2: [timelineEnd(1, 10.5)] },
        timeline: 2,
      }),
      points: [3.5, 13],
      because: null,
      isDisturbed: false,
    },
  ];
  for (const { name, report: seen, points, because, isDisturbed } of rows) {
    it(name, () => {
      const [earliest, latest] = points ?? [];
      expect(seen.points?.earliest.lsn).to.equal(earliest && position(earliest));
      expect(seen.points?.latest.lsn).to.equal(latest && position(latest));
      if (because === null) expect(seen.because).to.equal(null);
      else expect(seen.because).to.match(because);
      expect(seen.isDisturbed).to.equal(isDisturbed);
    });
  }

  it('reports the start time, but does not take the end time from a backup', () => {
    const at = new Date(MORNING_MS + 2.5 * 3_600_000).toISOString();
    const ends = ({ points }: RecoveryWindowReport): unknown => [
      points?.earliest.at,
      points?.latest.at,
    ];
    expect(ends(report(archive([1, 0, 9]), [own('a', 2)]))).to.deep.equal([at, null]);
    expect(ends(report(archive(), [own('a', 2)]))).to.deep.equal([at, null]);
  });

  it('prefers the newest timeline, then no gaps, then the highest LSN', () => {
    const old = report(archive([1, 0, 30]), [backup('a', 2)]);
    const histories = { 2: [timelineEnd(1, 10.5)] };
    const after = (to: number, backups = [backup('a', 2)], lost: readonly number[] = []) =>
      report(
        archive([1, 0, 9], [2, 10, lost[0] === undefined ? to : lost[0] - 1], [2, to, to]),
        backups,
        { histories, timeline: 2 },
      );
    const [short, long, broken, none] = [
      after(12),
      after(14),
      after(20, undefined, [15]),
      after(20, []),
    ];
    expect(broken.isDisturbed).to.equal(true);
    expect(selectBestRecoveryWindow([])).to.equal(null);
    expect(selectBestRecoveryWindow([old, none, broken, short, long])).to.equal(long);
    expect(selectBestRecoveryWindow([old, none, broken])).to.equal(broken);
    expect(selectBestRecoveryWindow([old, none])).to.equal(none);
    const ahead = report(archive([1, 0, 5]), [own('a', 2), own('b', 40)]);
    expect(selectBestRecoveryWindow([ahead, old])).to.equal(old);
  });
});
