import { expect } from 'chai';
import { variablesIgnored } from '../../contract/environment';
import { namesOffered } from '../../contract/names';
import { recorded } from '../../contract/recorded';
import { withoutRetired } from '../../contract/retired';
import { fieldsOffered, fieldsRefused, storedSpecsRead } from '../../contract/spec';
import { sentences, takenAway } from '../../contract/taken-away';
import { PREVIOUS_RELEASE } from '../../support/releases';

const { version } = PREVIOUS_RELEASE;

describe(`the configuration of ${version}`, () => {
  it('is still valid in a cluster file', () => {
    expect(withoutRetired(fieldsRefused(recorded('spec'), fieldsOffered()))).to.deep.equal([]);
  });

  it('keeps the meaning of each field', () => {
    const lost = takenAway(recorded('spec-read'), storedSpecsRead(version), ['spec']);
    expect(sentences(lost, 'existing files must keep their meaning')).to.deep.equal([]);
  });

  it('keeps the meaning of each environment variable', () => {
    expect(variablesIgnored(recorded('environment'))).to.deep.equal([]);
  });

  it('keeps all names', () => {
    const lost = takenAway(recorded('names'), namesOffered(version));
    const advice = 'users depend on this name, so it must not change';
    expect(withoutRetired(sentences(lost, advice))).to.deep.equal([]);
  });
});
