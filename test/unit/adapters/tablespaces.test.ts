/** Tablespaces that move with their data directory must survive a crash between any two steps. */
import { promises as files } from 'node:fs';
import {
  lstat,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  readlink,
  rm,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import {
  moveTablespacesIntoDataDirectory,
  listLinkedTablespaces,
  moveTablespacesToLocations,
  createTablespaceDirectories,
} from '../../../src/adapters/postgres/tablespaces';
import { TABLESPACE_LOCATIONS } from '../../../src/adapters/stored/tablespace-locations';

const STEPS = ['mkdir', 'rename', 'rm', 'rmdir', 'symlink'] as const;
const VERSION = 'PG_17_202406281';

describe('moving tablespaces', () => {
  const sandbox = createSandbox();
  let volume = '';
  let data = '';

  beforeEach(async () => {
    volume = await mkdtemp(join(tmpdir(), 'pgswarm-tablespaces-'));
    data = join(volume, 'pgdata');
    await mkdir(join(data, 'pg_tblspc'), { recursive: true });
    for (const oid of ['16400', '16401']) {
      await mkdir(join(at(oid), VERSION, '5'), { recursive: true });
      await writeFile(join(at(oid), VERSION, '5', '1'), oid);
      await files.symlink(at(oid), join(data, 'pg_tblspc', oid));
    }
  });

  afterEach(async () => {
    sandbox.restore();
    await rm(volume, { recursive: true });
  });

  const at = (oid: string): string => join(volume, 'tablespaces', `t${oid}`);

  /** Simulates a crash after `steps` file operations. Returns false if the work finishes first. */
  async function isCutShortAfter(steps: number, work: () => Promise<void>): Promise<boolean> {
    let left = steps;
    for (const step of STEPS) {
      const original = files[step] as (...values: unknown[]) => Promise<void>;
      sandbox.replace(files, step, (async (...values: unknown[]) => {
        left -= 1;
        if (left < 0) throw new Error('crash');
        await original(...values);
      }) as never);
    }
    try {
      await work();
      return false;
    } catch (error) {
      expect((error as Error).message).to.include('crash');
      return true;
    } finally {
      sandbox.restore();
    }
  }

  async function expectWithin(): Promise<void> {
    for (const oid of ['16400', '16401']) {
      const own = join(data, 'pg_tblspc', oid);
      expect((await lstat(own)).isDirectory(), oid).to.equal(true);
      expect(await readFile(join(own, VERSION, '5', '1'), 'utf8')).to.equal(oid);
      expect(await readdir(at(oid))).to.deep.equal([]);
    }
    expect((await readdir(join(data, 'pg_tblspc'))).toSorted()).to.deep.equal(['16400', '16401']);
  }

  async function expectInPlace(): Promise<void> {
    for (const oid of ['16400', '16401']) {
      expect(await readlink(join(data, 'pg_tblspc', oid))).to.equal(at(oid));
      expect(await readFile(join(at(oid), VERSION, '5', '1'), 'utf8')).to.equal(oid);
      expect(await readdir(at(oid))).to.deep.equal([VERSION]);
    }
    expect(await readdir(data)).not.to.include(TABLESPACE_LOCATIONS.name);
    expect((await readdir(join(data, 'pg_tblspc'))).toSorted()).to.deep.equal(['16400', '16401']);
  }

  const gather = async (): Promise<void> => await moveTablespacesIntoDataDirectory(data);
  const place = async (): Promise<void> => await moveTablespacesToLocations(data);

  for (const { name, from, work, next, expectIt } of [
    { name: 'moved in', from: null, work: gather, next: gather, expectIt: expectWithin },
    {
      name: 'moved in, then rolls back',
      from: null,
      work: gather,
      next: place,
      expectIt: expectInPlace,
    },
    { name: 'moved out', from: gather, work: place, next: place, expectIt: expectInPlace },
    {
      name: 'moved out, then rolls back',
      from: gather,
      work: place,
      next: gather,
      expectIt: expectWithin,
    },
  ]) {
    it(`survives a crash while they are being ${name}`, async () => {
      for (let steps = 0; ; steps += 1) {
        await (from ?? place)();
        if (!(await isCutShortAfter(steps, work))) {
          expect(steps).to.be.greaterThan(6);
          return;
        }
        await next();
        await expectIt();
        // Restore the initial state.
        await place();
        await expectInPlace();
      }
    });
  }

  it('renames orphaned files at the target location', async () => {
    await gather();
    await mkdir(join(at('16400'), VERSION, '7'), { recursive: true });
    await place();
    expect(await readdir(join(at('16400'), VERSION))).to.deep.equal(['5']);
    expect(await readdir(join(at('16400'), `${VERSION}.left-over`))).to.deep.equal(['7']);
  });

  it('skips a tablespace that was dropped while inside the data directory', async () => {
    await gather();
    await rm(join(data, 'pg_tblspc', '16400'), { recursive: true });
    await place();
    expect(await listLinkedTablespaces(data)).to.deep.equal([
      { oid: '16401', location: at('16401') },
    ]);
  });

  it('creates missing directories only inside the data volume', async () => {
    const wanted = [join(volume, 'new', 'one'), '/nowhere/else', tmpdir()];
    expect(await createTablespaceDirectories(data, wanted)).to.deep.equal(['/nowhere/else']);
    expect(await readdir(join(volume, 'new'))).to.deep.equal(['one']);
  });
});
