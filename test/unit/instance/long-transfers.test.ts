import { expect } from 'chai';
import { useFakeTimers, type SinonFakeTimers } from 'sinon';
import { createCopyProgressParser } from '../../../src/adapters/postgres/backup-progress';
import { watchCopyForStall } from '../../../src/adapters/postgres/copy-stall-watch';
import { transferRetryDelayMs } from '../../../src/core/base/retry-window';
import { UploadRateLimiter } from '../../../src/instance/off-site/rate-limiter';

const MEGABYTE = 1024 ** 2;

describe('long transfers', () => {
  let clock: SinonFakeTimers;
  beforeEach(() => {
    clock = useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
    });
  });
  afterEach(() => clock.restore());

  it('show the remaining time once the rate is known', () => {
    const parse = createCopyProgressParser();
    const after = (seconds: number, megabytes: number): string | null => {
      clock.tick(seconds * 1000);
      return parse(`${megabytes * 1024}/${10_000 * 1024} kB (1%), 0/1 tablespace`);
    };
    expect([
      after(0, 0),
      after(300, 0),
      after(5, 5),
      after(5, 10),
      after(990, 5000),
      after(10, 9900),
    ]).to.deep.equal([
      '0 of 10000 MB',
      '0 of 10000 MB',
      '5 of 10000 MB',
      '10 of 10000 MB, about 2 h 47 min left',
      '5000 of 10000 MB, about 17 min left',
      '9900 of 10000 MB, less than 1 min left',
    ]);
  });

  it('wait out an outage for as long as they had been running, up to ten minutes', () => {
    const isRetried = (runMinutes: number, outageMinutes: number): boolean =>
      transferRetryDelayMs({
        startedAtMs: 0,
        progressedAtMs: runMinutes * 60_000,
        nowMs: (runMinutes + outageMinutes) * 60_000,
      }) !== null;
    expect([
      isRetried(0, 0),
      isRetried(2, 1),
      isRetried(2, 3),
      isRetried(600, 9),
      isRetried(600, 11),
    ]).to.deep.equal([false, true, false, true, false]);
  });

  it('report a stalled clone, and give up after 15 minutes unless it is syncing', () => {
    const observe = (lastLine: string): readonly string[] => {
      const events: string[] = [];
      const watch = watchCopyForStall({
        onStall: (minutes) => events.push(`${minutes} min`),
        onGiveUp: ({ message }) => events.push(message),
      });
      for (let count = 0; count < 30; count += 1) {
        clock.tick(50_000);
        watch.onLine(`${count}/100 kB (${count}%), 0/1 tablespace`);
      }
      watch.onLine(lastLine);
      clock.tick(15 * 60_000);
      watch.stop();
      return events;
    };
    expect(observe('120/120 kB (100%), 0/1 tablespace')).to.deep.equal([
      ...Array.from({ length: 14 }, (_, index) => `${index + 1} min`),
      'received no data for 15 minutes',
    ]);
    expect(observe('98/100 kB (98%), 1/1 tablespace')).to.deep.equal([]);
  });

  describe('with an upload rate limit', () => {
    const work = { signal: new AbortController().signal, progress: () => undefined };
    let limit: number | undefined;
    let limiter: UploadRateLimiter;
    let sent: string[];
    beforeEach(() => {
      [limit, limiter, sent] = [MEGABYTE, new UploadRateLimiter(() => limit), []];
    });

    function send(...kinds: readonly string[]): void {
      for (const kind of kinds) {
        void limiter
          .admit(kind, 4 * MEGABYTE, work)
          .then(() => sent.push(`${kind} ${Math.round(performance.now() / 1000)}`));
      }
    }

    /** Uploads one part after another until `endMs`, and returns the megabytes sent. */
    async function keepSending(kind: string, partBytes: number, endMs: number): Promise<number> {
      for (let bytes = 0; ; bytes += partBytes) {
        await limiter.admit(kind, partBytes, work);
        if (performance.now() >= endMs) return bytes / MEGABYTE;
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    }

    it('give small WAL segments half of the rate while a backup is uploaded', async () => {
      const uploads = Promise.all([
        keepSending('backups', 4 * MEGABYTE, 200_000),
        keepSending('wal', MEGABYTE / 8, 200_000),
      ]);
      await clock.tickAsync(220_000);
      const [backups, wal] = await uploads;
      expect(wal).to.be.closeTo(100, 1);
      expect(backups).to.be.closeTo(100, 4);
    });

    it('give a backup the whole rate once the WAL is uploaded', async () => {
      const uploads = Promise.all([
        keepSending('backups', 4 * MEGABYTE, 200_000),
        keepSending('wal', MEGABYTE / 8, 20_000),
      ]);
      await clock.tickAsync(220_000);
      const [backups, wal] = await uploads;
      expect(wal).to.be.closeTo(10, 1);
      expect(backups).to.be.closeTo(190, 4);
    });

    it('do not send a burst after an idle period', async () => {
      await clock.tickAsync(100_000);
      send('wal', 'wal');
      await clock.tickAsync(20_000);
      expect(sent).to.deep.equal(['wal 100', 'wal 104']);
    });

    it('continue at once when the limit is removed', async () => {
      send('wal', 'wal', 'wal');
      await clock.tickAsync(500);
      limit = undefined;
      await clock.tickAsync(20_000);
      expect(sent).to.deep.equal(['wal 0', 'wal 1', 'wal 1']);
    });
  });
});
