import { expect } from 'chai';
import { omitUndefined } from '../../../../src/core/base/objects';

describe('omitUndefined', () => {
  it('keeps null and falsy values, in their order', () => {
    const kept = omitUndefined({ z: null, y: undefined, x: 0, w: false, v: '' });
    expect(Object.keys(kept)).to.deep.equal(['z', 'x', 'w', 'v']);
  });
});
