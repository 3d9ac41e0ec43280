/** Checks that every documented command is tested, and runs those for routine operation. */
import { expect } from 'chai';
import { linesToldBut, STORY, tell } from './chapters';

describe('the documentation', () => {
  it('contains no untested command', () => {
    expect(Object.values(STORY).flat()).to.include.members(linesToldBut('docs/manual/tutorial.md'));
  });
});

tell(4, 'cluster files');
tell(2, 'inspection');
tell(3, 'the operators', 'maintenance');
