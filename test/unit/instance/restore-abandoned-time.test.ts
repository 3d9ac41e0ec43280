/** After any sequence of commits and restores, a target time gives the commits that clients saw then. */
import { iterateSegments } from '../../../src/core/backups/archive/inventory';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentNumberAtLsn,
} from '../../../src/core/backups/archive/wal-files';
import {
  describeOtherSystemAt,
  parseSystemChanges,
} from '../../../src/core/backups/earlier-systems/history';
import { noteAbandonedTimeline } from '../../../src/core/postgres/abandoned-timeline';
import { parseTimelineHistory } from '../../../src/core/postgres/timelines';
import { DRILL_RECOVERY_TARGET } from '../../../src/core/backups/restore/scratch-restore';
import { removeUnreachedTimelines } from '../../../src/core/backups/restore/timeline-history';
import { type AvailableWal } from '../../../src/instance/archive/archive';
import { type RestorePlan, planRestore } from '../../../src/instance/restore/plan';
import { findAbandonedTimeline } from '../../../src/instance/restore/timeline-history';
import { type WalReader } from '../../../src/instance/restore/wal-records';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { lsnToBytes } from '../../../src/core/postgres/lsn';
import { failureOf } from '../../support/failure';
import fc from '../../support/properties';
import { archive, HOUR_MS, MORNING_MS, position } from '../core/backups/archive-world';

const segmentBytes = DEFAULT_WAL_SEGMENT_BYTES;
const time = (hours: number): string => new Date(MORNING_MS + hours * HOUR_MS).toISOString();
const BACKUP = {
  ...{
    id: 'a',
    method: 'base',
    parent: null,
    verification: null,
    startedAt: time(0),
    stoppedAt: time(0),
  },
  wal: { timeline: 1, startLsn: position(0.1), stopLsn: position(0.2) },
} as never;

/** Each segment has one commit, which is identified by its hour. */
class World {
  /** The commits in the history of each timeline, starting with timeline 1. */
  readonly commits: number[][] = [[]];
  readonly #files: string[] = [''];

  readonly records: WalReader = {
    readEvents: ({ segments }, { from, to }) =>
      Promise.resolve(
        [...iterateSegments(segments)].flatMap(({ timeline, number }) => {
          const hour = this.commits[timeline - 1]![number];
          if (hour === undefined || number < from || number > to) return [];
          return {
            kind: 'end',
            lsn: position(number + 0.6),
            xid: '9',
            at: time(hour),
            isCommit: true,
          } as const;
        }),
      ),
    readCheckpointTime: () => Promise.resolve(MORNING_MS),
    firstFrom: () => Promise.resolve(null),
    findEnd: ({ endLsn }) =>
      Promise.resolve({
        lsn: position(Number(lsnToBytes(endLsn)) / segmentBytes - 0.5),
        damage: null,
      }),
  };

  readonly archive = {
    contents: (): Promise<AvailableWal> =>
      Promise.resolve({
        segmentBytes,
        inventory: archive(
          ...this.commits.map((each, index) => [index + 1, 0, each.length] as const),
        ),
        histories: Object.fromEntries(
          this.#files.slice(1).map((text, index) => [index + 2, parseTimelineHistory(text)]),
        ),
      }),
  };

  async plan(hours: number): Promise<RestorePlan & { readonly commits: number[] }> {
    const target = {
      point: { kind: 'time', time: time(hours) },
      timeline: 'latest',
      isExclusive: false,
      action: 'promote',
    } as const;
    const catalogue = { list: () => Promise.resolve({ backups: [BACKUP], broken: [] }) };
    const plan = await planRestore(
      { target, backup: null },
      { archive: this.archive, records: this.records, catalogue, completeUntilMs: Infinity },
    );
    const count = segmentNumberAtLsn(plan.expected.lsn, segmentBytes);
    return { ...plan, commits: this.commits[plan.target.timeline - 1]!.slice(0, count) };
  }

  async restore(hours: number, isNoted = true): Promise<void> {
    const {
      target: { timeline },
      commits,
    } = await this.plan(hours);
    const text = removeUnreachedTimelines(
      `${this.#files[timeline - 1]!}${timeline}\t${position(commits.length + 0.5)}\treason\n`,
    );
    const abandoned = await findAbandonedTimeline(
      { timeline: this.commits.length + 1, history: parseTimelineHistory(text) },
      {
        archive: this.archive,
        records: this.records,
        hasEnded: true,
        log: createLogger({ silent: true }),
      },
    );
    this.#files.push(
      abandoned === null || !isNoted ? text : noteAbandonedTimeline(text, abandoned),
    );
    this.commits.push(commits);
  }
}

describe('a target time', () => {
  afterEach(() => sinon.restore());

  it('gives the commits that clients saw, even on an abandoned timeline', async () => {
    const clock = sinon.useFakeTimers({ toFake: ['Date'] });
    const steps = fc.array(fc.option(fc.nat(), { freq: 2 }), { minLength: 3, maxLength: 10 });
    const property = fc.asyncProperty(steps, async (targets) => {
      const world = new World();
      const seen: number[][] = [[]];
      for (const target of targets) {
        clock.setSystemTime(new Date(time(seen.length)));
        if (target === null) world.commits.at(-1)!.push(seen.length);
        else await world.restore((target % seen.length) + 0.5);
        seen.push([...world.commits.at(-1)!]);
      }
      for (const [hour, commits] of seen.entries()) {
        expect((await world.plan(hour + 0.5)).commits, `hour ${hour}`).to.deep.equal(commits);
      }
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it('stays on the restored timeline after a restore during which the clock was fast', async () => {
    const world = new World();
    world.commits[0]!.push(1, 2);
    sinon.useFakeTimers({ toFake: ['Date'], now: new Date(time(100)) });
    await world.restore(1.5);
    world.commits[1]!.push(4, 5);
    const plans = await Promise.all([2.5, 4.5].map((hours) => world.plan(hours)));
    expect(plans.map(({ commits }) => commits)).to.deep.equal([
      [1, 2],
      [1, 4],
    ]);
    // Only the first segments of the restored timeline are searched.
    world.commits[1]!.push(...Array.from({ length: 20 }, (_, index) => 6 + index));
    expect((await failureOf(world.plan(2.5))).message).to.include('the clock was set back');
  });

  it('names the omitted timeline if an earlier version made the restore', async () => {
    const world = new World();
    world.commits[0]!.push(1, 2);
    await world.restore(1.5, false);
    world.commits[1]!.push(4, 5);
    const plans = await Promise.all([1.5, 2.5, 4.5].map((hours) => world.plan(hours)));
    expect(plans.map(({ caveat }) => caveat?.includes('--timeline 1') ?? false)).to.deep.equal([
      false,
      true,
      false,
    ]);
  });

  it('is refused between a major upgrade and its undo', () => {
    const changes = parseSystemChanges([
      `${Date.parse(time(1))}-17-1-18`,
      `${Date.parse(time(2))}-18-1-17`,
    ]);
    const refusals = [0.5, 1.5, 2.5].map((hours) => {
      const target = {
        ...DRILL_RECOVERY_TARGET,
        point: { kind: 'time', time: time(hours) },
      } as const;
      return describeOtherSystemAt({ target, backup: null }, { systemIdentifier: '17', changes });
    });
    expect(refusals.map((each) => each?.includes('used database 18') ?? false)).to.deep.equal([
      false,
      true,
      false,
    ]);
  });
});
