import { expect } from 'chai';
import {
  compactHistories,
  expandHistories,
} from '../../../../src/core/backups/archive/compact-histories';
import { timelineEnd } from './archive-world';
import fc from '../../../support/properties';

describe('compact timeline histories', () => {
  it('expand to the original, even if the histories are incomplete or contradict each other', () => {
    const entry = fc
      .tuple(fc.integer({ min: 1, max: 4 }), fc.integer({ min: 1, max: 2 }))
      .map(([timeline, segments]) => timelineEnd(timeline, segments));
    const histories = fc.dictionary(
      fc.constantFrom('2', '3', '4'),
      fc.array(entry, { maxLength: 3 }),
      {
        noNullPrototype: true,
      },
    );
    const property = fc.property(histories, (original) => {
      expect(expandHistories(compactHistories(original))).to.deep.equal(original);
      // Older servers send their histories without compacting them.
      expect(expandHistories(original)).to.deep.equal(original);
    });
    fc.assert(property, { numRuns: 2000 });
  });

  it('are rejected if a parent timeline is missing', () => {
    expect(() => expandHistories({ 3: timelineEnd(2, 5) })).to.throw('unknown timeline 2');
  });
});
