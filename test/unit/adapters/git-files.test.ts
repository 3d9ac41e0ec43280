import { expect } from 'chai';
import { GitFileCache } from '../../../src/adapters/git/files';
import { type GitRepository, type GitTreeEntry } from '../../../src/adapters/git/repository';

const MARK = '# pgswarm.dev/\n';
const entryOf = (path: string): GitTreeEntry => ({ path, blob: path, mode: '100644' });

/** Creates a fake repository with these files, using each path as the blob ID. */
const repositoryOf = (contents: ReadonlyMap<string, string>): GitRepository =>
  ({
    files: () => Promise.resolve([...contents.keys()].map(entryOf)),
    read: (blobs: readonly string[], visit: (blob: string, content: Buffer) => void) => {
      for (const blob of blobs) visit(blob, Buffer.from(contents.get(blob) ?? ''));
      return Promise.resolve();
    },
  }) as unknown as GitRepository;

const { signal } = new AbortController();

describe('reading cluster files from a repository', () => {
  for (const blob of ['distinct blobs', 'one shared blob']) {
    it(`enforces the total size limit with ${blob}`, async () => {
      const large = `${MARK}# ${'x'.repeat(1024 * 1024 - 100)}`;
      const contents = new Map(Array.from({ length: 17 }, (_, index) => [`${index}.yaml`, large]));
      const repository = repositoryOf(contents);
      const entries = [...contents.keys()].map(entryOf);
      const same = entries.map((entry) => ({ ...entry, blob: '0.yaml' }));
      repository.files = () => Promise.resolve(blob === 'one shared blob' ? same : entries);
      const looking = new GitFileCache(repository).at('head', new Set(), signal);
      const outcome = await looking.catch((error: unknown) => error);
      expect(outcome).to.have.property('code', 'GitTooManyFiles');
    });
  }

  it('does not count unrelated files toward the size limit', async () => {
    const contents = new Map(
      Array.from({ length: 40 }, (_, index) => [`${index}.yaml`, 'x'.repeat(1024 * 1024)]),
    );
    expect(await new GitFileCache(repositoryOf(contents)).at('head', new Set(), signal)).to.be
      .empty;
  });

  for (const { what, files, text, minTurns } of [
    { what: 'after parsing each file', files: 20, text: `${MARK}a: 1`, minTurns: 20 },
    { what: 'while skipping unrelated files', files: 1000, text: 'a: 1', minTurns: 40 },
  ]) {
    it(`yields to the event loop ${what}`, async () => {
      const contents = new Map(
        Array.from({ length: files }, (_, index) => [`${index}.yaml`, text]),
      );
      let turns = 0;
      let isOver = false;
      const count = (): void => {
        turns += 1;
        if (!isOver) setImmediate(count);
      };
      setImmediate(count);
      await new GitFileCache(repositoryOf(contents)).at('head', new Set(), signal);
      isOver = true;
      expect(turns).to.be.at.least(minTurns);
    });
  }
});
