/** Checks that every documented command is tested, and runs those for routine operation. */
import { expect } from 'chai';
import { listDocumentedCommandsExcept, DOCUMENTED_COMMANDS, describeChapters } from './chapters';

describe('the documentation', () => {
  it('contains no untested command', () => {
    expect(Object.values(DOCUMENTED_COMMANDS).flat()).to.include.members(
      listDocumentedCommandsExcept('docs/manual/tutorial.md'),
    );
  });
});

describeChapters(4, 'cluster files');
describeChapters(2, 'inspection');
describeChapters(3, 'the operators', 'maintenance');
