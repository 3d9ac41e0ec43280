/** Verifies that no PostgreSQL process survives the watchdog or fencing. */
import { existsSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import {
  MIN_CLOCK_DRIFT_ALLOWANCE_MS,
  SIGKILL_MARGIN_MS,
} from '../../src/core/availability/failover/lease';
import { lagBytes } from '../support/wal-distance';
import { WATCHDOG_DELAY_MS } from '../../src/instance/lease/lease-keeper';
import { failureOf } from '../support/failure';
import { type BareManager, type Call } from './support/bare-manager';
import { BareServer, signal, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const SESSIONS = 20;
/** How long to wait before concluding that an event did not happen. */
const MARGIN_MS = 300;
/** The shortest time from the watchdog's deadline until another server may be promoted. */
const LEASE_LEFT_MS = SIGKILL_MARGIN_MS + MIN_CLOCK_DRIFT_ALLOWANCE_MS - WATCHDOG_DELAY_MS;
/** A deadline that does not pass during a test. */
const NEVER_MS = 3_600_000;
const FAST_SHUTDOWN_FAILED = 'Fast shutdown timed out during fencing';
const KILLED = 'Immediate shutdown timed out during fencing';

describe('watchdog and fence', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer | null = null;
  let manager: BareManager;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
  });

  beforeEach(async () => {
    manager = await bare().manager();
  });

  afterEach(async function () {
    if (server === null) return;
    await server.end(manager);
    rmSync(join(server.directory, 'standby.signal'), { force: true });
    if (this.currentTest?.isFailed() === true) console.log(manager.log);
  });

  after(() => server?.remove());

  describe('the watchdog', () => {
    it('kills all processes at the deadline, including a busy orphaned backend', async () => {
      await manager.call({ kind: 'start' });
      const orphan = await bare().busyBackend();
      const deadlineMs = await held(3000);
      // Freeze the instance manager, or it would clean up before the watchdog does.
      manager.signal('SIGSTOP');
      process.kill(bare().postmasterPid, 'SIGKILL');
      await sleep(MARGIN_MS);
      expect(bare().processes).to.include(orphan);
      await expectGoneAfter(deadlineMs);
    });

    it('kills PostgreSQL before the lease expires, and then an unresponsive instance manager', async () => {
      await manager.call({ kind: 'start' });
      await bare().write(SESSIONS);
      const deadlineMs = await held(300);
      const watchdogPid = manager.watchdogPid;
      manager.signal('SIGSTOP');
      const goneAtMs = await bare().gone();
      expect(await manager.ended()).to.equal('SIGKILL');
      await until(() => !existsSync(`/proc/${watchdogPid}`));
      expect(manager.log).to.include('the instance manager was unresponsive');
      expect(goneAtMs - deadlineMs, 'ms after the deadline').to.be.within(0, LEASE_LEFT_MS);
    });

    it('does not kill a responsive instance manager', async () => {
      await manager.call({ kind: 'start' });
      const deadlineMs = await held(100);
      await expectGoneAfter(deadlineMs);
      await manager.until(({ report }) => report.state === 'stopped');
      await sleep(1500);
      expect(manager.log).to.include('The watchdog killed PostgreSQL');
      // The watchdog must also cover the next PostgreSQL process.
      await manager.call({ kind: 'start' });
      await held(100);
      await bare().gone();
    });

    for (const { name, change } of [
      { name: 'a deadline that was moved', change: { kind: 'hold', inMs: NEVER_MS } },
      { name: 'a release', change: { kind: 'release' } },
    ] satisfies readonly { readonly name: string; readonly change: Call }[]) {
      it(`honours ${name}`, async () => {
        await manager.call({ kind: 'start' });
        await Promise.all([held(200), manager.call(change)]);
        await sleep(200 + MARGIN_MS);
        // These processes would be gone if the watchdog had acted on the first deadline.
        expect(bare().processes).not.to.be.empty;
        const deadlineMs = await held(200);
        await expectGoneAfter(deadlineMs);
      });
    }

    it('honours a deadline that was moved just before a freeze', async () => {
      await manager.call({ kind: 'start' });
      const watchdogPid = manager.watchdogPid;
      await held(300);
      process.kill(watchdogPid, 'SIGSTOP');
      await held(NEVER_MS);
      await sleep(300 + MARGIN_MS);
      process.kill(watchdogPid, 'SIGCONT');
      await sleep(MARGIN_MS);
      expect(bare().processes).not.to.be.empty;
      const deadlineMs = await held(100);
      await expectGoneAfter(deadlineMs);
    });

    it('kills PostgreSQL but not the instance manager after a freeze that outlasts the deadline', async () => {
      for (let round = 1; round <= 3; round += 1) {
        await manager.call({ kind: 'start' });
        await bare().write(SESSIONS);
        await held(300);
        const frozen = [manager.pid, manager.watchdogPid, ...bare().processes];
        for (const pid of frozen) signal(pid, 'SIGSTOP');
        await sleep(2000);
        for (const pid of frozen.toReversed()) signal(pid, 'SIGCONT');
        await bare().gone();
        await manager.until(({ report }) => report.state === 'stopped');
      }
    });

    it('kills PostgreSQL and exits when the instance manager dies', async () => {
      await manager.call({ kind: 'start' });
      await bare().write(SESSIONS);
      const watchdogPid = manager.watchdogPid;
      manager.signal('SIGKILL');
      await bare().gone();
      await until(() => !existsSync(`/proc/${watchdogPid}`));
    });

    it('keeps the deadline after being restarted', async () => {
      await manager.call({ kind: 'start' });
      const deadlineMs = await held(10_000);
      process.kill(manager.watchdogPid, 'SIGKILL');
      await manager.until(({ hasWatchdog }) => !hasWatchdog);
      await manager.until(({ hasWatchdog }) => hasWatchdog);
      expect(bare().processes).not.to.be.empty;
      await expectGoneAfter(deadlineMs);
    });

    it('exits on request without killing PostgreSQL', async () => {
      await manager.call({ kind: 'start' });
      const watchdogPid = manager.watchdogPid;
      await Promise.all([held(200), manager.call({ kind: 'leave' })]);
      await until(() => !existsSync(`/proc/${watchdogPid}`));
      await sleep(200);
      const left = bare().processes;
      expect(left).not.to.be.empty;
      for (const pid of left) signal(pid, 'SIGKILL');
    });

    it("spares unrelated processes and a user's shell in the data directory", async () => {
      await manager.call({ kind: 'start' });
      const shell = bare().help('script', [
        '-qec',
        `cd ${bare().directory} && exec sleep 1000`,
        '/dev/null',
      ]);
      const other = bare().help('sleep', ['1000']);
      // Check the shell rather than its parent `script`, which has a different working directory.
      await until(() => worksIn(childOf(shell.pid), bare().directory));
      await held(100);
      await bare().gone();
      expect(worksIn(childOf(shell.pid), bare().directory)).to.equal(true);
      expect(other.exitCode ?? other.signalCode).to.equal(null);
    });
  });

  function bare(): BareServer {
    if (server === null) throw new Error('there is no server');
    return server;
  }

  /** Sets the deadline and returns a lower bound for it on this process's clock. */
  async function held(inMs: number): Promise<number> {
    const nowMs = performance.now();
    await manager.call({ kind: 'hold', inMs });
    return nowMs + inMs;
  }

  async function expectGoneAfter(deadlineMs: number): Promise<void> {
    expect(await bare().gone()).to.be.at.least(deadlineMs);
  }

  describe('fencing', () => {
    it('shuts down a running server cleanly and can be called twice', async () => {
      await manager.call({ kind: 'start' });
      expect(manager.last?.mayWrite).to.equal(true);
      await bare().write(SESSIONS);
      const call = fence(NEVER_MS, NEVER_MS);
      await Promise.all([manager.call(call), manager.call(call)]);
      expectFenced();
      const { report } = await manager.until(({ report: { state } }) => state === 'stopped');
      expect(report).to.have.nested.property('control.clusterState', 'shut down');
      expect(manager.log).not.to.include('PostgreSQL exited unexpectedly');
    });

    it('does not wait for an unresponsive standby', async () => {
      await manager.call({ kind: 'start' });
      await bare().silentStandby();
      await expectEscalation(fence(600, NEVER_MS), FAST_SHUTDOWN_FAILED);
    });

    it('interrupts a slow normal shutdown', async () => {
      await manager.call({ kind: 'start' });
      await bare().silentStandby();
      const stopped = manager.call({ kind: 'stop', fastMs: NEVER_MS });
      await manager.until(({ report }) => report.state === 'stopping');
      await expectEscalation(fence(300, NEVER_MS), FAST_SHUTDOWN_FAILED);
      await stopped;
    });

    it('kills a postmaster that does not respond to signals', async () => {
      await manager.call({ kind: 'start' });
      signal(bare().postmasterPid, 'SIGSTOP');
      await expectEscalation(fence(200, 400), KILLED);
    });

    it('kills immediately if the deadlines have passed', async () => {
      await manager.call({ kind: 'start' });
      await manager.call(fence(-200, -100));
      expectFenced();
      expect(manager.log).to.include('killing all PostgreSQL processes');
    });

    it('aborts crash recovery after reporting the amount of WAL to replay', async () => {
      await manager.call({ kind: 'start' });
      bare().sql('create table if not exists filled as select generate_series(1, 3000000) as n');
      const redo = bare().sql('select redo_lsn from pg_control_checkpoint()');
      const expected = lagBytes(bare().sql('select pg_current_wal_insert_lsn()'), redo);
      bare().processes.forEach((pid) => signal(pid, 'SIGKILL'));
      await manager.until(({ report }) => report.state === 'stopped');
      const failure = failureOf(manager.call({ kind: 'start' }));
      const { report, mayWrite } = await manager.until((seen) => seen.report.state === 'starting');
      if (report.state !== 'starting') throw new Error('not starting');
      console.log(`      to recover: ${report.recoveryBytes} of ${expected} bytes`);
      expect(report.recoveryBytes).to.be.within(expected * 0.95, expected * 1.05);
      expect(mayWrite).to.equal(true);
      await manager.call(fence(300, 600));
      expectFenced();
      expect((await failure).code).to.equal('LeaseEnded');
    });

    it('cancels a pending start and rejects new starts while in progress', async () => {
      const early = failureOf(manager.call({ kind: 'start' }));
      await manager.call(fence(1000, 2000));
      expect((await early).code).to.equal('LeaseEnded');
      expectFenced();

      await manager.call({ kind: 'start' });
      await bare().silentStandby();
      const fenced = manager.call(fence(400, 1000));
      const late = failureOf(manager.call({ kind: 'start' }));
      expect((await late).code).to.equal('LeaseEnded');
      await fenced;
      expectFenced();
    });

    it('aborts a promotion', async () => {
      writeFileSync(join(bare().directory, 'standby.signal'), '');
      await manager.call({ kind: 'start' });
      expect(manager.last).to.deep.include({ mayWrite: false });
      const seen = manager.history.length;
      const failure = failureOf(manager.call({ kind: 'promote' }));
      await manager.call(fence(500, 1000));
      expectFenced();
      expect((await failure).code).to.be.oneOf(['LeaseEnded', 'Unexpected']);
      expect(manager.history.slice(seen).some(({ mayWrite }) => mayWrite)).to.equal(true);
    });

    it('does nothing if PostgreSQL is not running', async () => {
      await manager.call(fence(1000, 2000));
      expectFenced();
    });
  });

  const fence = (quitInMs: number, killInMs: number): Call => ({
    kind: 'fence',
    quitInMs,
    killInMs,
  });

  /** `fencing-deadlines.test.ts` checks the time of each step. */
  async function expectEscalation(call: Call, message: string): Promise<void> {
    await manager.call(call);
    expectFenced();
    await until(() => manager.log.includes(message));
  }

  function expectFenced(): void {
    expect(bare().processes).to.deep.equal([]);
    expect(manager.last?.mayWrite ?? false).to.equal(false);
  }
});

function childOf(parent: number | undefined): number {
  const children = readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8');
  return Number.parseInt(children, 10);
}

function worksIn(pid: number, path: string): boolean {
  try {
    return readlinkSync(`/proc/${pid}/cwd`) === path;
  } catch {
    return false;
  }
}
