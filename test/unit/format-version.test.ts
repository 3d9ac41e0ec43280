/** Tests that stored data carries a format version, and that unsupported versions are rejected. */
import { expect } from 'chai';
import {
  FORMAT_VERSION,
  versionOf,
  whyTooNew,
  withoutVersion,
  withVersion,
} from '../../src/core/format-version';
import { parseBackup } from '../../src/core/backup/backup-json';
import { parseStoredList } from '../../src/core/backup/stored-list';

const LATER = { formatVersion: FORMAT_VERSION + 1 };

describe('the stored format version', () => {
  it('is added on write and removed on read', () => {
    const written = withVersion({ term: 4 });
    expect(written).to.deep.equal({ formatVersion: FORMAT_VERSION, term: 4 });
    expect(withoutVersion(written, 'a record')).to.deep.equal({ term: 4 });
  });

  it('defaults to 1 for data from the first release', () => {
    expect(versionOf({ term: 4 })).to.equal(1);
    expect(withoutVersion({ term: 4 }, 'a record')).to.deep.equal({ term: 4 });
  });

  it('is rejected if it is newer than the program supports', () => {
    expect(() => withoutVersion(LATER, 'the record of orders cannot be read')).to.throw(
      /^the record of orders cannot be read: format version 2 is not supported \(this release supports up to 1\); use the newer/,
    );
  });

  it('distinguishes a newer backup format from corruption', () => {
    const because = whyTooNew(LATER);
    expect(parseBackup(JSON.stringify(LATER))).to.equal(because);
    expect(parseStoredList(LATER)).to.equal(because);
  });
});
