/**
 * Tests the watchdog with dummy processes that run in the data directory in place of PostgreSQL.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { totalSuspendedMs } from '../../src/adapters/clock';
import { startWatchdog, type Watchdog } from '../../src/instance/lease/guard';
import { LOADER } from '../support/loader';

const log = createLogger({ silent: true });

describe('guard', () => {
  const started: ChildProcess[] = [];
  // Each test has its own directory, because the previous watchdog may still be scanning for
  // processes.
  let directory: string;
  let guard: Watchdog;
  let onReady: () => void = () => undefined;

  const ready = async (): Promise<void> => {
    if (!guard.isAlive) await new Promise<void>((resolve) => (onReady = resolve));
  };

  function start(cwd: string): ChildProcess {
    const child = spawn('sleep', ['1000'], { cwd, detached: true, stdio: 'ignore' });
    started.push(child);
    return child;
  }

  /** Waits until the process is killed, and returns the time. */
  async function killed(child: ChildProcess): Promise<number> {
    const [, signal] = (await once(child, 'exit')) as [unknown, unknown];
    expect(signal).to.equal('SIGKILL');
    return performance.now();
  }

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'pgswarm-guard-'));
    guard = startWatchdog({ directory, log, onEnd: () => undefined, onReady: () => onReady() });
    expect(guard.isAlive).to.equal(false);
    await ready();
  });

  afterEach(() => {
    guard.close();
    expect(guard.isAlive).to.equal(false);
    for (const child of started.splice(0)) child.kill('SIGKILL');
    rmSync(directory, { recursive: true });
  });

  it('kills only processes in the data directory, at the most recent deadline', async () => {
    const [inside, elsewhere] = [start(directory), start(tmpdir())];
    const deadlineMs = performance.now() + 400;
    guard.hold(performance.now() + 100);
    guard.hold(deadlineMs);
    expect(await killed(inside)).to.be.at.least(deadlineMs);
    expect(elsewhere.signalCode).to.equal(null);
  });

  it('cancels the deadline on release', async () => {
    const child = start(directory);
    guard.hold(performance.now() + 100);
    guard.release();
    const deadlineMs = performance.now() + 400;
    // Commands are processed in order, so the first deadline no longer applies.
    setTimeout(() => guard.hold(deadlineMs), 200);
    expect(await killed(child)).to.be.at.least(deadlineMs);
  });

  it('ignores an infinite deadline', async () => {
    const child = start(directory);
    guard.hold(Infinity);
    const deadlineMs = performance.now() + 200;
    setTimeout(() => guard.hold(deadlineMs), 100);
    expect(await killed(child)).to.be.at.least(deadlineMs);
  });

  it('counts time during which the machine was suspended', async () => {
    const child = start(directory);
    const program = require.resolve('../../src/instance/lease/guard-process');
    const own = spawn(process.execPath, [...LOADER, program, directory, String(process.pid)], {
      stdio: ['pipe', 'ignore', 'inherit'],
    });
    started.push(own);
    // The deadline is one minute away, but the machine has since been suspended for two minutes.
    const inAMinute = process.hrtime.bigint() + 60_000_000_000n;
    own.stdin.write(`hold ${inAMinute} ${Math.round(totalSuspendedMs()) - 120_000}\n`);
    await killed(child);
  });

  it('kills immediately each time it receives an expired deadline', async () => {
    for (const deadlineMs of [0, 0, -Infinity]) {
      const child = start(directory);
      guard.hold(deadlineMs);
      await killed(child);
      guard.release();
    }
  });
});
