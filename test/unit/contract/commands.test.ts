import { expect } from 'chai';
import { commandsOffered, commandsRefused, exitsOffered } from '../../contract/commands';
import { recorded } from '../../contract/recorded';
import { sentences, takenAway } from '../../contract/taken-away';
import { PREVIOUS_RELEASE } from '../../support/releases';

const { version } = PREVIOUS_RELEASE;

describe(`the command line of ${version}`, () => {
  it('is still accepted', () => {
    const refused = commandsRefused(recorded('commands'), commandsOffered());
    expect(refused).to.deep.equal([]);
  });

  it('returns the same exit codes', async () => {
    const other = takenAway(recorded('exits'), await exitsOffered(), ['exit codes']);
    expect(
      sentences(other, 'scripts depend on this exit code, so it must not change'),
    ).to.deep.equal([]);
  });
});
