import { expect } from 'chai';
import { isSignature, signAnswer } from '../../src/adapters/control/signing';

describe('signature comparison', () => {
  const expected = signAnswer(Buffer.alloc(32, 1), 'nonce', 200, '{}');

  it('accepts the expected signature', () => {
    expect(isSignature(expected, expected)).to.equal(true);
  });

  it('rejects a missing, truncated or different signature', () => {
    for (const received of [undefined, '', expected.slice(1), '0'.repeat(expected.length)]) {
      expect(isSignature(expected, received), received).to.equal(false);
    }
  });

  it('rejects non-ASCII input with the expected length in characters or in bytes', () => {
    for (const received of [`é${expected.slice(1)}`, `é${expected.slice(2)}`]) {
      expect(isSignature(expected, received), received).to.equal(false);
    }
  });
});
