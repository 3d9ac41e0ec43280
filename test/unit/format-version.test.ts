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

describe('the version of what is stored', () => {
  it('is written, and gone when it is read', () => {
    const written = withVersion({ term: 4 });
    expect(written).to.deep.equal({ formatVersion: FORMAT_VERSION, term: 4 });
    expect(withoutVersion(written, 'a record')).to.deep.equal({ term: 4 });
  });

  it('is 1 where the first release has written none', () => {
    expect(versionOf({ term: 4 })).to.equal(1);
    expect(withoutVersion({ term: 4 }, 'a record')).to.deep.equal({ term: 4 });
  });

  it('is refused when it is later than the program', () => {
    expect(() => withoutVersion(LATER, 'the record of orders cannot be read')).to.throw(
      /^the record of orders cannot be read: it has format version 2, this pgswarm knows 1: use the newer/,
    );
  });

  it('keeps a later backup from being taken for a broken one that says something else', () => {
    const because = whyTooNew(LATER);
    expect(parseBackup(JSON.stringify(LATER))).to.equal(because);
    expect(parseStoredList(LATER)).to.equal(because);
  });
});
