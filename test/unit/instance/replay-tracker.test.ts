import { expect } from 'chai';
import { parseWalFileName } from '../../../src/core/backups/archive/wal-files';
import { ArchiveReplayTracker } from '../../../src/instance/archive/replay-tracker';

const BYTES = 16 * 1024 ** 2;

/** Returns the inferred replay position after PostgreSQL has requested these files. */
function lsnAfter(...names: readonly string[]): string | null {
  const shipped = new ArchiveReplayTracker();
  for (const name of names) shipped.recordRequest(parseWalFileName(name)!);
  return shipped.lsn(BYTES);
}

describe('the archive replay position', () => {
  const third = '000000010000000000000003';
  const fourth = '000000010000000000000004';

  it('is not inferred from a first request, because PostgreSQL reads ahead', () => {
    expect(lsnAfter()).to.equal(null);
    expect(lsnAfter(third, fourth)).to.equal(null);
  });

  it('is the start of a segment that is requested again', () => {
    expect(lsnAfter(third, fourth, fourth)).to.equal('0/4000000');
    expect(lsnAfter(third, third, fourth)).to.equal('0/3000000');
  });

  it('ignores history files and requests for the same segment on different timelines', () => {
    expect(lsnAfter('00000002.history', '00000002.history')).to.equal(null);
    const newer = '000000020000000000000004';
    expect(lsnAfter(third, newer, fourth)).to.equal(null);
    expect(lsnAfter(newer, fourth, '00000002.history', newer, fourth)).to.equal('0/4000000');
  });
});
