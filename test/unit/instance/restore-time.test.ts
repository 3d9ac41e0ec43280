/** A target time is resolved by the timestamps in the WAL, whatever times the backups recorded. */
import { expect } from 'chai';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentNumberAtLsn,
} from '../../../src/core/backups/archive/wal-files';
import { DRILL_RECOVERY_TARGET } from '../../../src/core/backups/restore/scratch-restore';
import { type TargetTimeline } from '../../../src/core/model/types/restore';
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type AvailableWal } from '../../../src/instance/archive/archive';
import { planRestore } from '../../../src/instance/restore/plan';
import { type WalReader } from '../../../src/instance/restore/wal-records';
import { failureOf } from '../../support/failure';
import fc from '../../support/properties';
import { archive, HOUR_MS, MORNING_MS, position, timelineEnd } from '../core/backups/archive-world';

const segmentBytes = DEFAULT_WAL_SEGMENT_BYTES;
const hour = (hours: number): string => new Date(MORNING_MS + hours * HOUR_MS).toISOString();

interface World extends Partial<AvailableWal> {
  /** Positions in segments. The primary's clock shows one hour per segment, unless an hour is given. */
  readonly commits: readonly (number | readonly [at: number, hours: number])[];
  /** Each backup spans the first half of a segment. `skew` is the error of its server's clock. */
  readonly backups: readonly {
    readonly at: number;
    readonly skew?: number;
    readonly on?: number;
  }[];
}

async function restore(
  hours: number,
  { commits, backups, ...wal }: World,
  {
    backup = null,
    timeline = 'latest',
  }: { backup?: string | null; timeline?: TargetTimeline } = {},
): Promise<{ readonly backup: string; readonly rows: number; readonly read: readonly number[] }> {
  const ends = commits.map((each) => {
    const [at, time] = typeof each === 'number' ? [each, each] : each;
    return { kind: 'end', lsn: position(at), xid: '9', at: hour(time), isCommit: true } as const;
  });
  const read = new Set<number>();
  const records: WalReader = {
    readEvents: ({ segments, endLsn }, { from, to }, managers) => {
      if (managers.length > 1) return Promise.resolve([]);
      for (let number = from; number <= to; number += 1) read.add(number);
      const isRead = (number: number): boolean =>
        [{ from, to }, segments.find((each) => each.to >= number)].every(
          (range) => range !== undefined && range.from <= number && number <= range.to,
        );
      return Promise.resolve(
        ends.filter(
          ({ lsn }) => isRead(segmentNumberAtLsn(lsn, segmentBytes)) && compareLsn(lsn, endLsn) < 0,
        ),
      );
    },
    readCheckpointTime: (_, lsn) =>
      Promise.resolve(Date.parse(hour(segmentNumberAtLsn(lsn, segmentBytes)))),
    firstFrom: (_, lsn) => Promise.resolve(lsn),
    findEnd: ({ endLsn }) => Promise.resolve({ lsn: endLsn, damage: null }),
  };
  const listed = backups.map(({ at, skew = 0, on = 1 }) => ({
    ...{ id: `b${at}`, method: 'base', parent: null, verification: null },
    wal: { timeline: on, startLsn: position(at), stopLsn: position(at + 0.5) },
    ...{ startedAt: hour(at + skew), stoppedAt: hour(at + 0.5 + skew) },
  })) as never;
  const contents = { segmentBytes, inventory: archive([1, 0, 19]), histories: {}, ...wal };
  const point = { kind: 'time', time: hour(hours) } as const;
  const plan = await planRestore(
    { target: { ...DRILL_RECOVERY_TARGET, point, timeline }, backup },
    {
      archive: { contents: () => Promise.resolve(contents) },
      catalogue: { list: () => Promise.resolve({ backups: listed, broken: [] }) },
      records,
      completeUntilMs: Infinity,
    },
  );
  const rows = ends.filter(({ lsn }) => compareLsn(lsn, plan.expected.lsn) < 0).length;
  return { backup: plan.backup, rows, read: [...read] };
}

const refusal = async (...input: Parameters<typeof restore>): Promise<string> => {
  const { code, message } = await failureOf(restore(...input));
  return `${code}: ${message}`;
};

describe('a restore to a time', () => {
  it('uses the newest backup without later commits, however wrong the clocks of backups are', async () => {
    const quarters = fc.uniqueArray(fc.integer({ min: 0, max: 79 }), { maxLength: 12 });
    const taken = fc.uniqueArray(
      fc.record({ at: fc.integer({ min: 0, max: 18 }), skew: fc.integer({ min: -30, max: 30 }) }),
      { minLength: 1, maxLength: 5, selector: ({ at }) => at },
    );
    const property = fc.asyncProperty(quarters, taken, fc.nat(79), async (places, backups, n) => {
      const commits = places.map((each) => each / 4 + 0.125).toSorted((a, b) => a - b);
      const target = n / 4 + 0.0625;
      const starts = backups.map(({ at }) => at);
      const stop = commits.find((at) => at > target) ?? Infinity;
      const usable = starts.filter((at) => at + 0.5 < stop);
      const outcome = await restore(target, { commits, backups }).catch(() => null);
      // A time before the end of the oldest backup may be refused, but never gives other rows.
      if (outcome === null && target < Math.min(...starts) + 0.5) return;
      expect(outcome).to.include({
        backup: `b${Math.max(...usable)}`,
        rows: commits.filter((at) => at <= target).length,
      });
    });
    await fc.assert(property, { numRuns: 500 });
  });

  it('reads nothing before the backup that precedes it', async () => {
    const commits = Array.from({ length: 1000 }, (_, index) => index + 0.25);
    const backups = [100, 500, 900].map((at) => ({ at }));
    const { read } = await restore(990, { commits, backups, inventory: archive([1, 0, 999]) });
    expect([Math.min(...read), read.length < 20]).to.deep.equal([900, true]);
  });

  it('refuses a named backup that ends after it, although its clock says otherwise', async () => {
    const world = { commits: [3, 6, 8.25], backups: [{ at: 1 }, { at: 8, skew: -5 }] };
    expect(await refusal(5, world, { backup: 'b8' })).to.match(
      /^TargetUnreachable: .* backup b8 ends after the recovery target/,
    );
  });

  it('is refused if commits before it may be in a gap', async () => {
    const inventory = archive([1, 0, 4], [1, 7, 19]);
    const world = { commits: [3, 5.5, 12], backups: [{ at: 1 }, { at: 10, skew: -9 }], inventory };
    expect(await refusal(6, world)).to.match(/^TargetUnreachable: .* replay ends at 0\/5000000/);
    expect(await restore(11, world)).to.include({ backup: 'b10', rows: 2 });
  });

  it('names the closest backup if its WAL has expired', async () => {
    const backups = [1, 4, 10].map((at) => ({ at }));
    expect(
      await refusal(6, { commits: [12], backups, inventory: archive([1, 10, 19]) }),
    ).to.include('The closest earlier state is the end of backup b4');
  });

  describe('after a failover to a server whose clock is slow', () => {
    const world: World = {
      commits: [2, 7, 8.1, [8.5, 5.5], [9, 6], [10.25, 7.25], [12, 9], [14, 11]],
      backups: [{ at: 1 }, { at: 10, on: 2 }],
      inventory: archive([1, 0, 7], [2, 8, 19]),
      histories: { 2: [timelineEnd(1, 8.25)] },
    };

    it('is refused if it occurs twice, until a timeline or a backup selects one', async () => {
      expect(await refusal(7.5, world)).to.match(/that time is ambiguous.*--timeline 1/);
      expect(await restore(7.5, world, { timeline: 1 })).to.include({ backup: 'b1', rows: 2 });
      expect(await restore(7.5, world, { backup: 'b10' })).to.include({ rows: 6 });
    });

    it('is accepted if it occurs once', async () => {
      expect(await restore(4, world)).to.include({ backup: 'b1', rows: 1 });
      expect(await restore(10, world)).to.include({ backup: 'b10', rows: 7 });
    });

    it("includes the old timeline's last commits, and none of the new one", async () => {
      expect(await restore(12, world, { timeline: 1 })).to.include({ rows: 3 });
    });
  });
});
