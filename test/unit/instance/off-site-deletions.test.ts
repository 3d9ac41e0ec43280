/** The real off-site workers delete from a store that is full, or whose listing is incomplete. */
import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import sinon from 'sinon';
import { OperatingError } from '../../../src/core/base/errors';
import { permit } from '../../../src/core/backups/retention/permit';
import { OffSiteObjectDeleter } from '../../../src/instance/off-site/deletions';
import { MemoryObjects, Uploader } from '../../support/off-site-uploader';

describe('deletions from an off-site store', () => {
  const keys = [randomBytes(32)];
  let server: Uploader;
  let store: MemoryObjects;

  // Only the store has the first of two backups, and its WAL.
  beforeEach(async () => {
    [server, store] = [new Uploader(), new MemoryObjects()];
    server.keep = 2;
    for (const number of [1, 2, 3]) await server.completeSegment(number);
    const first = server.backUp(1);
    server.backUp(3);
    server.start(store, keys);
    await server.until(({ waiting, backups }) => waiting === 0 && backups === 2);
    server.stop();
    server.backups.delete(first);
    for (const { file } of [...server.archive.files()].slice(0, 2)) {
      await server.archive.remove(permit(file));
    }
  });

  afterEach(() => server.dispose());

  for (const omitted of [/about\/\w+1Z/, /backups\/\w+1Z/, /1Z\//]) {
    it(`deletes nothing because one listing omits ${omitted.source}`, async () => {
      const before = store.names();
      const list = store.list.bind(store);
      store.list = async (prefix) =>
        (await list(prefix)).filter((name) => prefix !== 'orders/7/' || !omitted.test(name));
      const passes = sinon.spy(OffSiteObjectDeleter.prototype, 'remove');
      try {
        server.start(store, keys, 60_000);
        // The cleanup has its own deleter. Retention uses the other one at the end of each pass.
        await server.until(() => new Set(passes.thisValues).size === 2);
        await Promise.all(passes.returnValues);
      } finally {
        passes.restore();
      }
      expect(store.names()).to.eql(before);
    });
  }

  it('frees a full store in which a tier keeps the oldest backup', async () => {
    const capacity = store.objects.size;
    store.intercept = (operation) => {
      if (operation !== 'put' || store.objects.size < capacity) return;
      throw new OperatingError('refused', 'RemoteFull', 'no space left on device');
    };
    [server.offSiteKeep, server.tiers] = [1, { monthly: 1 }];
    server.start(store, keys);
    await server.until(() => store.names(/without-wal/).length === 1);
    expect(store.names(/\/wal\//)).to.have.length(1);
    expect(store.names(/\/backups\//)).to.have.length(2);
  });
});
