/** Tests the store against the real Swarm manager that DOCKER_HOST points to. */
import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { protectRecords } from '../../src/adapters/swarm/record-guard';
import { createSwarmStore } from '../../src/adapters/swarm/store';
import { createDockerClient, requireSwarmManager } from '../../src/adapters/swarm/docker';
import { CLUSTER_LABEL } from '../../src/core/base/names';
import { type Store } from '../../src/core/model/ports';
import { failureOf } from '../support/failure';

describe('the Swarm store', () => {
  let store: Store;
  const name = `pgswarm.test-${randomBytes(4).toString('hex')}.note`;

  before(async function () {
    if (process.env['DOCKER_HOST'] === undefined) {
      console.log('    skipped: DOCKER_HOST is not set to a Swarm manager');
      this.skip();
    }
    const docker = createDockerClient();
    await requireSwarmManager(docker);
    store = createSwarmStore(docker);
  });

  afterEach(async () => {
    const left = await store.read(name);
    if (left !== null) await store.remove(left);
  });

  it('reads back written records and returns null for a missing record', async () => {
    expect(await store.read(name)).to.equal(null);
    const made = await store.create(name, { term: 1 });
    expect(await store.read(name)).to.deep.equal(made);
    const changed = await store.update(made, { term: 2 });
    expect(changed.version).to.be.greaterThan(made.version);
    expect((await store.read(name))?.value).to.deep.equal({ term: 2 });
    await store.remove(changed);
    expect(await store.read(name)).to.equal(null);
  });

  it('makes Docker refuse to remove a protected record, which can still be updated', async () => {
    const docker = createDockerClient();
    const record = await store.create(name, { term: 1 });
    await protectRecords(docker, [record]);
    try {
      expect(await failureOf(store.remove(record))).to.include({ code: 'StillInUse' });
      expect((await store.update(record, { term: 2 })).value).to.deep.equal({ term: 2 });
    } finally {
      await protectRecords(docker, []);
    }
  });

  it('rejects an outdated version and a duplicate name as stale', async () => {
    const first = await store.create(name, { term: 1 });
    await store.update(first, { term: 2 });
    expect(await failureOf(store.update(first, { term: 3 }))).to.include({ kind: 'stale' });
    expect(await failureOf(store.create(name, { term: 1 }))).to.include({
      kind: 'stale',
      code: 'AlreadyExists',
    });
    expect((await store.read(name))?.value).to.deep.equal({ term: 2 });
  });

  it('lets exactly one concurrent writer succeed', async () => {
    const record = await store.create(name, { writer: -1 });
    const writers = Array.from({ length: 20 }, (_, writer) => store.update(record, { writer }));
    const results = await Promise.allSettled(writers);
    expect(results.filter(({ status }) => status === 'fulfilled')).to.have.length(1);
    const winner = results.findIndex(({ status }) => status === 'fulfilled');
    expect((await store.read(name))?.value).to.deep.equal({ writer: winner });
  });

  it("preserves a record's labels across updates and in listings", async () => {
    const labels = { [CLUSTER_LABEL]: 'orders' };
    const made = await store.create(name, { term: 1 }, labels);
    const changed = await store.update(made, { term: 2 });
    expect(changed).to.have.property('labels').that.includes(labels);
    expect(await store.list()).to.deep.include(changed);
  });

  it('stores 700 kB and rejects records that are too large for Swarm', async () => {
    const made = await store.create(name, { text: 'x'.repeat(700_000) });
    expect((await store.read<{ text: string }>(name))?.value.text).to.have.length(700_000);
    const tooLarge = await failureOf(store.update(made, { text: 'x'.repeat(900_000) }));
    expect(tooLarge).to.include({ kind: 'refused', code: 'RecordTooLarge' });
  });

  it('treats an update of a deleted record as stale', async () => {
    const made = await store.create(name, { term: 1 });
    await store.remove(made);
    expect(await failureOf(store.update(made, { term: 2 }))).to.include({ kind: 'stale' });
  });

  it('accepts consecutive updates with the version that the previous one returned', async () => {
    let record = await store.create(name, { count: 0 });
    for (let count = 1; count <= 20; count += 1) record = await store.update(record, { count });
    expect(record).to.have.deep.property('value', { count: 20 });
  });
});
