import { expect } from 'chai';
import { type ParsedGitFile } from '../../../src/adapters/git/files';
import { OperatingError } from '../../../src/core/base/errors';
import { type Spec, type Commit } from '../../../src/core/model/spec/spec';
import {
  summarizeUnmatchedFiles,
  syncRepository,
  type FileSyncOutcome,
  type GitSyncPorts,
} from '../../../src/operator/git/sync';

const COMMIT: Commit = {
  id: 'a'.repeat(40),
  author: 'Jane',
  at: '2026-01-01T00:00:00.000Z',
  subject: 'Change',
};

const fileOf = (cluster: string): ParsedGitFile => ({
  path: `${cluster}.yaml`,
  blob: cluster,
  mode: '100644',
  cluster,
  text: '',
  document: { cluster },
  findings: [],
});

/** Provides files for the clusters `large` and `small`. The store rejects `large`. */
function portsOf(refusal: OperatingError): GitSyncPorts {
  const repository = {
    fetch: () => Promise.resolve(COMMIT),
    isDescendant: () => Promise.resolve(true),
    lastChange: () => Promise.resolve(COMMIT),
  };
  return {
    settings: { repository: '/fleet.git', branch: 'main', path: '' } as GitSyncPorts['settings'],
    repository: repository as unknown as GitSyncPorts['repository'],
    files: {
      at: () => Promise.resolve(['large', 'small'].map(fileOf)),
    } as unknown as GitSyncPorts['files'],
    records: () => Promise.resolve([]),
    validate: (document) => Promise.resolve({ spec: document as Spec, document, findings: [] }),
    accept: ({ spec }) =>
      spec.cluster === 'large'
        ? Promise.reject(refusal)
        : Promise.resolve({ outcome: 'created', generation: 1 }),
    track: () => Promise.resolve(),
    remove: () => Promise.resolve(),
    findDeletionRefusal: () => Promise.resolve(null),
    recordEvent: () => Promise.resolve(),
  };
}

const look = async (refusal: OperatingError): ReturnType<typeof syncRepository> =>
  syncRepository(portsOf(refusal), new AbortController().signal);

describe('a Git sync', () => {
  it('applies the other files when the store rejects one', async () => {
    const { fileOutcomes } = await look(
      new OperatingError('refused', 'RecordTooLarge', 'it is too large'),
    );
    expect(fileOutcomes.map(({ path, outcome }) => `${path} ${outcome}`)).to.deep.equal([
      'large.yaml refused',
      'small.yaml applied',
    ]);
    expect(fileOutcomes[0]?.message).to.match(/too large/);
  });

  it('lists a limited number of invalid files that belong to no cluster', () => {
    const stray = (index: number): FileSyncOutcome => ({
      cluster: null,
      path: `${index}.yaml`,
      outcome: 'refused',
      generation: null,
      message: `junk ${index}`,
      problem: null,
    });
    expect(summarizeUnmatchedFiles([stray(1)], [])?.message).to.equal('junk 1');
    const many = Array.from({ length: 10_000 }, (_, index) => stray(index));
    expect(summarizeUnmatchedFiles(many, [])?.message).to.match(
      /^junk 0\n(junk \d\n){8}junk 9\nand 9990 more files$/,
    );
    expect(summarizeUnmatchedFiles([{ ...stray(1), cluster: 'orders' }], ['orders'])).to.equal(
      null,
    );
  });

  it('propagates a write conflict so that the sync is retried', async () => {
    const outrun = new OperatingError('stale', 'CommitOutrun', 'another commit was taken');
    expect(await look(outrun).catch((error: unknown) => error)).to.equal(outrun);
  });
});
