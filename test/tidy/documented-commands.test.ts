/** Checks that the Swarm tests run every documented command. */
import { expect } from 'chai';
import { DOCUMENTED_COMMANDS, listDocumentedCommandsExcept } from '../e2e/chapters';

describe('the documentation', () => {
  it('contains no untested command', () => {
    const tested = new Set(Object.values(DOCUMENTED_COMMANDS).flat());
    const documented = listDocumentedCommandsExcept('docs/manual/tutorial.md');
    expect(documented).to.have.length.above(0);
    expect(documented.filter((line) => !tested.has(line))).to.deep.equal([]);
  });
});
