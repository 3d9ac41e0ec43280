import { expect } from 'chai';
import { commandsOffered, commandsRefused, exitsOffered } from '../contract/commands';
import { recorded } from '../contract/recorded';
import { sentences, takenAway } from '../contract/taken-away';
import { RELEASES } from '../support/releases';

for (const { version } of RELEASES) {
  describe(`the command line of ${version}`, () => {
    it('is still accepted', () => {
      const refused = commandsRefused(recorded(version, 'commands'), commandsOffered());
      expect(refused).to.deep.equal([]);
    });

    it('returns the same exit codes', async () => {
      const other = takenAway(recorded(version, 'exits'), await exitsOffered(), ['exit codes']);
      expect(
        sentences(other, 'scripts depend on this exit code, so it must not change'),
      ).to.deep.equal([]);
    });
  });
}
