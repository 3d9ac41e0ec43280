import { expect } from 'chai';
import { ReceivedPositionTracker } from '../../../src/instance/postgres/received-position';

type Sample = readonly [timeline: number, received: string | null, replayed: string, 'streaming'?];

function track(...samples: readonly Sample[]): readonly (string | null)[] {
  const tracker = new ReceivedPositionTracker();
  return samples.map(([timeline, receivedLsn, replayedLsn, status]) => {
    const receiver = status === undefined ? null : { status, host: 'pg1' };
    return tracker.track({ receivedLsn, replayedLsn, receiver }, timeline);
  });
}

describe("a standby's received position", () => {
  it('is unknown until the local WAL has been read, and is then remembered', () => {
    expect(track([1, null, '0/10'], [1, '0/30', '0/20'], [1, null, '0/20'])).to.deep.equal([
      null,
      '0/30',
      '0/30',
    ]);
  });

  it("omits the old timeline's incomplete record after a switch through the archive", () => {
    expect(
      track(
        [1, '0/900', '0/100'],
        [2, '0/900', '0/200'],
        [2, '0/900', '0/300'],
        [2, '0/400', '0/300'],
      ),
    ).to.deep.equal(['0/900', '0/200', '0/300', '0/400']);
  });

  it('counts WAL of the new timeline from a receiver that was never seen', () => {
    expect(track([1, '0/900', '0/100'], [2, '0/500', '0/200'])).to.deep.equal(['0/900', '0/500']);
  });

  it('follows a running receiver', () => {
    expect(
      track(
        [1, '0/900', '0/100'],
        [2, '0/200', '0/100', 'streaming'],
        [2, '0/900', '0/200', 'streaming'],
      ),
    ).to.deep.equal(['0/900', '0/200', '0/900']);
  });
});
