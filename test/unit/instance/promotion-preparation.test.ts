/** Preparations for a promotion must be undone once the promotion has completed. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { createLogger } from 'winston';
import { promotionMarkerPath } from '../../../src/core/databases/settings';
import { Archive } from '../../../src/instance/archive/archive';
import { WalSummarizerController } from '../../../src/instance/postgres/wal-summarizer';

const log = createLogger({ silent: true });
const promote = async (): Promise<void> => await Promise.resolve();

describe('promotion preparation', () => {
  describe('the WAL summarizer', () => {
    const PID = 4711;
    const sandbox = createSandbox();
    let woken: number;
    let summaries: WalSummarizerController;
    let clock: ReturnType<typeof sandbox.useFakeTimers>;

    beforeEach(() => {
      clock = sandbox.useFakeTimers({
        toFake: ['performance', 'setInterval', 'clearInterval'],
      });
      woken = 0;
      sandbox.stub(process, 'kill').callsFake((pid) => {
        expect(pid).to.equal(PID);
        woken += 1;
        return true;
      });
      const row = { isOn: true, pid: PID, readLsn: '0/3000000', walLsn: '0/3000000', timelines: 1 };
      const postgres = { connection: { query: async () => await Promise.resolve([row]) } };
      const options = { directory: '/nowhere', machine: { majorVersion: 17 }, log };
      summaries = new WalSummarizerController({ ...options, postgres: postgres as never });
    });
    afterEach(() => sandbox.restore());

    it('is woken repeatedly until the promotion completes', async () => {
      await summaries.setKeepAwake(true);
      clock.tick(1000);
      expect(woken).to.equal(10);
      await summaries.whilePromoting(promote);
      woken = 0;
      clock.tick(5000);
      expect(woken).to.equal(0);
    });

    it('is no longer signalled after a timeout, because its PID may be reused', async () => {
      await summaries.setKeepAwake(true);
      clock.tick(10_500);
      woken = 0;
      clock.tick(9000);
      expect(woken).to.equal(0);
    });
  });

  describe('the archive', () => {
    it('withholds WAL from a detached standby until it has been promoted', async () => {
      const folder = mkdtempSync(join(tmpdir(), 'pgswarm-'));
      const socket = join(folder, 'wal.sock');
      const archive = new Archive({
        ...{ volume: folder, socket, walDirectory: folder, spoolDirectory: join(folder, 'spool') },
        ...{ peers: {} as never, backups: () => [], log },
      });
      archive.server.withhold(true);
      archive.server.suspendWalRestore();
      expect(existsSync(promotionMarkerPath(socket))).to.equal(true);
      await archive.server.whilePromoting(promote);
      expect(existsSync(promotionMarkerPath(socket))).to.equal(false);
      archive.server.resumeWalRestore();
      rmSync(folder, { recursive: true });
    });
  });
});
