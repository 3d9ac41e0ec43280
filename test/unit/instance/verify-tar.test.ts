/** The kinds of damage that the verification of a tar backup finds without extracting it. */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { expect } from 'chai';
import { pack } from 'tar-stream';
import { runProgram } from '../../../src/adapters/postgres/programs';
import { renderManifestChecksum, renderManifestFile } from '../../../src/core/backups/manifest';
import { inspectTarBackup } from '../../../src/instance/backup/verify-contents';
import type { TarInspection } from '../../../src/instance/backup/verify-tar-program';
import { crc32c } from '../../integration/support/forged-record';

type Files = Readonly<Record<string, Buffer>>;

const FILES: Files = { 'base/1': randomBytes(300_000), 'a "b"\n': Buffer.alloc(0) };
const sha256 = (bytes: Buffer | string): string => createHash('sha256').update(bytes).digest('hex');
const CHECKSUMS = {
  SHA256: sha256,
  CRC32C: (bytes: Buffer) => Buffer.from(Uint32Array.of(crc32c(bytes)).buffer).toString('hex'),
};

function manifestOf(algorithm: keyof typeof CHECKSUMS): string {
  const listed = Object.entries({ ...FILES, 'pg_tblspc/9/a': Buffer.from('a') })
    .map(([path, bytes]) => ({ path, bytes: bytes.length, sha256: CHECKSUMS[algorithm](bytes) }))
    .map((file) => `${renderManifestFile(file, new Date(0)).replace('SHA256', algorithm)},\n`)
    .join('');
  return listed + renderManifestChecksum(sha256(listed));
}

async function archiveOf(files: Files): Promise<Buffer> {
  const tar = pack();
  for (const [name, bytes] of Object.entries(files)) tar.entry({ name }, bytes);
  tar.finalize();
  return await buffer(tar);
}

for (const algorithm of ['CRC32C', 'SHA256'] as const) {
  describe(`verifying a tar backup with ${algorithm} checksums`, function () {
    this.timeout(60_000);
    let root: string;
    beforeEach(() => (root = mkdtempSync(join(tmpdir(), 'pgswarm-verify-'))));
    afterEach(() => rmSync(root, { recursive: true }));

    async function inspect(base: Buffer, manifest = manifestOf(algorithm)): Promise<TarInspection> {
      const data = join(root, 'data');
      const program = [
        require.resolve('../../../src/instance/backup/verify-tar-program'),
        data,
        root,
      ];
      const output = runProgram(
        process.execPath,
        ['-r', require.resolve('../../support/typescript.cjs'), ...program],
        { binDirectory: '' },
      );
      mkdirSync(data);
      writeFileSync(join(data, '9.tar'), await archiveOf({ a: Buffer.from('a') }));
      appendFileSync(join(data, 'base.tar.gz'), base);
      writeFileSync(join(root, 'manifest'), manifest);
      renameSync(join(root, 'manifest'), join(data, 'backup_manifest'));
      return JSON.parse(await output) as TarInspection;
    }

    it('returns the checksums of intact archives', async () => {
      const base = gzipSync(await archiveOf(FILES));
      const { problem, archives } = await inspect(base);
      expect(problem).to.equal(null);
      expect(archives).to.deep.include({
        path: 'base.tar.gz',
        bytes: base.length,
        sha256: sha256(base),
      });
    });

    const flip = (bytes: Buffer, at: number): Buffer => Buffer.from(bytes.with(at, bytes[at]! ^ 1));
    for (const [problem, damage] of Object.entries<(tar: Buffer) => Buffer | Promise<Buffer>>({
      'checksum mismatch for file "base/1"': (tar) => gzipSync(flip(tar, 9000)),
      'Invalid tar header': (tar) => gzipSync(flip(tar, 1)),
      'Unexpected end of data': (tar) => gzipSync(tar.subarray(0, 9000)),
      'unexpected end of file': (tar) => gzipSync(tar).subarray(0, -4),
      'is missing from the backup': async () =>
        gzipSync(await archiveOf({ 'base/1': FILES['base/1']! })),
      '"more" is missing from the manifest': async () =>
        gzipSync(await archiveOf({ ...FILES, more: Buffer.from('a') })),
    })) {
      it(`reports: ${problem}`, async () => {
        expect((await inspect(await damage(await archiveOf(FILES)))).problem).to.include(problem);
      });
    }

    it('reports a truncated WAL archive', async () => {
      await inspect(gzipSync(await archiveOf(FILES)));
      const wal = await archiveOf({ '000000010000000000000001': randomBytes(200_000) });
      writeFileSync(join(root, 'data/pg_wal.tar'), wal.subarray(0, 100_000));
      mkdirSync(join(root, 'work'));
      const options = { binDirectory: '', signal: new AbortController().signal };
      const { problem } = await inspectTarBackup(join(root, 'data'), join(root, 'work'), options);
      expect(problem).to.equal('could not extract pg_wal.tar: Unexpected EOF in archive');
    });

    it('reports a changed manifest', async () => {
      const { problem } = await inspect(
        gzipSync(await archiveOf(FILES)),
        manifestOf(algorithm).replace('1970', '1971'),
      );
      expect(problem).to.equal('backup_manifest does not match its checksum');
    });
  });
}
