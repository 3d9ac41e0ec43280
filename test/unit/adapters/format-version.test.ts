/** Tests that stored data carries a format version, and that unsupported versions are rejected. */
import { expect } from 'chai';
import {
  FORMAT_VERSION,
  readFormatVersion,
  unsupportedFormatReason,
  stripFormatVersion,
  withFormatVersion,
} from '../../../src/adapters/stored/format-version';
import { parseBackupMetadata } from '../../../src/adapters/stored/backup-metadata';
import { validateBackupFileList } from '../../../src/adapters/stored/backup-file-list';

const LATER = { formatVersion: FORMAT_VERSION + 1 };

describe('the stored format version', () => {
  it('is added on write and removed on read', () => {
    const written = withFormatVersion({ term: 4 });
    expect(written).to.deep.equal({ formatVersion: FORMAT_VERSION, term: 4 });
    expect(stripFormatVersion(written, 'a record')).to.deep.equal({ term: 4 });
  });

  it('defaults to 1 for data from the first release', () => {
    expect(readFormatVersion({ term: 4 })).to.equal(1);
    expect(stripFormatVersion({ term: 4 }, 'a record')).to.deep.equal({ term: 4 });
  });

  it('is rejected if it is newer than the program supports', () => {
    expect(() => stripFormatVersion(LATER, 'the record of orders cannot be read')).to.throw(
      /^the record of orders cannot be read: format version 2 is not supported \(this release supports up to 1\); use the newer/,
    );
  });

  it('distinguishes a newer backup format from corruption', () => {
    const because = unsupportedFormatReason(LATER);
    expect(parseBackupMetadata(JSON.stringify(LATER))).to.equal(because);
    expect(validateBackupFileList(LATER)).to.equal(because);
  });
});
