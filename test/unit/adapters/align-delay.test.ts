import { expect } from 'chai';
import { alignDelay } from '../../../src/adapters/align-delay';

describe('aligning periodic tasks', () => {
  it('brings tasks with any start together, and never lengthens a pause', () => {
    for (const intervalMs of [500, 1000, 3000]) {
      for (let startMs = 0; startMs < 500; startMs += 7) {
        let atMs = startMs;
        for (let run = 0; run < 8; run += 1) {
          atMs += 5;
          const delayMs = alignDelay(intervalMs, atMs);
          expect(delayMs).to.be.within(0.8 * intervalMs, intervalMs);
          atMs += delayMs;
        }
        expect(atMs % 500).to.equal(0);
      }
    }
  });

  it('leaves other pauses unchanged', () => {
    expect([0, 200, 750].map((ms) => alignDelay(ms, 123))).to.deep.equal([0, 200, 750]);
  });
});
