import { expect } from 'chai';
import {
  findArchiveGap,
  isPersistentArchiveGap,
  trackArchiveGap,
  type ArchiveGapCheckInput,
  type TrackedArchiveGap,
} from '../../../../src/core/backups/archive/gap';
import { DEFAULT_WAL_SEGMENT_BYTES } from '../../../../src/core/backups/archive/wal-files';
import { archive, timelineEnd, position } from './archive-world';

const BACKUP = {
  id: 'a',
  parent: null,
  timeline: 1,
  startLsn: position(32),
  stopLsn: position(32.5),
  stoppedAtMs: 0,
  hasOwnWal: true,
};
type Course = (step: number) => Partial<ArchiveGapCheckInput>;

/** The file that is reported after 90 seconds. */
function reported(course: Course, isPaused = false): string | null {
  let tracked: TrackedArchiveGap | null = null;
  for (let step = 0; step <= 9; step += 1) {
    const gap = findArchiveGap({
      segmentBytes: DEFAULT_WAL_SEGMENT_BYTES,
      inventory: archive([1, 0, 64]),
      known: archive([1, 0, 64]),
      backups: [BACKUP],
      histories: {},
      hasHistory: () => false,
      ...course(step),
    });
    tracked = trackArchiveGap(tracked, gap, { nowMs: step * 10_000, isPaused });
  }
  return isPersistentArchiveGap(tracked) ? tracked.file : null;
}

describe('a persistent gap in one archive', () => {
  const rows: readonly (readonly [string, Course, string | null])[] = [
    [
      'a gap while archiving continues',
      (step) => ({ inventory: archive([1, step, 47], [1, 49, 50 + step]) }),
      '000000010000000000000030',
    ],
    [
      'a lost final segment',
      () => ({ inventory: archive([1, 0, 63]) }),
      '000000010000000000000040',
    ],
    [
      'a lost history file',
      () => ({ histories: { 2: [timelineEnd(1, 65.5)] } }),
      '00000002.history',
    ],
    ['a complete archive', () => ({}), null],
    ['WAL before the oldest backup', () => ({ inventory: archive([1, 32, 64]) }), null],
    ['a standby that fetches old WAL', (step) => ({ inventory: archive([1, 0, step]) }), null],
    ['a standby that closes the gap', (step) => ({ inventory: archive([1, 32, 32 + step]) }), null],
    ['a recent gap', (step) => (step === 0 ? {} : { inventory: [] }), null],
  ];
  for (const [name, course, file] of rows) {
    it(`is ${file === null ? 'not ' : ''}reported for ${name}`, () => {
      expect(reported(course)).to.equal(file);
    });
  }

  it('is not reported while archiving is paused', () => {
    expect(reported(() => ({ inventory: [] }), true)).to.equal(null);
  });
});
