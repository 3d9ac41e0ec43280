import { expect } from 'chai';
import { createLogger } from 'winston';
import { OffSiteRepository } from '../../../src/adapters/stores/off-site-repository';
import { OWNER_MARKER_PREFIX } from '../../../src/core/backups/off-site/items';
import { storeSystemChanges } from '../../../src/instance/major-upgrade/earlier-archives';
import { OffSiteLocation } from '../../../src/instance/off-site/location';
import { UpgradeHistoryUploader } from '../../../src/instance/off-site/upgrade-history';
import { MemoryObjects, SEGMENT_BYTES, Uploader } from '../../support/off-site-uploader';

const keys = [Buffer.alloc(32, 1)];
const work = { signal: new AbortController().signal, progress: () => undefined };

describe('the last WAL of a replaced system', () => {
  let old: Uploader;
  beforeEach(() => void (old = new Uploader()));
  afterEach(() => old.dispose());

  it('is uploaded if it arrives from a peer after the first pass', async () => {
    const store = new MemoryObjects();
    await old.completeSegment(1);
    old.backUp(1);
    old.start(store, keys);
    await old.untilCurrent();
    old.stop();

    const remote = new OffSiteRepository(store, keys);
    const location = new OffSiteLocation({
      ...{ remote, base: 'orders/8', segmentBytes: SEGMENT_BYTES, spoolDirectory: old.directory },
      throttle: () => Promise.resolve(),
    });
    const item = OWNER_MARKER_PREFIX + old.clusterUid;
    await location.put(
      { item, run: remote.newRun(), index: 0, isLast: true },
      Buffer.from(''),
      work,
    );
    await storeSystemChanges(old.directory, '8', [{ from: '7', to: '8', atMs: 1, timeline: 1 }]);
    const history = new UpgradeHistoryUploader(
      location,
      old.directory,
      createLogger({ silent: true }),
    );
    for (const number of [2, 3]) {
      await old.completeSegment(number);
      await location.list(work);
      await history.run(work);
      expect(store.names(/^orders\/7\/wal\//)).to.have.length(number);
    }
  });
});
