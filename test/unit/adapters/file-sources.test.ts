import { expect } from 'chai';
import { validateDocument } from '../../../src/adapters/files/documents';
import { stateRecordName } from '../../../src/core/base/names';
import { identityRecordName } from '../../../src/core/availability/recovery-files/identity';
import { parseAllowlists } from '../../../src/core/reconcile/cluster-file/allowlists';
import { type PostgresCluster } from '../../../src/core/model/spec/generated';
import { type FileSource, type SpecSource } from '../../../src/core/model/spec/spec';
import { acceptSpec } from '../../../src/operator/accept-spec';
import { ClusterRecords } from '../../../src/operator/cluster/records';
import { validateSubmittedDocument } from '../../../src/operator/validate-spec';
import { applySpecDefaults } from '../../../src/core/reconcile/cluster-file/defaults';
import { document, server } from '../../support/documents';
import { MemoryStore } from '../../support/memory-store';
import { running } from '../../support/world';

type Changes = Partial<PostgresCluster['spec']>;

const commit = { id: '1', author: 'Jane', at: '', subject: '' };
const revision = { repository: 'r', branch: 'main', path: 'a', blob: '2', head: commit, commit };
const SOURCES: Readonly<Record<SpecSource['kind'], SpecSource>> = {
  apply: { kind: 'apply', by: 'ada' },
  file: { kind: 'file', path: 'a' },
  git: { kind: 'git', path: 'a', commit },
};

const blog = (changes: Changes = {}): PostgresCluster =>
  document(
    { network: { subnet: '10.0.201.0/24' }, servers: [server('pg1', 'n1', 5440)], ...changes },
    'blog',
  );
const restoring = (source: object): Changes => ({
  bootstrap: { restore: { ...source, target: { latest: true } } },
});
const offSite = (volume: string): Changes => ({ archive: { remote: { volume, secret: 'keys' } } });

/** Each of these files would reach the data of the cluster `orders`. */
const READERS: Readonly<Record<string, PostgresCluster>> = {
  name: document(),
  from: blog(restoring({ from: 'orders', server: 'pg1' })),
  volume: blog(restoring({ volume: 'pgswarm.orders.pg1.0a1b2c3d.archive' })),
  path: blog(restoring({ from: 'orders', server: 'pg1', path: '/mnt/disk' })),
  store: blog({ ...offSite('nfs'), ...restoring({ from: 'orders', remote: true }) }),
};
const ALL = Object.keys(READERS);

describe('the clusters that a file from Git or the watched directory can reach', () => {
  let store: MemoryStore;
  beforeEach(() => {
    store = new MemoryStore();
  });

  /** Stores a file without validation, as an earlier release may have done. */
  async function accept(file: PostgresCluster, kind: SpecSource['kind']): Promise<void> {
    await acceptSpec(store, {
      spec: applySpecDefaults(file, ''),
      document: file,
      source: SOURCES[kind],
      digest: kind === 'file' ? 'digest' : null,
      ...(kind === 'git' ? { commit: { from: revision, after: null } } : {}),
      now: '',
    });
  }

  async function deleteOrders(): Promise<void> {
    await store.create(stateRecordName('orders'), running().state);
    const ignore = (): void => undefined;
    const ports = { cluster: 'orders', store, assertLeading: ignore, onRecordsUpdated: ignore };
    const records = new ClusterRecords(ports);
    await records.refresh();
    await records.remove();
  }

  async function refusals(
    file: PostgresCluster,
    source: FileSource = 'git',
    sources = '',
  ): Promise<readonly string[]> {
    const { findings } = await validateSubmittedDocument(file, source, {
      operator: { informedView: () => Promise.resolve(null) },
      store,
      swarm: { observe: () => Promise.resolve({ ...running().observation.swarm!, networks: [] }) },
      images: { find: () => Promise.resolve(null) },
      allowed: parseAllowlists({ sources, secrets: 'keys' }, []),
      operatorImage: 'pgswarm:dev@sha256:1',
    });
    return findings.flatMap(({ severity, path }) => (severity === 'error' ? path : []));
  }

  async function accepted(source: FileSource, sources = ''): Promise<readonly string[]> {
    const names = [];
    for (const [name, file] of Object.entries(READERS)) {
      if ((await refusals(file, source, `nfs,${sources}`)).length === 0) names.push(name);
    }
    return names;
  }

  for (const owner of ['apply', 'file', 'git'] as const) {
    it(`are those of the same source, also after a deletion: ${owner}`, async () => {
      const check = async (): Promise<void> => {
        for (const source of ['file', 'git'] as const) {
          expect(await accepted(source), source).to.deep.equal(source === owner ? ALL : []);
          expect(await accepted(source, 'cluster:orders'), source).to.deep.equal(ALL);
        }
      };
      await accept(document(), owner);
      await check();
      await accept(document({ primary: 'pg2' }), 'apply');
      await check();
      await deleteOrders();
      await check();
    });
  }

  it('can be read, but not taken over, with a pattern for their archives', async () => {
    await accept(document(), 'apply');
    for (const pattern of ['pgswarm.*.*.archive', '*']) {
      expect(await accepted('git', pattern)).to.deep.equal(['from', 'volume', 'path']);
    }
  });

  it('exclude the archives of an unknown cluster, and all data volumes', async () => {
    expect(await accepted('git')).to.deep.equal(['name', 'store']);
    await accept(document(), 'git');
    expect(await refusals(blog(restoring({ volume: 'pgswarm.orders.pg1.data' })))).to.deep.equal([
      'spec.bootstrap.restore.volume',
    ]);
  });

  it('exclude a deleted cluster that a user has applied again', async () => {
    await accept(document(), 'git');
    await deleteOrders();
    await accept(document(), 'apply');
    expect(await accepted('git')).to.deep.equal([]);
  });

  const recovery = { formerBootstrap: null };
  for (const [what, identity, expected] of [
    ['exclude a cluster that 0.5.0 deleted', {}, []],
    ['include a cluster in a recovery file of 0.5.0', { recovery }, ALL],
    ['include a recovered cluster of the same source', { recovery, fileSources: ['git'] }, ALL],
    ['exclude a recovered cluster of a different source', { recovery, fileSources: [] }, []],
  ] as const) {
    it(what, async () => {
      const name = identityRecordName('orders');
      await store.create(name, { uid: 'u', systemIdentifier: '1', ...identity });
      expect(await accepted('git')).to.deep.equal(expected);
    });
  }

  it('include the image and the volumes that the cluster already has', async () => {
    await accept(document(), 'apply');
    const present = {
      image: 'example.com/other:1',
      ...restoring({ from: 'orders', server: 'pg1' }),
      ...offSite('pgswarm.backups.nfs.archive'),
    };
    await accept(blog(present), 'git');
    expect(await refusals(blog({ ...present, deletionPolicy: 'delete' }))).to.deep.equal([]);
    for (const [changes, path] of [
      [{ image: 'example.com/other:2' }, 'spec.image'],
      [restoring({ from: 'orders', server: 'pg2' }), 'spec.bootstrap.restore.from'],
      [restoring({ from: 'orders', server: 'pg1', path: '/mnt' }), 'spec.bootstrap.restore.from'],
      [offSite('backups-nfs'), 'spec.archive.remote.volume'],
    ] as const) {
      expect(await refusals(blog({ ...present, ...changes }))).to.deep.equal([path]);
    }
  });

  it("never include one of pgswarm's volumes as the off-site store", async () => {
    await accept(document(), 'git');
    const file = blog(offSite('pgswarm.orders.pg1.archive'));
    expect(await refusals(file, 'git', '*')).to.deep.equal(['spec.archive.remote.volume']);
    expect(validateDocument(file).spec).to.equal(null);
    expect(await refusals(blog(offSite('backups-nfs')), 'git', 'backups-nfs')).to.deep.equal([]);
  });
});
