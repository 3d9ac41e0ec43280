/** Checks that every documented command is tested, and runs those for routine operation. */
import { expect } from 'chai';
import { linesToldBut, STORY, tell } from './chapters';

describe('the pages', () => {
  it('tell no command that is in no chapter', () => {
    expect(Object.values(STORY).flat()).to.include.members(linesToldBut('docs/manual/tutorial.md'));
  });
});

tell(4, 'a file');
tell(2, 'a look');
tell(3, 'the operators', 'maintenance');
