import { expect } from 'chai';
import { TransitionKeeper } from '../../../src/operator/transition-keeper';
import {
  FAILED_AT,
  leaderPorts,
  notify,
  storedNotifications,
} from '../../contract/stored/notifications';
import { storeOn } from '../../contract/stored/records';
import { recorded } from '../../contract/recorded';
import { MemoryStore } from '../../support/memory-store';
import { versionsSince } from '../../support/releases';

for (const version of versionsSince('0.4.0')) {
  describe(`the notification records of ${version}`, () => {
    const { configs, status } = storedNotifications(version);
    let store: MemoryStore;

    beforeEach(async () => {
      store = new MemoryStore();
      for (const name of Object.keys(configs)) {
        await store.create(name, (await storeOn(configs).read(name))!.value);
      }
    });

    it('deliver a queued problem only where it is missing, and then its recovery', async () => {
      expect(await notify(leaderPorts(store, status, 10))).to.deep.equal([
        '/slow last backup failed',
      ]);
      const well = recorded('cluster').status;
      expect(await notify(leaderPorts(store, well, 11))).to.deep.equal([
        '/fast BackupRecent has recovered',
        '/slow BackupRecent has recovered',
      ]);
    });

    it('tell a new leader since when a condition has been false', async () => {
      const ports = leaderPorts(store, status, 10);
      const keeper = new TransitionKeeper(ports);
      keeper.start();
      await keeper.save();
      const failed = status.conditions.find(({ type }) => type === 'BackupRecent')!;
      const shown = keeper.backdate('orders', {
        ...failed,
        since: ports.clock.now().toISOString(),
      });
      keeper.stop();
      expect(shown.since).to.equal(FAILED_AT);
    });
  });
}
