import { expect } from 'chai';
import sinon from 'sinon';
import * as syncModule from '../../src/core/replication/sync';
import { FAMILIES } from './families';

const run = async (seed: number) =>
  (await FAMILIES.faults(seed, { servers: null, trace: null })).violation;

describe('a failover after a user has disabled synchronous replication', () => {
  afterEach(() => sinon.restore());

  it('loses no guaranteed commit if an operator could record the change', async () => {
    expect(await run(56)).to.equal(null);
  });

  it('violates S3 if that operator ignores the change', async () => {
    sinon.stub(syncModule, 'isSyncOverridden').returns(false);
    expect((await run(56))?.invariant).to.equal('S3');
  });
});
