import { expect } from 'chai';
import {
  chooseBackup,
  type RestorableArchive,
} from '../../../../src/core/backups/archive/choose-backup';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../../../src/core/backups/restore/target';
import { archive, backup, HOUR_MS, timelineEnd, MORNING_MS, position } from './archive-world';

const hour = (hours: number): string => new Date(MORNING_MS + hours * HOUR_MS).toISOString();

/** An archive with backups at hours 1, 4 and 10. Each takes half an hour. */
const WORLD: RestorableArchive = {
  segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
  inventory: archive([1, 0, 20]),
  backups: [backup('a', 1), backup('b', 4), backup('c', 10)],
  histories: {},
};

const HOLE = { ...WORLD, inventory: archive([1, 0, 6], [1, 9, 20]) };
const HOLE_AT_END = { ...WORLD, inventory: archive([1, 0, 14], [1, 16, 20]) };
const FAILOVER = {
  ...WORLD,
  inventory: archive([1, 0, 12], [2, 10, 20]),
  backups: [backup('a', 1), backup('b', 4), backup('old', 9.5)],
  histories: { 2: [timelineEnd(1, 10.5)] },
};
const BRANCHED = {
  ...WORLD,
  inventory: archive([1, 0, 9], [2, 10, 20], [3, 5, 8]),
  backups: [backup('a', 1), backup('b', 6), backup('c', 12, { timeline: 2 })],
  histories: { 2: [timelineEnd(1, 10.5)], 3: [timelineEnd(1, 5.5)] },
};

const RANGE =
  'The recovery window on timeline 1 starts at 0/2800000 (2026-11-21T08:30:00.000Z) and ends at 0/15000000';

describe('choosing a backup for a restore', () => {
  const rows: readonly {
    readonly name: string;
    readonly draft: RecoveryTargetDocument & { readonly backup?: string };
    readonly world?: RestorableArchive;
    readonly timeline?: number;
    /** The chosen backup, followed by the older fallback backups. */
    readonly chosen?: readonly string[];
    readonly refused?: string;
  }[] = [
    { name: 'uses the newest backup for latest', draft: { latest: true }, chosen: ['c'] },
    { name: 'uses the newest backup for immediate', draft: { immediate: true }, chosen: ['c'] },
    {
      name: 'uses a named backup for immediate',
      draft: { immediate: true, backup: 'a' },
      chosen: ['a'],
    },
    {
      name: 'offers every backup for a time, whatever times they recorded',
      draft: { time: hour(1.25) },
      chosen: ['c', 'b', 'a'],
    },
    {
      name: 'uses the older backup for an LSN between two backups',
      draft: { lsn: position(9) },
      chosen: ['b'],
    },
    {
      name: 'uses a backup that ends exactly at the target LSN',
      draft: { lsn: position(5.5) },
      chosen: ['b'],
    },
    {
      name: 'skips a backup that ends just after the target LSN',
      draft: { lsn: position(5.4) },
      chosen: ['a'],
    },
    { name: 'accepts an LSN in the last segment', draft: { lsn: position(20.99) }, chosen: ['c'] },
    {
      name: 'accepts the LSN at the end of the WAL',
      draft: { lsn: position(21) },
      chosen: ['c'],
    },
    {
      name: 'rejects an LSN after the end of the WAL',
      draft: { lsn: position(21.5) },
      refused: `the recovery target (LSN 0/15800000) is unreachable: the archived WAL ends at 0/15000000. ${RANGE}`,
    },
    {
      name: 'rejects an LSN in a gap',
      draft: { lsn: position(8) },
      world: HOLE,
      refused:
        'the recovery target (LSN 0/8000000) is unreachable: replay ends at 0/7000000 because the archive is missing ' +
        `2 segments from 000000010000000000000007 to 000000010000000000000008. ${RANGE}; there is a gap between ` +
        '0/7000000 and 0/B800000 (2026-11-21T17:30:00.000Z) because the archive is missing ' +
        '2 segments from 000000010000000000000007 to 000000010000000000000008',
    },
    {
      name: 'accepts an LSN before a gap',
      draft: { lsn: position(6.5) },
      world: HOLE,
      chosen: ['b'],
    },
    {
      name: 'accepts an LSN after a gap',
      draft: { lsn: position(12) },
      world: HOLE,
      chosen: ['c'],
    },
    {
      name: 'chooses a backup for latest despite a later gap, which the plan then reports',
      draft: { latest: true },
      world: HOLE_AT_END,
      chosen: ['c'],
    },
    {
      name: 'tries backups newest first for a transaction ID',
      draft: { xid: 745 },
      chosen: ['c', 'b', 'a'],
    },
    {
      name: 'uses a named backup for a restore point',
      draft: { name: 'before-migration', backup: 'b' },
      chosen: ['b'],
    },
    {
      name: 'rejects an unknown backup',
      draft: { latest: true, backup: 'z' },
      refused: `backup z does not exist in the archive. ${RANGE}`,
    },
    {
      name: 'rejects a backup that ends after the target',
      draft: { lsn: position(6), backup: 'c' },
      refused: `backup c ends after the recovery target (LSN 0/6000000). ${RANGE}`,
    },
    {
      name: 'fails without a backup',
      draft: { latest: true },
      world: { ...WORLD, backups: [] },
      refused:
        'the archive contains no backups. Point-in-time recovery is not possible on timeline 1',
    },
    {
      name: 'fails without a usable backup',
      draft: { latest: true },
      world: { ...WORLD, inventory: archive([1, 12, 20]) },
      refused:
        'no backup can be used to recover to timeline 1. The newest backup is unusable because backup c requires WAL that is missing from the archive: 2 segments from 00000001000000000000000A to 00000001000000000000000B. Point-in-time recovery is not possible on timeline 1',
    },
    {
      name: 'rejects a named backup that is unusable',
      draft: { latest: true, backup: 'c' },
      world: { ...WORLD, inventory: archive([1, 0, 10], [1, 12, 20]) },
      refused:
        'could not use backup c: backup c requires WAL that is missing from the archive: segment 00000001000000000000000B. The recovery window on timeline 1 starts at 0/2800000 (2026-11-21T08:30:00.000Z) and ends at 0/B000000',
    },
    {
      name: 'skips a diverged backup after a failover',
      draft: { lsn: position(15) },
      world: FAILOVER,
      timeline: 2,
      chosen: ['b'],
    },
    {
      name: 'reaches diverged WAL through an explicit timeline',
      draft: { lsn: position(12.5), timeline: 1 },
      world: FAILOVER,
      chosen: ['old'],
    },
    {
      name: 'skips backups on a timeline that a restore abandoned',
      draft: { latest: true },
      world: BRANCHED,
      timeline: 3,
      chosen: ['a'],
    },
    {
      name: 'reaches an abandoned timeline by its number',
      draft: { lsn: position(15), timeline: 2 },
      world: BRANCHED,
      timeline: 2,
      chosen: ['c'],
    },
    {
      name: 'rejects an LSN on an abandoned timeline unless the timeline is given',
      draft: { lsn: position(15) },
      world: BRANCHED,
      refused:
        'the recovery target (LSN 0/F000000) is unreachable: the archived WAL ends at 0/9000000. The recovery window on timeline 3 starts at 0/2800000 (2026-11-21T08:30:00.000Z) and ends at 0/9000000',
    },
    {
      name: 'rejects an unknown timeline',
      draft: { latest: true, timeline: 7 },
      refused:
        'no backup can be used to recover to timeline 7. The newest backup is unusable because the history of timeline 7 is unknown: 00000007.history is missing from the archive. Point-in-time recovery is not possible on timeline 7',
    },
  ];

  for (const { name, draft, world = WORLD, timeline = 1, ...expected } of rows) {
    it(name, () => {
      const { backup: id = null, ...document } = draft;
      const parsed = parseRecoveryTarget(document);
      if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
      const choice = chooseBackup({ target: parsed.target, backup: id }, world);
      if (choice.kind === 'refused') {
        expect(choice.because).to.equal(expected.refused);
        return;
      }
      const ids = [choice.backup, ...choice.fallbacks].map(({ id }) => id);
      expect({ ids, timeline: choice.timeline }).to.deep.equal({
        ids: expected.chosen,
        timeline,
      });
    });
  }
});
