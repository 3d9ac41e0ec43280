import { expect } from 'chai';
import { signatureMatches, signResponse } from '../../../src/adapters/control/signing';

describe('signature comparison', () => {
  const expected = signResponse(Buffer.alloc(32, 1), 'nonce', 200, '{}');

  it('accepts the expected signature', () => {
    expect(signatureMatches(expected, expected)).to.equal(true);
  });

  it('rejects a missing, truncated or different signature', () => {
    for (const received of [undefined, '', expected.slice(1), '0'.repeat(expected.length)]) {
      expect(signatureMatches(expected, received), received).to.equal(false);
    }
  });

  it('rejects non-ASCII input with the expected length in characters or in bytes', () => {
    for (const received of [`é${expected.slice(1)}`, `é${expected.slice(2)}`]) {
      expect(signatureMatches(expected, received), received).to.equal(false);
    }
  });
});
