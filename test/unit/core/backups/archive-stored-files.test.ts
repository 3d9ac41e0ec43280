import { expect } from 'chai';
import {
  walSubdirectory,
  truncateFileHash,
  parseStoredWalFileName,
  formatStoredWalFileName,
  type Compression,
} from '../../../../src/core/backups/archive/stored-files';
import { parseWalFileName } from '../../../../src/core/backups/archive/wal-files';

const SEGMENT = '000000020000001A0000000B';
const HASH = '0123456789abcdef0123456789abcdef';

const rows: readonly {
  readonly name: string;
  readonly of: string;
  readonly compression: Compression;
  readonly folder: string;
}[] = [
  { name: `${SEGMENT}-${HASH}`, of: SEGMENT, compression: 'none', folder: '000000020000001A' },
  { name: `${SEGMENT}-${HASH}.zst`, of: SEGMENT, compression: 'zstd', folder: '000000020000001A' },
  {
    name: `${SEGMENT}.partial-${HASH}.lz4`,
    of: `${SEGMENT}.partial`,
    compression: 'lz4',
    folder: '000000020000001A',
  },
  {
    name: `${SEGMENT}.00000028.backup-${HASH}.gz`,
    of: `${SEGMENT}.00000028.backup`,
    compression: 'gzip',
    folder: '000000020000001A',
  },
  {
    name: `00000003.history-${HASH}`,
    of: '00000003.history',
    compression: 'none',
    folder: 'histories',
  },
];

describe('archive file names', () => {
  for (const { name, of, compression, folder } of rows) {
    it(`reads and writes ${name}`, () => {
      const stored = { file: parseWalFileName(of)!, hash: HASH, compression };
      expect(parseStoredWalFileName(name)).to.deep.equal(stored);
      expect(formatStoredWalFileName(stored)).to.equal(name);
      expect(walSubdirectory(stored.file)).to.equal(folder);
    });
  }

  for (const [why, name] of [
    ['a name without a hash', SEGMENT],
    ['a short hash', `${SEGMENT}-${HASH.slice(1)}`],
    ['a hash in upper case', `${SEGMENT}-${HASH.toUpperCase()}`],
    ['an unknown compression suffix', `${SEGMENT}-${HASH}.xz`],
    ['a suffix that is a JavaScript property name', `${SEGMENT}-${HASH}.toString`],
    ['a temporary file', `${SEGMENT}-${HASH}.zst.tmp`],
    ['a file of another kind', `backup-${HASH}`],
    ['another directory', `../${SEGMENT}-${HASH}`],
    ['a second line', `${SEGMENT}-${HASH}\n`],
  ] as const) {
    it(`rejects ${why}`, () => expect(parseStoredWalFileName(name)).to.equal(null));
  }

  it('contain a prefix of the SHA-256', () => {
    expect(truncateFileHash('0123456789ABCDEF'.repeat(4))).to.equal(HASH);
  });
});
