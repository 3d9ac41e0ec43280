import fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import { FileSystemStore } from '../../../src/adapters/stores/file-system-store';
import { failureOf } from '../../support/failure';
import { listObjectNames } from '../../../src/adapters/stores/object-store';

const DATA = Buffer.from('data');
const errno = (code: string): Error => Object.assign(new Error(code), { code });

describe('FolderStore', () => {
  let root: string;
  let store: FileSystemStore;
  beforeEach(async () => {
    root = await fs.mkdtemp(join(tmpdir(), 'pgswarm-folder-'));
    store = new FileSystemStore(root);
    await store.put('c/1/a', DATA);
    await store.put('c/2/a', DATA);
  });
  afterEach(async () => {
    sinon.restore();
    await fs.rm(root, { recursive: true, force: true });
  });

  it('fails every operation if the volume is missing', async () => {
    await fs.rm(root, { recursive: true });
    const calls = [
      listObjectNames(store, 'c/', new AbortController().signal),
      store.get('a'),
      store.put('a', DATA),
      store.remove('a'),
    ];
    for (const { code } of await Promise.all(calls.map(failureOf))) {
      expect(code).to.equal('RemoteFailed');
    }
  });

  it('skips a directory that was deleted during a listing, but not an unreadable one', async () => {
    const read = sinon.stub(fs, 'readdir').callThrough().withArgs(join(root, 'c/1'));
    read.rejects(errno('ENOENT'));
    expect(await listObjectNames(store, 'c/', new AbortController().signal)).to.deep.equal([
      'c/2/a',
    ]);
    read.rejects(errno('EIO'));
    expect(
      (await failureOf(listObjectNames(store, 'c/', new AbortController().signal))).code,
    ).to.equal('RemoteFailed');
  });

  it('syncs every directory up to the root, and syncs deletions', async () => {
    const synced: string[] = [];
    const { open } = fs;
    sinon.stub(fs, 'open').callsFake(async (path, ...rest) => {
      const file = await open(path, ...rest);
      file.sync = () =>
        Promise.resolve(void synced.push(relative(root, String(path)).replace(/-.*/, '')));
      return file;
    });
    await store.put('d/1/a', DATA);
    await store.remove('c/1/a');
    expect(synced).to.deep.equal(['d/1/a.new', 'd/1', 'd', '', 'c/1']);
  });

  it('prunes empty directories and old temporary files', async () => {
    await fs.writeFile(join(root, 'c/1/b.new-01'), '');
    await fs.utimes(join(root, 'c/1/b.new-01'), 0, 0);
    await fs.writeFile(join(root, 'c/2/b.new-02'), '');
    for (const name of await listObjectNames(store, '', new AbortController().signal)) {
      await store.remove(name);
    }
    expect(await fs.readdir(root, { recursive: true })).to.have.members([
      'c',
      'c/2',
      'c/2/b.new-02',
    ]);
  });

  it('retries a write whose directory was pruned', async () => {
    sinon.stub(fs, 'mkdir').callThrough().onFirstCall().resolves(undefined);
    await store.put('d/a', DATA);
    expect(await store.get('d/a')).to.deep.equal(DATA);
  });

  it('accepts writes if deletion is forbidden', async () => {
    sinon.stub(fs, 'unlink').rejects(errno('EPERM'));
    await store.put('d/a', DATA);
    expect((await failureOf(store.remove('d/a'))).code).to.equal('RemoteDenied');
    expect(await listObjectNames(store, 'd/', new AbortController().signal)).to.deep.equal(['d/a']);
  });

  it('does not overwrite an unreadable file on a file system without links', async () => {
    sinon.stub(fs, 'link').rejects(errno('ENOTSUP'));
    sinon.stub(fs, 'stat').callThrough().withArgs(join(root, 'c/1/a')).rejects(errno('EIO'));
    await failureOf(store.put('c/1/a', Buffer.from('other')));
    expect(await store.get('c/1/a')).to.deep.equal(DATA);
  });
});
