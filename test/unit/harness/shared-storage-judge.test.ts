import { expect } from 'chai';
import { gapSince, lateWrites } from '../../matrix/shared/judge';
import { type Attempt } from '../../support/writes';

const write = (
  id: number,
  timeline: number,
  sentAtMs: number,
  endedAtMs = sentAtMs + 1,
): Attempt => ({
  ...{ id, timeline, sentAtMs, endedAtMs, server: `on ${timeline}`, problem: null },
  outcome: 'acknowledged',
});

describe('the shared storage fault checker', () => {
  it("detects a write accepted by the old primary after the new primary's first write", () => {
    const inOrder = [write(1, 1, 10), write(2, 2, 20), write(3, 2, 30)];
    expect(lateWrites(inOrder)).to.deep.equal([]);
    const late = write(4, 1, 25);
    expect(lateWrites([...inOrder, late])).to.deep.equal([late]);
  });

  it('ignores an acknowledgement that was already in flight', () => {
    expect(lateWrites([write(1, 2, 20), write(2, 1, 19, 26)])).to.deep.equal([]);
  });

  it('includes write downtime that has not ended yet', () => {
    const writes = [write(1, 1, 10), write(2, 1, 40), write(3, 1, 50)];
    expect(gapSince(writes, 15, 60)).to.equal(26);
    expect(gapSince(writes, 15, 100)).to.equal(49);
  });
});
