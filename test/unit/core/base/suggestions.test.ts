import { expect } from 'chai';
import { findClosestMatch } from '../../../../src/core/base/suggestions';

describe('a suggested name', () => {
  for (const [typed, suggested] of [
    ['nmae', 'name'],
    ['prot', 'port'],
    ['Max_Lag', 'maxLag'],
    ['host', null],
  ] as const) {
    it(`is ${suggested ?? 'absent'} for ${typed}`, () => {
      expect(findClosestMatch(typed, ['name', 'port', 'maxLag'])).to.equal(suggested);
    });
  }
});
