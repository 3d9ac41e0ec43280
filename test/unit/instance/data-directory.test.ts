/**
 * An invalid pg_hba.conf is harmless to a running server but prevents the next start. The last
 * valid version must therefore survive any crash until the new file has been validated.
 */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { writeFileDurably } from '../../../src/adapters/postgres/durable-files';
import { type InstanceSettings } from '../../../src/core/model/protocol';
import { renderHba } from '../../../src/core/databases/access/hba-file';
import {
  restorePreviousHbaFile,
  writeHbaFile,
  writePostgresSettings,
} from '../../../src/instance/postgres/data-directory';

const settings = (line: string): InstanceSettings => ({
  parameters: {},
  hba: [line],
  subnet: '10.0.200.0/24',
  database: 'app',
  owner: 'app',
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
});
const works = async (): Promise<void> => await Promise.resolve();
const breaks = async (): Promise<void> => await Promise.reject(new Error('the connection broke'));

describe('configuration files in the data directory', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'pgswarm-directory-'));
  });
  afterEach(async () => {
    await rm(directory, { recursive: true });
  });

  const hba = async (): Promise<string> => {
    const text = await readFile(join(directory, 'pg_hba.conf'), 'utf8');
    return text.trimEnd().split('\n').at(-1) ?? '';
  };
  const write = async (line: string, use: () => Promise<void>): Promise<void> =>
    await writeHbaFile(directory, renderHba(settings(line)), use).catch(() => undefined);

  it('include no fallback copy once pg_hba.conf is validated', async () => {
    await write('first', works);
    await write('second', works);
    expect(await readdir(directory)).to.deep.equal(['pg_hba.conf']);
    expect(await restorePreviousHbaFile(directory)).to.equal(false);
    expect(await hba()).to.equal('second');
  });

  it('retain the last valid pg_hba.conf across repeated invalid updates', async () => {
    await write('right', works);
    await write('wrong', breaks);
    await write('wrong', breaks);
    await write('wrong too', breaks);
    expect(await hba()).to.equal('wrong too');
    expect(await restorePreviousHbaFile(directory)).to.equal(true);
    expect(await hba()).to.equal('right');
    expect(await restorePreviousHbaFile(directory)).to.equal(false);
  });

  it('drop the fallback copy after a valid update', async () => {
    await write('right', works);
    await write('wrong', breaks);
    await write('right again', works);
    expect(await restorePreviousHbaFile(directory)).to.equal(false);
    expect(await hba()).to.equal('right again');
  });

  it('have the last text after overlapping writes', async () => {
    const path = join(directory, 'file');
    await writeFileDurably(path, 'short');
    const texts = ['a much longer text', 'another text', 'short'];
    await Promise.all(texts.map(async (text) => await writeFileDurably(path, text)));
    expect(await readFile(path, 'utf8')).to.equal('short');
    expect(await readdir(directory)).to.deep.equal(['file']);
  });

  it('never contain rejected settings', async () => {
    const refuse = async (): Promise<void> => await Promise.reject(new Error('refused'));
    await writePostgresSettings(directory, "work_mem = '4MB'\n", works);
    await writePostgresSettings(directory, "work_mam = '4MB'\n", refuse).catch(() => undefined);
    expect(await readFile(join(directory, 'pgswarm.conf'), 'utf8')).to.equal("work_mem = '4MB'\n");
    // Unchanged settings are not validated again.
    await writePostgresSettings(directory, "work_mem = '4MB'\n", refuse);
  });
});
