import { type WalReader } from '../../../src/instance/restore/wal-records';
import { expect } from 'chai';
import { summarizeBackup } from '../../../src/core/backups/backup';
import { type CataloguedBackup } from '../../../src/core/model/types/backup';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../../src/core/backups/restore/target';
import {
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentNumberAtLsn,
} from '../../../src/core/backups/archive/wal-files';
import { type AvailableWal } from '../../../src/instance/archive/archive';
import { planRestore } from '../../../src/instance/restore/plan';
import { failureOf } from '../../support/failure';
import { archive, HOUR_MS, timelineEnd, MORNING_MS, position } from '../core/backups/archive-world';
import { selectBaseBackups } from '../../../src/core/backups/archive/backups';
import { chooseBackup } from '../../../src/core/backups/archive/choose-backup';
import { findUnreachableWalPosition } from '../../../src/core/backups/restore/later-wal';

const hour = (hours: number): string => new Date(MORNING_MS + hours * HOUR_MS).toISOString();

/**
 * Builds a backup that starts at segment and hour `at`, and spans half a segment and half an hour.
 */
const stored = (
  id: string,
  at: number,
  change: Partial<CataloguedBackup> & { readonly timeline?: number } = {},
): CataloguedBackup => ({
  id,
  method: 'base',
  parent: null,
  format: 'tar',
  compression: 'none',
  cluster: 'orders',
  server: 'pg2',
  systemIdentifier: '1',
  postgresVersion: '17.6',
  wal: { timeline: change.timeline ?? 1, startLsn: position(at), stopLsn: position(at + 0.5) },
  startedAt: hour(at),
  stoppedAt: hour(at + 0.5),
  bytes: 1,
  because: '',
  spec: null,
  verification: null,
  ...change,
});

const WORLD: AvailableWal = {
  segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
  inventory: archive([1, 0, 20]),
  histories: {},
};
const BACKUPS = [stored('a', 1), stored('b', 4), stored('c', 10)];
const BRANCHED = {
  ...WORLD,
  inventory: archive([1, 0, 9], [2, 10, 20], [3, 5, 8]),
  histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] },
};

/** The WAL has only a restore point and a commit, both in segment 5. */
const records: WalReader = {
  readEvents: (_, { from, to }) =>
    Promise.resolve(
      from <= 5 && to >= 5
        ? [
            { kind: 'name', name: 'before-migration', lsn: position(5.1) },
            { kind: 'end', lsn: position(5.2), xid: '9', at: hour(9.5), isCommit: true },
          ]
        : [],
    ),
  readCheckpointTime: (_, lsn) =>
    Promise.resolve(MORNING_MS + segmentNumberAtLsn(lsn, DEFAULT_WAL_SEGMENT_BYTES) * HOUR_MS),
  firstFrom: (_, lsn) => Promise.resolve(lsn),
  findEnd: ({ endLsn }) => Promise.resolve({ lsn: endLsn, damage: null }),
};

describe('restore planning', () => {
  it('names damaged segments in a refusal, unless they precede all backups', async () => {
    const parsed = parseRecoveryTarget({ latest: true });
    if (parsed.kind === 'findings') throw new Error('invalid target');
    const sources = {
      archive: {
        contents: () => Promise.resolve({ ...WORLD, inventory: archive([1, 1, 15], [1, 17, 20]) }),
        damaged: () => archive([1, 0, 0], [1, 16, 16]),
      },
      records,
      catalogue: { list: () => Promise.resolve({ backups: BACKUPS, broken: [] }) },
    };
    const { message } = await failureOf(
      planRestore({ target: parsed.target, backup: null }, sources),
    );
    expect(message).to.include('damaged WAL files (segment 000000010000000000000010)');
  });

  it('stops at the last restore point with a name, wherever the backups are', async () => {
    const parsed = parseRecoveryTarget({ name: 'deploy' });
    if (parsed.kind === 'findings') throw new Error('invalid target');
    // Two of these are within a backup.
    const places = [2.25, 3.25, 4.25, 4.75, 9.25, 10.25, 11.25, 19.25];
    for (let subset = 1; subset < 2 ** places.length; subset += 1) {
      const used = places.filter((_, bit) => Math.floor(subset / 2 ** bit) % 2 === 1);
      const readEvents: WalReader['readEvents'] = (_, { from, to }) =>
        Promise.resolve(
          used
            .filter((at) => from <= at && at < to + 1)
            .map((at) => ({ kind: 'name', name: 'deploy', lsn: position(at) })),
        );
      const { backup, target } = await planRestore(
        { target: parsed.target, backup: null },
        {
          archive: { contents: () => Promise.resolve(WORLD) },
          records: { ...records, readEvents },
          catalogue: { list: () => Promise.resolve({ backups: BACKUPS, broken: [] }) },
        },
      );
      const start = { a: 1, b: 4, c: 10 }[backup]!;
      const stop =
        target.point.kind === 'lsn' ? target.point.lsn : position(used.find((at) => at >= start)!);
      expect(stop, used.join()).to.equal(position(used.at(-1)!));
      expect(used.at(-1)).to.be.above(start + 0.5);
    }
  });

  it('does not treat the last archived WAL as the end of a timeline that continued', () => {
    const parsed = parseRecoveryTarget({ time: hour(9), timeline: 1 });
    if (parsed.kind === 'findings') throw new Error('invalid target');
    const request = { target: parsed.target, backup: null };
    const [truncated, complete] = [7, 10].map((last) => {
      const contents = {
        ...BRANCHED,
        inventory: archive([1, 0, last]),
        backups: selectBaseBackups([summarizeBackup(stored('a', 1), null)]),
      };
      const choice = chooseBackup(request, contents);
      if (choice.kind === 'refused') throw new Error(choice.because);
      return findUnreachableWalPosition(request, choice, contents);
    });
    expect([truncated, complete]).to.deep.equal([
      `timeline 1 continued to ${position(10.5)}`,
      null,
    ]);
  });

  const rows: readonly {
    readonly name: string;
    readonly target: RecoveryTargetDocument;
    readonly backup?: string;
    readonly contents?: AvailableWal;
    readonly backups?: readonly CataloguedBackup[];
    /** The expected backup, timeline and end of WAL in segments, or part of the expected error. */
    readonly plan: readonly [string, number, number] | string;
  }[] = [
    {
      name: 'uses the newest backup for the latest target',
      target: { latest: true },
      plan: ['c', 1, 21],
    },
    {
      name: 'prefers a verified backup to a newer one that is unverified',
      target: { latest: true },
      backups: [stored('a', 1), stored('b', 4, { isUnverified: true })],
      plan: ['a', 1, 21],
    },
    {
      name: 'tries an unverified backup if there is no other',
      target: { latest: true },
      backups: [stored('b', 4, { isUnverified: true })],
      plan: ['b', 1, 21],
    },
    {
      name: 'rejects a target before the first backup',
      target: { time: hour(0.75) },
      plan: 'is before the end of the oldest usable backup. The recovery window on timeline 1 starts at 0/1800000',
    },
    {
      name: 'rejects a target after the end of WAL',
      target: { lsn: position(21.5) },
      plan: '(LSN 0/15800000) is unreachable: the archived WAL ends at 0/15000000',
    },
    {
      name: 'rejects an LSN in a WAL gap',
      target: { lsn: position(8) },
      contents: { ...WORLD, inventory: archive([1, 0, 6], [1, 9, 20]) },
      plan: 'replay ends at 0/7000000 because the archive is missing 2 segments',
    },
    {
      name: 'accepts a time that may be after a WAL gap',
      target: { time: hour(9) },
      contents: { ...WORLD, inventory: archive([1, 0, 6], [1, 9, 20]) },
      plan: ['b', 1, 21],
    },
    {
      name: 'uses an older backup for a restore point before the newest one',
      target: { name: 'before-migration' },
      plan: ['b', 1, 21],
    },
    {
      name: 'uses the specified backup for a restore point',
      target: { name: 'before-migration' },
      backup: 'a',
      plan: ['a', 1, 21],
    },
    {
      name: 'resolves the latest timeline to its number',
      target: { latest: true },
      contents: BRANCHED,
      plan: ['b', 3, 9],
    },
    {
      name: 'restores to an abandoned timeline',
      target: { lsn: position(15), timeline: 2 },
      contents: BRANCHED,
      backups: [...BACKUPS, stored('d', 12, { timeline: 2 })],
      plan: ['d', 2, 21],
    },
    {
      name: "restores along the backup's own timeline",
      target: { latest: true, timeline: 'current' },
      backup: 'a',
      contents: BRANCHED,
      backups: BACKUPS.slice(0, 2),
      plan: ['a', 1, 10.5],
    },
    {
      name: 'replays a timeline that ended in a failover to its fork',
      target: { latest: true, timeline: 1 },
      contents: BRANCHED,
      plan: ['c', 1, 10.5],
    },
    {
      name: 'finds the end of a timeline after two promotions within one segment',
      target: { latest: true, timeline: 1 },
      contents: {
        ...WORLD,
        inventory: archive([1, 0, 11], [3, 12, 20]),
        histories: { 2: [timelineEnd(1, 12.25)], 3: [timelineEnd(1, 12.25), timelineEnd(2, 12.5)] },
      },
      plan: ['c', 1, 12.25],
    },
    {
      name: 'follows the WAL that a former primary archived after the fork',
      target: { latest: true, timeline: 1 },
      contents: { ...BRANCHED, inventory: archive([1, 0, 12], [2, 10, 20]) },
      plan: ['c', 1, 13],
    },
    {
      name: "never takes WAL after a fork from the successor's segment",
      target: { latest: true, timeline: 1 },
      contents: BRANCHED,
      backups: [stored('a', 1), stored('late', 10.25)],
      plan: ['late', 1, 10.75],
    },
    {
      name: "takes the newest backup's timeline as current, although an abandoned one has a higher LSN",
      target: { latest: true, timeline: 'current' },
      contents: BRANCHED,
      backups: [
        ...BACKUPS,
        stored('d', 7, { timeline: 3, startedAt: hour(12), stoppedAt: hour(13) }),
      ],
      plan: ['d', 3, 9],
    },
    {
      name: 'restores a backup without archived WAL to the immediate target',
      target: { immediate: true },
      contents: { ...WORLD, inventory: archive([1, 0, 9]) },
      plan: ['c', 1, 10.5],
    },
    {
      name: 'skips dumps and damaged backups',
      target: { latest: true },
      backups: [
        stored('a', 1),
        stored('b', 4, { verification: { at: hour(5), problem: 'a file is missing' } }),
        stored('c', 10, { method: 'dump', wal: null }),
      ],
      plan: ['a', 1, 21],
    },
    {
      name: 'fails if there is no backup',
      target: { latest: true },
      backups: [],
      plan: 'the archive contains no backups',
    },
  ];
  for (const { name, target: document, backup = null, plan: expected, ...world } of rows) {
    it(name, async () => {
      const parsed = parseRecoveryTarget(document);
      if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
      const { target } = parsed;
      const { contents = WORLD, backups = BACKUPS } = world;
      const planning = planRestore(
        { target, backup },
        {
          archive: { contents: async () => await Promise.resolve(contents) },
          records,
          catalogue: { list: async () => await Promise.resolve({ backups, broken: [] }) },
        },
      );
      if (typeof expected === 'string') {
        const { code, message } = await failureOf(planning);
        expect(code).to.equal('TargetUnreachable');
        expect(message).to.include(expected);
        return;
      }
      const plan = await planning;
      const [id, timeline, segments] = expected;
      expect(plan).to.deep.include({
        backup: id,
        target: { ...target, timeline },
      });
      expect(plan.wal.endLsn).to.equal(position(segments));
    });
  }
});
