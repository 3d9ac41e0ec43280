import { expect } from 'chai';
import {
  type BackupReplayRange,
  type BaseBackup,
} from '../../../../src/core/backups/archive/backups';
import { type SegmentInventory } from '../../../../src/core/model/types/archive';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import {
  computeRecoveryWindow,
  type RecoveryWindow,
} from '../../../../src/core/backups/archive/window';
import { lsnToBytes, type Lsn } from '../../../../src/core/postgres/lsn';
import { type TimelineHistoryFiles } from '../../../../src/core/postgres/timelines';
import { archive, backup, timelineEnd, position } from './archive-world';
import fc from '../../../support/properties';

interface World {
  readonly inventory: SegmentInventory;
  readonly backups: readonly BaseBackup[];
  readonly histories?: TimelineHistoryFiles;
  readonly timeline?: number;
}

const look = ({ inventory, backups, histories = {}, timeline = 1 }: World): RecoveryWindow =>
  computeRecoveryWindow(
    { segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, inventory, backups },
    histories,
    timeline,
  );

/** Formats a replay range as `a to 8, 2/8-9 missing`, or returns why the backup is unusable. */
function tell(reach: BackupReplayRange): string {
  if (reach.kind === 'unusable') return reach.because;
  const { backup: of, untilLsn, missingSegments } = reach;
  const missing =
    missingSegments === null
      ? ''
      : `, ${missingSegments.timeline}/${missingSegments.from}-${missingSegments.to} missing`;
  return `${of.id} to ${inSegments(untilLsn)}${missing}`;
}

const inSegments = (lsn: Lsn): number => Number(lsnToBytes(lsn)) / DEFAULT_WAL_SEGMENT_BYTES;

const FAILOVER: TimelineHistoryFiles = { 2: [timelineEnd(1, 10.5)] };

describe('the recovery window', () => {
  const rows: readonly (World & {
    readonly name: string;
    readonly tells: readonly string[];
    /** The earliest and latest points, followed by the start and end of each gap. */
    readonly window: readonly (number | null)[];
  })[] = [
    {
      name: 'nothing archived yet',
      inventory: [],
      backups: [],
      tells: [],
      window: [null, null],
    },
    {
      name: 'one backup, and all WAL since',
      inventory: archive([1, 0, 9]),
      backups: [backup('a', 2)],
      tells: ['a to 10'],
      window: [3.5, 10],
    },
    {
      name: 'missing segments between two backups',
      inventory: archive([1, 0, 5], [1, 8, 20]),
      backups: [backup('b', 11), backup('a', 2)],
      tells: ['a to 6, 1/6-7 missing', 'b to 21'],
      window: [3.5, 21, 6, 12.5],
    },
    {
      name: 'missing segments directly after the last backup end the window',
      inventory: archive([1, 0, 5], [1, 8, 20]),
      backups: [backup('a', 2), backup('b', 4, { stopLsn: position(6) })],
      tells: ['a to 6, 1/6-7 missing', 'b to 6, 1/6-7 missing'],
      window: [3.5, 6],
    },
    {
      name: 'the window ends at the second of two gaps',
      inventory: archive([1, 0, 5], [1, 8, 14], [1, 16, 20]),
      backups: [backup('a', 2), backup('b', 9)],
      tells: ['a to 6, 1/6-7 missing', 'b to 15, 1/15-15 missing'],
      window: [3.5, 15, 6, 10.5],
    },
    {
      name: 'a gap is reported once even with several backups on each side',
      inventory: archive([1, 0, 5], [1, 8, 20]),
      backups: [backup('a', 1), backup('b', 3), backup('c', 9), backup('d', 12)],
      tells: ['a to 6, 1/6-7 missing', 'b to 6, 1/6-7 missing', 'c to 21', 'd to 21'],
      window: [2.5, 21, 6, 10.5],
    },
    {
      name: 'no WAL at all',
      inventory: [],
      backups: [backup('a', 2)],
      tells: [
        'backup a requires WAL that is missing from the archive: 2 segments from 000000010000000000000002 to 000000010000000000000003',
      ],
      window: [null, null],
    },
    {
      name: 'a backup with its own WAL can be restored to its end',
      inventory: archive([1, 0, 2]),
      backups: [backup('a', 2, { hasOwnWal: true })],
      tells: ['a to 3.5'],
      window: [3.5, 3.5],
    },
    {
      name: "the archive lacks a backup's last segment but has later segments",
      inventory: archive([1, 0, 2], [1, 4, 9]),
      backups: [backup('a', 2, { hasOwnWal: true })],
      tells: ['a to 3.5, 1/3-3 missing'],
      window: [3.5, 3.5],
    },
    {
      name: 'only the ends of backups are recoverable after archiving stops',
      inventory: archive([1, 0, 5]),
      backups: [2, 8, 11].map((at) => backup(`b${at}`, at, { hasOwnWal: true })),
      tells: ['b2 to 6', 'b8 to 9.5', 'b11 to 12.5'],
      window: [3.5, 12.5, 6, 9.5, 9.5, 12.5],
    },
    {
      name: 'a missing segment is harmless if the backup includes it',
      inventory: archive([1, 0, 1], [1, 3, 9]),
      backups: [backup('a', 2, { hasOwnWal: true })],
      tells: ['a to 10'],
      window: [3.5, 10],
    },
    {
      name: 'the first of two backups lacks required WAL',
      inventory: archive([1, 0, 2], [1, 4, 20]),
      backups: [backup('a', 2), backup('b', 9)],
      tells: [
        'backup a requires WAL that is missing from the archive: segment 000000010000000000000003',
        'b to 21',
      ],
      window: [10.5, 21],
    },
    {
      name: 'a backup that ends at a segment boundary needs no further segment',
      inventory: archive([1, 2, 3]),
      backups: [backup('a', 2, { stopLsn: position(4) })],
      tells: ['a to 4'],
      window: [4, 4],
    },
    {
      name: 'a failover in mid-segment',
      inventory: archive([1, 0, 9], [2, 10, 15]),
      backups: [backup('a', 2), backup('b', 12, { timeline: 2 })],
      histories: FAILOVER,
      timeline: 2,
      tells: ['a to 16', 'b to 16'],
      window: [3.5, 16],
    },
    {
      name: 'the fork segment exists only on the old timeline',
      inventory: archive([1, 0, 12], [2, 11, 15]),
      backups: [backup('a', 2)],
      histories: FAILOVER,
      timeline: 2,
      tells: ['a to 10, 2/10-10 missing'],
      window: [3.5, 10],
    },
    {
      name: 'an unarchived new timeline ends the window without a gap',
      inventory: archive([1, 0, 12]),
      backups: [backup('a', 2)],
      histories: FAILOVER,
      timeline: 2,
      tells: ['a to 10'],
      window: [3.5, 10],
    },
    {
      name: "a former primary's timeline extends past the fork",
      inventory: archive([1, 0, 12], [2, 10, 15]),
      backups: [backup('a', 2)],
      histories: FAILOVER,
      timeline: 1,
      tells: ['a to 13'],
      window: [3.5, 13],
    },
    {
      name: 'a backup of the old primary, ended after the fork',
      inventory: archive([1, 0, 12], [2, 10, 15]),
      backups: [backup('a', 2), backup('b', 9.5)],
      histories: FAILOVER,
      timeline: 2,
      tells: [
        'a to 16',
        'backup b ends at 0/B000000 on timeline 1, but timeline 2 forked off earlier, at 0/A800000',
      ],
      window: [3.5, 16],
    },
    {
      name: 'a standby switched timelines during the backup',
      inventory: archive([1, 0, 9], [2, 10, 15]),
      backups: [backup('a', 9.25, { timeline: 2 })],
      histories: FAILOVER,
      timeline: 2,
      tells: ['a to 16'],
      window: [10.75, 16],
    },
    {
      name: 'two failovers, one segment of the first new timeline lost',
      inventory: archive([1, 0, 9], [2, 10, 10], [2, 12, 13], [3, 14, 20]),
      backups: [backup('a', 2)],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 10.5), timelineEnd(2, 14.5)] },
      timeline: 3,
      tells: ['a to 11, 2/11-11 missing'],
      window: [3.5, 11],
    },
    {
      name: 'a restore that branched off earlier: backups of the abandoned timeline do not count',
      inventory: archive([1, 0, 9], [2, 10, 30], [3, 5, 8]),
      backups: [backup('a', 2), backup('b', 6), backup('c', 12, { timeline: 2 })],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] },
      timeline: 3,
      tells: [
        'a to 9',
        'backup b ends at 0/7800000 on timeline 1, but timeline 3 forked off earlier, at 0/5800000',
        'backup c was taken on timeline 2, which is not an ancestor of timeline 3',
      ],
      window: [3.5, 9],
    },
    {
      name: 'the history of the timeline is lost',
      inventory: archive([1, 0, 9], [2, 10, 15]),
      backups: [backup('a', 2)],
      timeline: 2,
      tells: ['the history of timeline 2 is unknown: 00000002.history is missing from the archive'],
      window: [null, null],
    },
    {
      name: 'incremental backups with complete and broken chains',
      inventory: archive([1, 0, 20]),
      backups: [
        backup('full', 1),
        backup('one', 3, { parent: 'full' }),
        backup('two', 5, { parent: 'one' }),
        backup('orphan', 7, { parent: 'gone' }),
        backup('child', 9, { parent: 'orphan' }),
        backup('self', 11, { parent: 'self' }),
      ],
      tells: [
        'full to 21',
        'one to 21',
        'two to 21',
        'incremental backup orphan requires parent backup gone, which is missing',
        'backup child depends on orphan, and incremental backup orphan requires parent backup gone, which is missing',
        'incremental backup self requires parent backup self, which is missing',
      ],
      window: [2.5, 21],
    },
  ];

  for (const { name, tells, window, ...world } of rows) {
    it(name, () => {
      const { earliest, latestLsn, gaps, backups } = look(world);
      expect(backups.map(tell)).to.deep.equal(tells);
      expect([
        earliest === null ? null : inSegments(earliest.lsn),
        latestLsn === null ? null : inSegments(latestLsn),
        ...gaps.flatMap(({ fromLsn, toLsn }) => [inSegments(fromLsn), inSegments(toLsn)]),
      ]).to.deep.equal(window);
    });
  }

  it('reports the missing segments after its end', () => {
    const { missingSegments } = look({
      inventory: archive([1, 0, 5], [1, 8, 9]),
      backups: [backup('a', 2)],
    });
    expect(missingSegments).to.deep.equal({ timeline: 1, from: 6, to: 7 });
  });

  it('matches a segment-by-segment simulation of replay', () => {
    const worlds = fc.record({
      missing: fc.array(fc.record({ timeline: fc.constantFrom(1, 2), number: fc.nat(20) })),
      starts: fc.uniqueArray(fc.integer({ min: 0, max: 17 }), { minLength: 1, maxLength: 4 }),
      last: fc.integer({ min: 0, max: 20 }),
      hasOwnWal: fc.boolean(),
    });
    fc.assert(
      fc.property(worlds, ({ missing, starts, last: lastNumber, hasOwnWal }) => {
        const has = (timeline: number, number: number): boolean =>
          number <= lastNumber &&
          !missing.some((each) => each.timeline === timeline && each.number === number);
        const numbers = Array.from({ length: 21 }, (_, number) => number);
        const all = [1, 2].flatMap((timeline) =>
          numbers.filter((number) => has(timeline, number)).map((n) => [timeline, n, n] as const),
        );
        const timelineOf = (number: number): number => (number < 10 ? 1 : 2);
        const backups = starts.map((at) =>
          backup(`b${at}`, at, { timeline: at + 1.5 <= 10.5 ? 1 : 2, hasOwnWal }),
        );
        const window = look({
          inventory: archive(...all),
          backups,
          histories: FAILOVER,
          timeline: 2,
        });
        const walked = backups.map(({ startLsn, stopLsn }) => {
          const stop = inSegments(stopLsn);
          let number = Math.floor(hasOwnWal ? stop : inSegments(startLsn));
          while (has(timelineOf(number), number)) number += 1;
          return { stop, until: hasOwnWal ? Math.max(stop, number) : number };
        });
        const usable = walked.filter(({ stop, until }) => until >= stop);
        const reachable = (at: number): boolean =>
          usable.some(({ stop, until }) => stop <= at && at <= until);
        const [first, last] = [window.earliest?.lsn, window.latestLsn];
        for (let at = 0; at <= 22; at += 0.25) {
          const isIn =
            first != null &&
            last !== null &&
            inSegments(first) <= at &&
            at <= inSegments(last) &&
            !window.gaps.some(
              ({ fromLsn, toLsn }) => inSegments(fromLsn) < at && at < inSegments(toLsn),
            );
          expect(isIn, `position ${at}`).to.equal(reachable(at));
        }
      }),
    );
  });
});
