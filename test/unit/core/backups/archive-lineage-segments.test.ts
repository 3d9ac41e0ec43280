import { expect } from 'chai';
import { type SegmentInventory } from '../../../../src/core/model/types/archive';
import {
  isSegmentInTimelineHistory,
  filterSegmentsByTimelineHistory,
} from '../../../../src/core/backups/archive/lineage-segments';
import {
  maxSegmentNumber,
  DEFAULT_WAL_SEGMENT_BYTES as SIZE,
} from '../../../../src/core/backups/archive/wal-files';
import {
  findTimelineHistory,
  newestTimelineHistory,
  parseTimelineHistory,
  timelineRanges,
  type TimelineHistoryFiles,
  type TimelineHistory,
} from '../../../../src/core/postgres/timelines';
import { lsnToBytes } from '../../../../src/core/postgres/lsn';
import { timelineEnd, position } from './archive-world';
import fc from '../../../support/properties';

const LAST = maxSegmentNumber(SIZE);

describe('the segments of a lineage', () => {
  const rows: readonly {
    readonly name: string;
    readonly lineage: TimelineHistory;
    readonly segments: SegmentInventory;
  }[] = [
    {
      name: 'a single timeline',
      lineage: { timeline: 1, history: [] },
      segments: [{ timeline: 1, from: 0, to: LAST }],
    },
    {
      name: 'a segment that contains a fork belongs to the new timeline',
      lineage: { timeline: 2, history: [timelineEnd(1, 10.5)] },
      segments: [
        { timeline: 1, from: 0, to: 9 },
        { timeline: 2, from: 10, to: LAST },
      ],
    },
    {
      name: 'a segment that ends at a fork belongs to the old timeline',
      lineage: { timeline: 2, history: [timelineEnd(1, 11)] },
      segments: [
        { timeline: 1, from: 0, to: 10 },
        { timeline: 2, from: 11, to: LAST },
      ],
    },
    {
      name: 'two failovers',
      lineage: { timeline: 3, history: [timelineEnd(1, 10.5), timelineEnd(2, 12.25)] },
      segments: [
        { timeline: 1, from: 0, to: 9 },
        { timeline: 2, from: 10, to: 11 },
        { timeline: 3, from: 12, to: LAST },
      ],
    },
    {
      name: 'a timeline that starts and ends in one segment has no segments',
      lineage: { timeline: 3, history: [timelineEnd(1, 10.25), timelineEnd(2, 10.5)] },
      segments: [
        { timeline: 1, from: 0, to: 9 },
        { timeline: 3, from: 10, to: LAST },
      ],
    },
    {
      name: 'a restore that forked before an abandoned timeline',
      lineage: { timeline: 3, history: [timelineEnd(1, 5.5)] },
      segments: [
        { timeline: 1, from: 0, to: 4 },
        { timeline: 3, from: 5, to: LAST },
      ],
    },
  ];

  for (const { name, lineage, segments } of rows) {
    it(name, () => expect(filterSegmentsByTimelineHistory(lineage, SIZE)).to.deep.equal(segments));
  }

  it('excludes segments that a former primary archived after the fork', () => {
    const lineage = { timeline: 2, history: [timelineEnd(1, 10.5)] };
    const diverged = [8, 9, 10, 11, 12].map((number) => ({ timeline: 1, number }));
    expect(
      diverged.map((segment) => isSegmentInTimelineHistory(segment, lineage, SIZE)),
    ).to.deep.equal([...[true, true, false, false, false]]);
    // The diverged segments still belong to the old timeline's own lineage.
    const old = { timeline: 1, history: [] };
    expect(diverged.every((segment) => isSegmentInTimelineHistory(segment, old, SIZE))).to.equal(
      true,
    );
  });

  it('maps every LSN to exactly one segment, on the same or a later timeline', () => {
    const lineages = fc
      .array(fc.tuple(fc.integer({ min: 1, max: 3 }), fc.nat(160)), { maxLength: 5 })
      .map((forks): TimelineHistory => {
        const ends = forks.map(([, sixteenth]) => sixteenth / 16).toSorted((a, b) => a - b);
        let timeline = 0;
        const history = forks.map(([step], at) => timelineEnd((timeline += step), ends[at]!));
        return { timeline: timeline + 1, history };
      });
    fc.assert(
      fc.property(lineages, fc.nat(200), (lineage, sixteenth) => {
        const number = Math.floor(sixteenth / 16);
        const at = lsnToBytes(position(sixteenth / 16));
        const timelines = Array.from({ length: lineage.timeline }, (_, index) => index + 1);
        const found = timelines.filter((timeline) =>
          isSegmentInTimelineHistory({ timeline, number }, lineage, SIZE),
        );
        expect(found).to.have.length(1);
        const stretch = timelineRanges(lineage).findLast(
          ({ fromLsn }) => lsnToBytes(fromLsn) <= at,
        );
        expect(found[0]).to.be.at.least(stretch!.timeline);
      }),
    );
  });
});

describe('timeline histories', () => {
  const restored: TimelineHistoryFiles = { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] };

  const newest: readonly {
    readonly name: string;
    readonly histories: TimelineHistoryFiles;
    readonly timeline: number;
  }[] = [
    { name: 'no history at all', histories: {}, timeline: 1 },
    {
      name: 'two failovers',
      histories: { 2: [timelineEnd(1, 1)], 3: [timelineEnd(1, 1), timelineEnd(2, 2)] },
      timeline: 3,
    },
    { name: 'a restore branched off earlier', histories: restored, timeline: 3 },
    {
      name: 'an intermediate history file is missing',
      histories: { 3: [timelineEnd(1, 1), timelineEnd(2, 2)] },
      timeline: 3,
    },
    {
      name: 'a history contradicts its ancestor',
      histories: { 2: [timelineEnd(1, 1)], 3: [timelineEnd(1, 1.5), timelineEnd(2, 2)] },
      timeline: 2,
    },
    {
      name: "a history's timeline numbers do not increase",
      histories: { 2: [timelineEnd(1, 1)], 3: [timelineEnd(3, 2)] },
      timeline: 2,
    },
    {
      name: "a history's LSNs do not increase",
      histories: { 2: [timelineEnd(1, 1)], 3: [timelineEnd(1, 1), timelineEnd(2, 0.5)] },
      timeline: 2,
    },
  ];

  for (const { name, histories, timeline } of newest) {
    it(`the newest timeline is ${timeline}: ${name}`, () => {
      expect(newestTimelineHistory(histories)).to.deep.equal({
        timeline,
        history: histories[timeline] ?? [],
      });
    });
  }

  it('recognizes the timeline of a restore to a point before the last promotion', () => {
    const histories: TimelineHistoryFiles = {
      2: parseTimelineHistory('1\t0/7000000\tno recovery target specified\n'),
      3: parseTimelineHistory('1\t0/7000000\tx\n\n2\t0/5000000\tbefore LSN 0/5000000\n'),
    };
    expect(newestTimelineHistory(histories).timeline).to.equal(3);
    expect(newestTimelineHistory(histories), 'the result is cached').to.equal(
      newestTimelineHistory(histories),
    );
  });

  it("derives a lineage from its own history or a descendant's", () => {
    const histories: TimelineHistoryFiles = { 4: [timelineEnd(1, 1), timelineEnd(2, 2)] };
    expect(findTimelineHistory(1, {})).to.deep.equal({ timeline: 1, history: [] });
    expect(findTimelineHistory(4, histories)?.history).to.deep.equal(histories[4]);
    expect(findTimelineHistory(2, histories)).to.deep.equal({
      timeline: 2,
      history: [timelineEnd(1, 1)],
    });
    expect(findTimelineHistory(3, histories)).to.equal(null);
  });
});
