import { expect } from 'chai';
import {
  computeReplayRanges,
  isUsableBackup,
  type BackupReplayRange,
  type BaseBackup,
} from '../../../../src/core/backups/archive/backups';
import { subtractSegmentInventory } from '../../../../src/core/backups/archive/inventory';
import { type SegmentInventory } from '../../../../src/core/model/types/archive';
import { planRetention } from '../../../../src/core/backups/retention/backups';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import {
  findTimelineHistory,
  newestTimelineHistory,
  type TimelineHistoryFiles,
} from '../../../../src/core/postgres/timelines';
import { archive, backup, HOUR_MS, timelineEnd, MORNING_MS } from './archive-world';
import fc from '../../../support/properties';
import { decideWalRetention } from '../../../../src/core/backups/retention/wal';
import { type OffSiteRetentionSpec } from '../../../../src/core/model/types/off-site';

interface World {
  readonly inventory: SegmentInventory;
  readonly backups: readonly BaseBackup[];
  readonly histories?: TimelineHistoryFiles;
  readonly inUse?: readonly string[];
  readonly rules: Partial<OffSiteRetentionSpec>;
  /** The current time, in hours after `MORNING_MS`. */
  readonly hour?: number;
}

/** The WAL is decided as it is once the expired backups have been deleted. */
function decide(world: World) {
  const { inventory, histories = {}, inUse = [], rules, hour = 24 } = world;
  const segmentBytes = DEFAULT_WAL_SEGMENT_BYTES;
  const contents = { segmentBytes, inventory, backups: world.backups, histories, inUse };
  const policy = { keep: null, maxAgeMs: null, ...rules };
  const backups = planRetention(contents, policy, MORNING_MS + hour * HOUR_MS);
  const kept = world.backups.filter(({ id }) =>
    backups.some((each) => each.id === id && each.verdict === 'keep'),
  );
  const ranges = computeReplayRanges(contents, newestTimelineHistory(histories));
  const isAnyUsable = ranges.some(isUsableBackup);
  return { backups, wal: decideWalRetention(contents, { kept, isAnyUsable }) };
}

const ALL = archive([1, 0, 30]);
const hourly = [backup('a', 1), backup('b', 4), backup('c', 7), backup('d', 10)];

describe('retention', () => {
  const rows: readonly (World & {
    readonly name: string;
    readonly keeps: readonly string[];
    /** The lowest retained segment, keyed by timeline. */
    readonly below: Readonly<Record<number, number>>;
    /** The expected reasons for selected backups. */
    readonly reasons?: Readonly<Record<string, string>>;
    readonly walReasons?: Readonly<Record<number, string>>;
  })[] = [
    {
      name: 'keeps everything without a policy',
      inventory: ALL,
      backups: hourly,
      rules: {},
      keeps: ['a', 'b', 'c', 'd'],
      below: { 1: 1 },
      reasons: { a: 'no retention policy is configured', d: 'newest usable backup' },
    },
    {
      name: 'retains backups by count',
      inventory: ALL,
      backups: hourly,
      rules: { keep: 2 },
      keeps: ['c', 'd'],
      below: { 1: 7 },
      reasons: {
        b: 'the backup exceeds the retention count of 2',
        c: 'one of the 2 newest usable backups',
      },
      walReasons: { 1: 'backup c requires WAL starting at 000000010000000000000007' },
    },
    {
      name: 'keeps the newest usable backup even with a count of 0',
      inventory: ALL,
      backups: hourly,
      rules: { keep: 0 },
      keeps: ['d'],
      below: { 1: 10 },
    },
    {
      name: 'keeps the backup that covers the start of the recovery window',
      inventory: ALL,
      backups: hourly,
      rules: { maxAgeMs: 4 * HOUR_MS },
      hour: 11,
      keeps: ['b', 'c', 'd'],
      below: { 1: 4 },
      reasons: {
        a: 'the backup is not required for the 4h recovery window',
        b: 'required to cover the start of the 4h recovery window',
        c: 'less than 4h old',
      },
    },
    {
      name: 'keeps the newest backup if all exceed the maximum age',
      inventory: ALL,
      backups: hourly,
      rules: { maxAgeMs: HOUR_MS },
      hour: 500,
      keeps: ['d'],
      below: { 1: 10 },
    },
    {
      name: 'keeps backups that either the count or the age requires',
      inventory: ALL,
      backups: hourly,
      rules: { keep: 3, maxAgeMs: HOUR_MS },
      hour: 500,
      keeps: ['b', 'c', 'd'],
      below: { 1: 4 },
      reasons: {
        a: 'the backup exceeds the retention count of 3 and is not required for the 1h recovery window',
      },
    },
    {
      name: 'keeps a backup that is being restored',
      inventory: ALL,
      backups: hourly,
      inUse: ['a'],
      rules: { keep: 1 },
      keeps: ['a', 'd'],
      below: { 1: 1 },
      reasons: { a: 'in use' },
    },
    {
      name: 'keeps the ancestors of a retained incremental backup',
      inventory: ALL,
      backups: [
        backup('full', 1),
        backup('one', 4, { parent: 'full' }),
        backup('side', 6, { parent: 'full' }),
        backup('two', 8, { parent: 'one' }),
      ],
      rules: { keep: 1 },
      keeps: ['full', 'one', 'two'],
      below: { 1: 1 },
      reasons: {
        full: 'required by incremental backup two',
        one: 'required by incremental backup two',
      },
    },
    {
      name: 'keeps an unusable backup, uncounted, while an older backup is retained',
      inventory: archive([1, 0, 7], [1, 9, 30]),
      backups: hourly,
      rules: { keep: 2 },
      keeps: ['b', 'c', 'd'],
      below: { 1: 4 },
      reasons: {
        c: 'currently unusable, but may become usable later: backup c requires WAL that is missing from the archive: segment 000000010000000000000008',
      },
    },
    {
      name: 'deletes an unusable backup that is older than all retained backups',
      inventory: archive([1, 0, 1], [1, 3, 30]),
      backups: hourly,
      rules: { keep: 2 },
      keeps: ['c', 'd'],
      below: { 1: 7 },
      reasons: {
        a: 'unusable and older than all retained usable backups: backup a requires WAL that is missing from the archive: segment 000000010000000000000002',
      },
    },
    {
      name: 'keeps everything if no backup is usable',
      inventory: archive([1, 20, 30]),
      backups: hourly,
      rules: { keep: 1 },
      keeps: ['a', 'b', 'c', 'd'],
      below: { 1: 0 },
      walReasons: { 1: 'all WAL is retained because no backup is usable' },
    },
    {
      name: 'keeps all WAL if there is no backup',
      inventory: ALL,
      backups: [],
      rules: { maxAgeMs: HOUR_MS },
      keeps: [],
      below: { 1: 0 },
    },
    {
      name: 'deletes an old timeline on which no retained backup starts',
      inventory: archive([1, 0, 12], [2, 10, 30]),
      backups: [backup('a', 2), backup('b', 15, { timeline: 2 })],
      histories: { 2: [timelineEnd(1, 10.5)] },
      rules: { keep: 1 },
      keeps: ['b'],
      below: { 1: 13, 2: 15 },
      walReasons: { 1: 'no retained backup can be recovered to timeline 1' },
    },
    {
      name: 'keeps WAL across two failovers for a backup on the first timeline',
      inventory: archive([1, 0, 10], [2, 10, 20], [3, 20, 30]),
      backups: [backup('a', 1), backup('b', 4)],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 10.5), timelineEnd(2, 20.5)] },
      rules: { keep: 1 },
      keeps: ['b'],
      below: { 1: 4, 2: 10, 3: 20 },
    },
    {
      name: 'keeps the newest backup before the fork of a restore',
      inventory: archive([1, 0, 9], [2, 10, 30], [3, 5, 8]),
      backups: [backup('a', 0), backup('b', 2), backup('c', 12, { timeline: 2 })],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] },
      rules: { keep: 1 },
      keeps: ['b', 'c'],
      below: { 1: 2, 2: 10, 3: 5 },
      reasons: {
        b: 'newest usable backup',
        c: 'currently unusable, but may become usable later: backup c was taken on timeline 2, which is not an ancestor of timeline 3',
      },
    },
    {
      name: 'deletes an abandoned timeline once all retained backups are newer',
      inventory: archive([1, 0, 9], [2, 10, 20], [3, 5, 60]),
      backups: [backup('a', 2), backup('c', 12, { timeline: 2 }), backup('d', 40, { timeline: 3 })],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] },
      rules: { keep: 1 },
      keeps: ['d'],
      below: { 1: 10, 2: 21, 3: 40 },
    },
    {
      name: 'keeps WAL of a timeline whose history is missing',
      inventory: archive([1, 0, 30], [4, 12, 20]),
      backups: hourly,
      rules: { keep: 1 },
      keeps: ['d'],
      below: { 1: 10, 4: 0 },
      walReasons: { 4: 'all WAL is retained because the history of timeline 4 is unknown' },
    },
    {
      name: 'keeps WAL of a timeline whose history is invalid',
      inventory: archive([2, 10, 30], [3, 12, 20]),
      backups: [backup('a', 15, { timeline: 2 })],
      histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 12.5), timelineEnd(2, 11.5)] },
      rules: { keep: 1 },
      keeps: ['a'],
      below: { 2: 15, 3: 0 },
    },
    {
      name: 'keeps any WAL that a backup with an unknown history might need',
      inventory: archive([1, 0, 30], [4, 3, 20]),
      backups: [backup('a', 1), backup('x', 5, { timeline: 4 }), backup('b', 4)],
      rules: { keep: 1 },
      keeps: ['b', 'x'],
      // Backup b may also lead to timeline 4.
      below: { 1: 4, 4: 4 },
    },
  ];

  for (const { name, keeps, below, reasons = {}, walReasons = {}, ...world } of rows) {
    it(name, () => {
      const { backups, wal } = decide(world);
      const kept = backups.filter(({ verdict }) => verdict === 'keep').map(({ id }) => id);
      expect(kept).to.deep.equal(keeps);
      expect(Object.fromEntries(wal.map((each) => [each.timeline, each.below]))).to.deep.equal(
        below,
      );
      const told = new Map(backups.map(({ id, because }) => [id, because]));
      for (const [id, because] of Object.entries(reasons)) {
        expect(told.get(id), id).to.equal(because);
      }
      for (const { timeline, because } of wal) {
        expect(because).to.equal(walReasons[timeline] ?? because);
      }
    });
  }

  it('never deletes a segment or parent that a retained backup needs on any timeline', () => {
    const histories: TimelineHistoryFiles = {
      2: [timelineEnd(1, 10.5)],
      3: [timelineEnd(1, 5.5)],
      4: [timelineEnd(1, 10.5), timelineEnd(2, 14.25)],
    };
    const worlds = fc.record({
      missing: fc.array(fc.record({ timeline: fc.integer({ min: 1, max: 4 }), at: fc.nat(25) }), {
        maxLength: 6,
      }),
      starts: fc.array(fc.tuple(fc.nat(20), fc.integer({ min: 1, max: 4 }), fc.option(fc.nat(5))), {
        maxLength: 6,
      }),
      keep: fc.option(fc.nat(3)),
      maxAge: fc.option(fc.nat(20)),
      hour: fc.nat(30),
      inUse: fc.option(fc.nat(5)),
    });
    fc.assert(
      fc.property(worlds, ({ missing, starts, keep, maxAge, hour, inUse }) => {
        const inventory = subtractSegmentInventory(
          archive([1, 0, 25], [2, 10, 25], [3, 5, 25], [4, 14, 25]),
          archive(...missing.map(({ timeline, at }) => [timeline, at, at] as const)),
        );
        const backups = starts.map(([at, timeline, parent], index) =>
          backup(`b${index}`, at, { timeline, parent: parent === null ? null : `b${parent}` }),
        );
        const world = { inventory, backups, histories, hour };
        const rules = { keep, maxAgeMs: maxAge === null ? null : maxAge * HOUR_MS };
        const used = inUse === null ? [] : [`b${inUse}`];
        const { backups: verdicts, wal } = decide({ ...world, inUse: used, rules });
        const staying = backups.filter(({ id }) =>
          verdicts.some((each) => each.id === id && each.verdict === 'keep'),
        );
        const rest = subtractSegmentInventory(
          inventory,
          archive(
            ...wal.flatMap(({ timeline: t, below: b }) => (b > 0 ? [[t, 0, b - 1] as const] : [])),
          ),
        );
        const reach = (
          timeline: number,
          i: SegmentInventory,
          b: readonly BaseBackup[],
        ): BackupReplayRange[] =>
          computeReplayRanges(
            { segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, inventory: i, backups: b },
            findTimelineHistory(timeline, histories)!,
          ).filter(({ backup: { id } }) => staying.some((each) => each.id === id));
        let isAnyUsable = false;
        for (const timeline of [1, 2, 3, 4]) {
          const before = reach(timeline, inventory, backups);
          expect(reach(timeline, rest, staying)).to.deep.equal(before);
          if (timeline === 4) isAnyUsable = before.some(({ kind }) => kind === 'usable');
        }
        const wasAnyUsable = computeReplayRanges(
          { segmentBytes: DEFAULT_WAL_SEGMENT_BYTES, inventory, backups },
          findTimelineHistory(4, histories)!,
        ).some(({ kind }) => kind === 'usable');
        expect(isAnyUsable).to.equal(wasAnyUsable);
        for (const id of used) {
          expect(verdicts.find((v) => v.id === id)?.verdict ?? 'keep').to.equal('keep');
        }
      }),
      { numRuns: 200 },
    );
  });
});
