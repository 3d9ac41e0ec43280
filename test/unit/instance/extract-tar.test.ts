import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { restore, stub } from 'sinon';
import { createTarExtractor } from '../../../src/instance/backup/extract-tar';

const MEGABYTE = 1024 ** 2;

describe('extracting a tar backup', () => {
  let directory: string, archive: string, into: string;
  let progress: string[];
  const extractor = (totalBytes: number): ReturnType<typeof createTarExtractor> =>
    createTarExtractor({
      signal: new AbortController().signal,
      isLowPriority: false,
      totalBytes,
      onProgress: (text) => progress.push(text),
    });

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'pgswarm-tar-'));
    [archive, into, progress] = [join(directory, 'base.tar'), join(directory, 'into'), []];
    mkdirSync(into);
    writeFileSync(join(directory, 'table'), Buffer.alloc(33 * MEGABYTE));
    execFileSync('tar', ['-cf', archive, '-C', directory, 'table']);
  });

  afterEach(() => {
    restore();
    rmSync(directory, { recursive: true });
  });

  it('reports the progress over all archives, with an estimate', async () => {
    // Each checkpoint takes 20 seconds.
    stub(performance, 'now').callsFake(() => progress.length * 20_000);
    const extract = extractor(128 * MEGABYTE);
    await extract(archive, into);
    await extract(archive, into);
    expect(progress).to.deep.equal([
      '12% of 128 MB',
      '25% of 128 MB, about 2 min left',
      '37% of 128 MB, about 2 min left',
      '50% of 128 MB, about 1 min left',
    ]);
    expect(statSync(join(into, 'table')).size).to.equal(33 * MEGABYTE);
  });

  it('omits progress lines from the error for a truncated archive', async () => {
    truncateSync(archive, 20 * MEGABYTE);
    const error = await extractor(MEGABYTE)(archive, into).catch((thrown: unknown) => thrown);
    expect(String(error)).to.include('Unexpected EOF').and.not.include('checkpoint');
    expect(progress).to.deep.equal(['99% of 1 MB']);
  });
});
