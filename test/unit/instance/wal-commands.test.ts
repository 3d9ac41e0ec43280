/** Tests how the archiver, the restorer and the WAL socket respond to PostgreSQL. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { expect } from 'chai';
import { createSandbox, type SinonFakeTimers } from 'sinon';
import {
  parseWalFileName,
  formatWalFileName,
  type WalFile,
} from '../../../src/core/backups/archive/wal-files';
import { OperatingError } from '../../../src/core/base/errors';
import { MAX_ARCHIVE_PAUSE_MS } from '../../../src/core/backups/archive/pause';
import { type Reason } from '../../../src/core/base/reasons';
import { hasProgram } from '../../lab/shell';
import { Archiver } from '../../../src/instance/archive/archiver';
import { WalRestorer, type PeerFetchResult } from '../../../src/instance/archive/restorer';
import {
  SUCCESS_RESPONSE,
  createRetryResponse,
  SHUTDOWN_RESPONSE,
  openWalSocket,
  type WalRequestHandler,
  type WalResponse,
  type WalRequest,
} from '../../../src/instance/archive/wal-socket';
import { GrowthRateEstimator } from '../../../src/instance/volume/growth-rate';
import { freezeTimeouts, resultAfter } from '../../support/timers';

const MEMORY = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
const SEGMENT_BYTES = 16 * 1024 * 1024;
const file = (name: string): WalFile => parseWalFileName(name)!;
const segmentName = (number: number): string => `00000001000000000000000${number}`;
const HISTORY = '00000002.history';

/** A promise that the test settles explicitly. */
class Deferred<T> {
  readonly promise: Promise<T>;
  give!: (value: T) => void;
  fail!: (error: unknown) => void;
  constructor() {
    this.promise = new Promise((give, fail) => Object.assign(this, { give, fail }));
  }
}

async function until(isSo: () => boolean): Promise<void> {
  for (let turns = 0; !isSo(); turns += 1) {
    if (turns > 20_000) throw new Error(`timed out waiting for: ${String(isSo)}`);
    await turn();
  }
}

describe('archive_command and restore_command', () => {
  let place: string;
  const sandbox = createSandbox();
  beforeEach(async () => (place = await mkdtemp(join(MEMORY, 'pgswarm-answers-'))));
  afterEach(async () => {
    sandbox.restore();
    await rm(place, { recursive: true });
  });

  describe('the archiver', () => {
    /** The pending `put` calls, by file name. */
    let puts: Map<string, Deferred<'stored'>>;
    let begun: string[];
    let lines: string[];
    let archiver: Archiver;

    beforeEach(async () => {
      await mkdir(join(place, 'archive_status'));
      puts = new Map();
      begun = [];
      lines = [];
      const say = (line: string): void => void lines.push(line);
      archiver = new Archiver({
        store: {
          put: async (wanted) => {
            const put = new Deferred<'stored'>();
            puts.set(formatWalFileName(wanted), put);
            begun.push(formatWalFileName(wanted));
            return await put.promise;
          },
        },
        walDirectory: place,
        segmentBytes: SEGMENT_BYTES,
        log: { info: say, warn: say, error: say } as never,
      });
    });

    const status = (name: string, ending: string): string =>
      join(place, 'archive_status', `${name}.${ending}`);
    const makeReady = async (...names: string[]): Promise<unknown> =>
      await Promise.all(names.map(async (name) => await writeFile(status(name, 'ready'), '')));
    const markDone = async (name: string): Promise<void> =>
      await rename(status(name, 'ready'), status(name, 'done'));
    const ask = async (name: string): Promise<WalResponse> =>
      await archiver.archive(file(name), join(place, name));

    it('archives ready files ahead of their requests, two at a time, with history files first', async () => {
      await makeReady(segmentName(3), segmentName(1), segmentName(2), segmentName(4), HISTORY);
      await makeReady('not-a-file');
      const asked = ask(segmentName(1));
      await until(() => begun.length === 2);
      expect(begun).to.deep.equal([segmentName(1), HISTORY]);
      expect(archiver.state.waiting).to.equal(5);
      puts.get(HISTORY)!.give('stored');
      await until(() => begun.length === 3);
      puts.get(segmentName(2))!.give('stored');
      await until(() => begun.length === 4);
      expect(begun.slice(2)).to.deep.equal([segmentName(2), segmentName(3)]);
      puts.get(segmentName(1))!.give('stored');
      expect(await asked).to.deep.equal(SUCCESS_RESPONSE);
      await markDone(segmentName(1));
      // This segment was archived ahead of its request, so it is not stored again.
      expect(await ask(segmentName(2))).to.deep.equal(SUCCESS_RESPONSE);
      expect(begun.filter((name) => name === segmentName(2))).to.have.length(1);
      expect(archiver.state).to.deep.include({ waiting: 3, failure: null });
      expect(archiver.state.lastArchived!.file).to.equal(segmentName(2));
    });

    it('limits the number of files that are archived ahead', async () => {
      const names = Array.from(
        { length: 40 },
        (_, n) => `0000000100000000000000${n.toString(16).toUpperCase().padStart(2, '0')}`,
      );
      await makeReady(...names);
      void ask(names[0]!);
      let given = 1;
      await until(() => {
        for (const put of [...puts.values()].slice(given)) put.give('stored');
        given = puts.size;
        return begun.length === 16;
      });
      for (let turns = 0; turns < 200; turns += 1) await turn();
      expect(begun).to.have.length(16);
    });

    it('does not archive an acknowledged file again before PostgreSQL marks it as done', async () => {
      await makeReady(segmentName(1));
      const asked = ask(segmentName(1));
      await until(() => begun.length === 1);
      puts.get(segmentName(1))!.give('stored');
      await asked;
      await makeReady(segmentName(2), segmentName(3));
      void ask(segmentName(2));
      await until(() => begun.length === 3);
      expect(begun).to.deep.equal([segmentName(1), segmentName(2), segmentName(3)]);
      // PostgreSQL repeats the request if it was killed before marking the file, so compare it
      // again.
      void ask(segmentName(1));
      await until(() => begun.length === 4);
    });

    it("tells PostgreSQL's archiver to exit at shutdown without waiting for pending writes", async () => {
      await makeReady(segmentName(1), segmentName(2));
      const asked = ask(segmentName(1));
      await until(() => begun.length === 2);
      archiver.stopping(true);
      expect(await asked).to.deep.equal(SHUTDOWN_RESPONSE);
      expect(await ask(segmentName(2))).to.deep.equal(SHUTDOWN_RESPONSE);
      puts.get(segmentName(1))!.give('stored');
      puts.get(segmentName(2))!.give('stored');
      await turn();
      expect(archiver.state.lastArchived).to.equal(null);
      archiver.stopping(false);
      // `pg_wal` may have been replaced, so previously stored files are compared again.
      const again = ask(segmentName(1));
      expect(begun.filter((name) => name === segmentName(1))).to.have.length(2);
      puts.get(segmentName(1))!.give('stored');
      expect(await again).to.deep.equal(SUCCESS_RESPONSE);
    });

    it('logs each failure reason once, and logs the recovery', async () => {
      const fail = async (code: Reason): Promise<WalResponse> => {
        const asked = ask(segmentName(1));
        puts.get(segmentName(1))!.fail(new OperatingError('transient', code, `${code}!`));
        return await asked;
      };
      expect(await fail('ArchiveVolumeFull')).to.deep.equal(
        createRetryResponse('ArchiveVolumeFull!'),
      );
      const { sinceMs } = archiver.state.failure!;
      await fail('ArchiveVolumeFull');
      await fail('ArchiveVolumeReadOnly');
      expect(archiver.state.failure).to.deep.equal({
        ...{ file: segmentName(1), reason: 'ArchiveVolumeReadOnly', sinceMs },
        message: 'ArchiveVolumeReadOnly!',
      });
      const asked = ask(segmentName(1));
      puts.get(segmentName(1))!.give('stored');
      expect(await asked).to.deep.equal(SUCCESS_RESPONSE);
      expect(archiver.state.failure).to.equal(null);
      expect(lines).to.deep.equal([
        'WAL archiving failed',
        'WAL archiving failed',
        'WAL archiving recovered',
      ]);
    });

    it('retries a failed background job when PostgreSQL requests the file', async () => {
      await makeReady(segmentName(1), segmentName(2));
      void ask(segmentName(1));
      await until(() => begun.length === 2);
      puts.get(segmentName(2))!.fail(new Error('once'));
      await turn();
      expect(archiver.state.failure).to.equal(null);
      const asked = ask(segmentName(2));
      puts.get(segmentName(2))!.give('stored');
      expect(await asked).to.deep.equal(SUCCESS_RESPONSE);
    });

    it('limits the duration of a pause', async () => {
      const clock = sandbox.useFakeTimers({ toFake: ['performance', 'Date'] });
      expect(archiver.pause(10 * MAX_ARCHIVE_PAUSE_MS)).to.equal(MAX_ARCHIVE_PAUSE_MS);
      archiver.pause(90_000);
      clock.tick(30_500);
      expect(archiver.state.pausedForMs).to.equal(59_500);
      expect(await ask(segmentName(1))).to.deep.equal(
        createRetryResponse('archiving is paused for another 60 s'),
      );
      clock.tick(59_500);
      expect(archiver.state.pausedForMs).to.equal(null);
      void ask(segmentName(1));
      expect(begun).to.deep.equal([segmentName(1)]);
      archiver.pause(1000);
      archiver.resume();
      expect(archiver.state.pausedForMs).to.equal(null);
    });

    it('defers archiving during a role change for a limited time', async () => {
      const clock = sandbox.useFakeTimers({
        toFake: ['performance', 'setTimeout', 'clearTimeout'],
      });
      archiver.deferBackgroundWork('changing');
      const asked = ask(segmentName(1));
      await clock.tickAsync(900);
      archiver.deferBackgroundWork('changing');
      await clock.tickAsync(900);
      expect(begun).to.deep.equal([]);
      archiver.deferBackgroundWork(null);
      await clock.tickAsync(200);
      expect(begun).to.deep.equal([segmentName(1)]);
      puts.get(segmentName(1))!.give('stored');
      expect(await asked).to.deep.equal(SUCCESS_RESPONSE);

      archiver.deferBackgroundWork('changing');
      const leaving = ask(segmentName(2));
      archiver.stopping(true);
      expect(await leaving).to.deep.equal(SHUTDOWN_RESPONSE);
      archiver.stopping(false);
      // A role change that never completes must not fill the data volume.
      void ask(segmentName(2));
      for (let seconds = 0; seconds < 6; seconds += 1) {
        archiver.deferBackgroundWork('changing');
        await clock.tickAsync(1000);
      }
      expect(begun).to.deep.equal([segmentName(1), segmentName(2)]);
    });

    it('defers archiving during a role change even after a long CHECKPOINT', async () => {
      const clock = sandbox.useFakeTimers({
        toFake: ['performance', 'setTimeout', 'clearTimeout'],
      });
      for (let seconds = 0; seconds < 8; seconds += 1) {
        archiver.deferBackgroundWork('preparing');
        await clock.tickAsync(1000);
      }
      expect(archiver.isQuiet).to.equal(false);
      archiver.deferBackgroundWork('changing');
      expect(archiver.isQuiet).to.equal(true);
    });

    it('derives the WAL rate from the backlog even if nothing is archived', async () => {
      const clock = sandbox.useFakeTimers({ toFake: ['performance', 'Date'] });
      await makeReady(segmentName(1));
      expect(await archiver.countWaiting()).to.equal(1);
      expect(archiver.state.bytesPerSecond).to.equal(null);
      await makeReady(segmentName(2), segmentName(3));
      clock.tick(16_000);
      await archiver.countWaiting();
      expect(archiver.state.bytesPerSecond).to.equal((2 * SEGMENT_BYTES) / 16);
      const asked = ask(segmentName(1));
      puts.get(segmentName(1))!.give('stored');
      await asked;
      expect(archiver.state).to.include({ waiting: 2, bytesPerSecond: (2 * SEGMENT_BYTES) / 16 });
    });
  });

  it('estimates the WAL rate over the last few minutes', () => {
    const rate = new GrowthRateEstimator();
    for (let second = 0; second <= 1200; second += 1) {
      rate.addSample(second * 100 + Math.max(0, second - 600) * 900, second * 1000);
      if (second === 600) expect(rate.bytesPerSecond(600_000)).to.equal(100);
    }
    expect(rate.bytesPerSecond(1_200_000)).to.equal(1000);
    // The rate decreases when no more WAL is written.
    expect(rate.bytesPerSecond(1_500_000)).to.be.within(490, 510);
  });

  describe('the restorer', () => {
    let own: Map<string, string>;
    let peers: Map<string, string>;
    let asked: string[];
    let peerAnswer: ((name: string) => Promise<PeerFetchResult>) | null;
    let storeFails: boolean;
    let isPeerWorth: boolean;
    let restorer: WalRestorer;
    const nobodyLeft = new AbortController().signal;

    beforeEach(async () => {
      own = new Map();
      peers = new Map();
      asked = [];
      peerAnswer = null;
      storeFails = false;
      isPeerWorth = true;
      restorer = new WalRestorer({
        store: {
          has: (wanted) => own.has(formatWalFileName(wanted)),
          get: async (wanted, destination) => {
            if (storeFails) throw new OperatingError('transient', 'ArchiveVolumeGone', 'gone!');
            const bytes = own.get(formatWalFileName(wanted));
            if (bytes !== undefined) await writeFile(destination, bytes);
            return bytes !== undefined;
          },
        },
        spoolDirectory: join(place, 'spool'),
        segmentBytes: SEGMENT_BYTES,
        isInHistory: (wanted) => wanted.timeline === 1 || wanted.kind === 'history',
        mayAskPeers: () => isPeerWorth,
        fetchFromPeer: async (wanted, destination) => {
          const name = formatWalFileName(wanted);
          asked.push(name);
          if (peerAnswer !== null) return await peerAnswer(name);
          const bytes = peers.get(name);
          if (bytes !== undefined) await writeFile(destination, bytes);
          return bytes === undefined ? 'absent' : 'fetched';
        },
      });
      await mkdir(join(place, 'spool'));
      await writeFile(join(place, 'spool', 'left-over'), '');
      await restorer.open();
    });
    afterEach(() => restorer.stopPrefetching());

    const restore = async (
      name: string,
      verb: WalRequest['verb'] = 'restore',
      gone = nobodyLeft,
    ): Promise<string> => {
      const path = join(place, 'RECOVERYXLOG');
      await rm(path, { force: true });
      const answer = await restorer.restore({ verb, file: file(name), path }, gone);
      if (answer.kind === 'done') return await readFile(path, 'utf8');
      return answer.kind === 'later' ? `later: ${answer.because}` : answer.kind;
    };
    const inSpool = async (): Promise<string[]> => (await readdir(join(place, 'spool'))).toSorted();
    async function untilSpooled(...names: string[]): Promise<void> {
      for (let turns = 0; (await inSpool()).join() !== names.join(); turns += 1) {
        if (turns > 2000) throw new Error(`in the spool: ${(await inSpool()).join()}`);
      }
    }

    it('tries the local archive, then the peers, and then reports the file as absent', async () => {
      own.set(segmentName(1), 'own 1');
      peers.set(HISTORY, 'history 2');
      expect(await restore(segmentName(1))).to.equal('own 1');
      expect(await restore(HISTORY)).to.equal('history 2');
      expect(await restore('00000003.history')).to.equal('absent');
      isPeerWorth = false;
      asked = [];
      expect(await restore('00000003.history')).to.equal('absent');
      expect(asked).to.be.empty;
    });

    it('never serves WAL from outside the timeline history', async () => {
      own.set('000000020000000000000001', 'abandoned timeline');
      expect(await restore('000000020000000000000001')).to.equal('absent');
    });

    it('prefetches exactly four segments from the local archive or from peers', async () => {
      for (let n = 1; n <= 7; n += 1) (n % 2 ? own : peers).set(segmentName(n), `segment ${n}`);
      expect(await restore(segmentName(1))).to.equal('segment 1');
      await untilSpooled(...[2, 3, 4, 5].map(segmentName));
      own.clear();
      peers.clear();
      for (let n = 2; n <= 5; n += 1) {
        expect(await restore(segmentName(n))).to.equal(`segment ${n}`);
      }
      expect(await restore(segmentName(6))).to.equal('absent');
    });

    it('requests each segment past the end of WAL only once', async () => {
      own.set(segmentName(1), 'segment 1');
      await restore(segmentName(1));
      await until(() => asked.length > 0);
      for (let turns = 0; turns < 100; turns += 1) await turn();
      expect(asked).to.deep.equal([segmentName(2), segmentName(3)]);
    });

    it('discards prefetched segments that are no longer needed', async () => {
      for (let n = 1; n <= 9; n += 1) own.set(segmentName(n), `segment ${n}`);
      await restore(segmentName(1));
      await untilSpooled(...[2, 3, 4, 5].map(segmentName));
      await restore(segmentName(5));
      await untilSpooled(...[6, 7, 8, 9].map(segmentName));
      restorer.stopPrefetching();
      await untilSpooled();
    });

    describe('while the peers hang', () => {
      const [SHORT_MS, FULL_MS] = [300, 30_000];
      let clock: SinonFakeTimers;

      beforeEach(async () => {
        await writeFile(join(place, segmentName(1)), 'whole');
        clock = freezeTimeouts(sandbox);
      });

      async function expectTimeout(
        ms: number,
        name: string,
        verb?: WalRequest['verb'],
      ): Promise<string> {
        const requested = new Deferred<void>();
        peerAnswer = async () => {
          requested.give();
          return await new Promise(() => undefined);
        };
        const restored = restore(name, verb);
        await requested.promise;
        return await resultAfter(clock, ms, restored);
      }

      it('uses a short timeout for history files', async () => {
        expect(await expectTimeout(SHORT_MS, HISTORY)).to.match(/^later: .*unreachable/);
      });

      it('uses a short timeout for the first request of a segment that is in pg_wal', async () => {
        await expectTimeout(SHORT_MS, segmentName(1));
        await expectTimeout(FULL_MS, segmentName(1));
      });

      it('uses the full timeout although the spool expires during the request', async () => {
        own.set(HISTORY, 'history');
        await restore(HISTORY);
        await clock.tickAsync(FULL_MS / 2);
        await expectTimeout(FULL_MS, segmentName(1), 'recover');
      });

      it('uses the full timeout during archive recovery, even if pg_wal has the segment', async () => {
        await expectTimeout(FULL_MS, segmentName(1), 'recover');
      });
    });

    it('cancels peer requests on an abort or when the client disconnects', async () => {
      peerAnswer = async () => await new Promise(() => undefined);
      const first = restore(segmentName(1));
      await until(() => asked.length === 1);
      restorer.abortPeerRequests();
      expect(await first).to.match(/^later/);
      const gone = new AbortController();
      const second = restore(segmentName(1), 'restore', gone.signal);
      await until(() => asked.length === 2);
      gone.abort();
      expect(await second).to.match(/^later/);
    });

    describe('while a request waits for a prefetch from a peer that hangs', () => {
      let client: AbortController;
      let waiting: Promise<WalResponse>;

      beforeEach(async () => {
        freezeTimeouts(sandbox);
        own.set(segmentName(1), 'segment 1');
        peerAnswer = async () => await new Promise(() => undefined);
        await restore(segmentName(1));
        await until(() => asked.includes(segmentName(2)));
        client = new AbortController();
        const path = join(place, 'RECOVERYXLOG');
        waiting = restorer.restore(
          { verb: 'recover', file: file(segmentName(2)), path },
          client.signal,
        );
        await inSpool();
      });

      it('answers the next request if that client has disconnected', async () => {
        client.abort();
        expect(await restore(segmentName(1))).to.equal('segment 1');
      });

      it('ends the request on an abort', async () => {
        restorer.abortPeerRequests();
        expect((await waiting).kind).to.equal('later');
      });
    });

    it('prefetches nothing for a request that ends after the restorer was closed', async () => {
      own.set(segmentName(1), 'segment 1');
      const request = {
        verb: 'recover',
        file: file(segmentName(1)),
        path: join(place, 'last'),
      } as const;
      const answering = restorer.restore(request, nobodyLeft);
      await restorer.close();
      expect((await answering).kind).to.equal('done');
      await inSpool();
      expect(asked).to.deep.equal([]);
    });

    it('suppresses repeated errors for a standby, but not during archive recovery', async () => {
      peerAnswer = async () => await Promise.resolve('unreachable');
      expect(await restore(segmentName(1))).to.match(
        /^later: the file is not in the local archive/,
      );
      expect(await restore(segmentName(1))).to.equal('later: ');
      expect(await restore(segmentName(1), 'recover')).to.match(
        /^later: the file is not in the local archive/,
      );
    });

    it('does not report a file as absent if the local archive is unreadable', async () => {
      storeFails = true;
      expect(await restore(segmentName(1), 'recover')).to.equal('later: gone!');
      peers.set(segmentName(1), 'from a peer');
      expect(await restore(segmentName(1), 'recover')).to.equal('from a peer');
    });
  });

  describe('the WAL socket and wal-command.sh', () => {
    const script = resolve(__dirname, '../../../manifests/image/wal-command.sh');
    let socket: string;
    let server: Server | null = null;
    let answer: WalRequestHandler;
    let heard: WalRequest[];

    before(async function () {
      if (await hasProgram('socat')) return;
      console.log('    skipped: needs socat');
      this.skip();
    });
    beforeEach(async () => {
      heard = [];
      socket = join(place, 'wal.sock');
      answer = async () => await Promise.resolve(SUCCESS_RESPONSE);
      server = await openWalSocket(socket, async (question, gone) => {
        heard.push(question);
        return await answer(question, gone);
      });
    });
    afterEach(() => void server?.close());

    async function run(
      verb: string,
      name = segmentName(1),
      path = `pg_wal/${segmentName(1)}`,
    ): Promise<{ readonly status: number; readonly words: string }> {
      const child = spawn(script, [socket, verb, name, path], { cwd: place });
      let words = '';
      child.stderr.setEncoding('utf8').on('data', (part: string) => (words += part));
      const [status] = (await once(child, 'close')) as [number];
      return { status, words: words.trim() };
    }

    it('sends an absolute path and exits with status 0', async () => {
      expect(await run('archive')).to.deep.equal({ status: 0, words: '' });
      expect(await run('restore', HISTORY, '/some where/RECOVERYHISTORY')).to.include({
        status: 0,
      });
      const path = join(place, 'pg_wal', segmentName(1));
      expect(heard).to.deep.equal([
        { verb: 'archive', file: file(segmentName(1)), path },
        { verb: 'restore', file: file(HISTORY), path: '/some where/RECOVERYHISTORY' },
      ]);
    });

    const rows: readonly (readonly [string, WalResponse, number])[] = [
      ['archive', createRetryResponse('the volume is full:\nfree disk space'), 1],
      ['archive', SHUTDOWN_RESPONSE, 130],
      ['restore', { kind: 'absent' }, 1],
      ['restore', createRetryResponse('no peer answers'), 1],
      ['restore', SHUTDOWN_RESPONSE, 1],
      ['recover', { kind: 'absent' }, 1],
      ['recover', createRetryResponse('no peer answers'), 130],
      ['recover', SHUTDOWN_RESPONSE, 130],
    ];
    for (const [verb, given, status] of rows) {
      it(`exits with status ${status} if the response to ${verb} is ${given.kind}`, async () => {
        answer = async () => await Promise.resolve(given);
        const words =
          given.kind === 'later'
            ? `${verb} ${segmentName(1)}: ${given.because.replace('\n', ' ')}`
            : '';
        expect(await run(verb)).to.deep.equal({ status, words });
      });
    }

    it('aborts only archive recovery if the instance manager is unreachable', async () => {
      server!.close();
      server = null;
      for (const [verb, status] of [
        ['archive', 1],
        ['restore', 1],
        ['recover', 130],
      ] as const) {
        const end = await run(verb);
        expect(end.status).to.equal(status);
        expect(end.words).to.include(
          `could not get a response from the instance manager at ${socket}`,
        );
      }
    });

    it('rejects invalid WAL file names', async () => {
      for (const name of ['../../etc/passwd', 'base', segmentName(1).toLowerCase() + 'x']) {
        const end = await run('archive', name);
        expect(end.status).to.equal(1);
        expect(end.words).to.include('invalid request');
      }
      expect(heard).to.be.empty;
    });

    it('aborts the handler when the client disconnects', async () => {
      const isGone = new Deferred<void>();
      answer = async (_, gone) => {
        gone.addEventListener('abort', () => isGone.give());
        return await new Promise(() => undefined);
      };
      const child = spawn(script, [socket, 'restore', HISTORY, 'x'], {
        cwd: place,
        detached: true,
      });
      await until(() => heard.length === 1);
      process.kill(-child.pid!, 'SIGKILL');
      await isGone.promise;
    });

    it('replaces a stale socket file', async () => {
      server!.close();
      await writeFile(socket, '');
      server = await openWalSocket(socket, async () => await Promise.resolve(SUCCESS_RESPONSE));
      expect((await run('archive')).status).to.equal(0);
    });
  });
});
