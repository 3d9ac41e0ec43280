/** The uploader checks the marker file of an off-site volume. */
import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import { eventually } from '../../support/eventually';
import { MemoryObjects, Uploader } from '../../support/off-site-uploader';

describe('the uploader of an off-site volume', function () {
  this.timeout(60_000);
  let uploader: Uploader;
  let store: MemoryObjects;

  beforeEach(async () => {
    [uploader, store] = [new Uploader(), new MemoryObjects()];
    await uploader.completeSegment(1);
    uploader.backUp(1);
    uploader.start(store, [randomBytes(32)], 3_600_000);
  });
  afterEach(() => uploader.dispose());

  it('uploads without the marker, but never reports contents without saying so', async () => {
    uploader.markVolume(false);
    await uploader.until(({ store: listed }) => {
      if (listed !== undefined) expect(uploader.isUnmarked).to.equal(true);
      return listed?.restorableUntil === uploader.primary.at;
    });
    expect([...store.objects.keys()].join()).not.to.include('pgswarm.marker');
  });

  it('notices that the marker is gone', async () => {
    await uploader.untilCurrent();
    expect(uploader.isUnmarked).to.equal(false);
    uploader.markVolume(false);
    await uploader.until(() => uploader.isUnmarked);
  });

  it('uploads everything again when the share replaces a substitute', async () => {
    uploader.markVolume(false);
    await uploader.untilCurrent();
    store.objects.clear();
    uploader.markVolume(true);
    await uploader.until(() => !uploader.isUnmarked);
    await uploader.untilCurrent();
    expect([...store.objects.keys()].join())
      .to.include('/wal/')
      .and.include('/backups/');
  });

  it('keeps checking a missing marker after a different server has taken over', async () => {
    uploader.markVolume(false);
    await uploader.until(() => uploader.isUnmarked);
    uploader.relieve();
    expect(uploader.isUnmarked).to.equal(true);
    uploader.markVolume(true);
    await eventually(() => Promise.resolve(expect(uploader.isUnmarked).to.equal(false)));
  });
});
