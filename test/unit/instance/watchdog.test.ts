/**
 * Tests the watchdog with dummy processes that run in the data directory in place of PostgreSQL.
 */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { totalSuspendedMs } from '../../../src/adapters/clock';
import { Postmaster } from '../../../src/adapters/postgres/postmaster';
import { startWatchdog, type Watchdog } from '../../../src/instance/lease/watchdog';
import { LOADER } from '../../support/loader';

const log = createLogger({ silent: true });

describe('watchdog', () => {
  const started: ChildProcess[] = [];
  // Each test has its own directory, because the previous watchdog may still be scanning for
  // processes.
  let directory: string;
  let watchdog: Watchdog;
  let onReady: () => void = () => undefined;

  const ready = async (): Promise<void> => {
    if (!watchdog.isAlive) await new Promise<void>((resolve) => (onReady = resolve));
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
    directory = mkdtempSync(join(tmpdir(), 'pgswarm-watchdog-'));
    watchdog = startWatchdog({ directory, log, onEnd: () => undefined, onReady: () => onReady() });
    expect(watchdog.isAlive).to.equal(false);
    await ready();
  });

  afterEach(() => {
    watchdog.close();
    expect(watchdog.isAlive).to.equal(false);
    for (const child of started.splice(0)) child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  });

  it('kills only processes in the data directory, at the most recent deadline', async () => {
    const [inside, elsewhere] = [start(directory), start(tmpdir())];
    const deadlineMs = performance.now() + 400;
    watchdog.setDeadline(performance.now() + 100);
    watchdog.setDeadline(deadlineMs);
    expect(await killed(inside)).to.be.at.least(deadlineMs);
    expect(elsewhere.signalCode).to.equal(null);
  });

  it('kills while a read of postmaster.pid would block', async () => {
    execFileSync('mkfifo', [join(directory, 'postmaster.pid')]);
    const child = start(directory);
    watchdog.setDeadline(0);
    await killed(child);
  });

  it('kills if the data directory can no longer be resolved', async () => {
    const child = start(directory);
    rmdirSync(directory);
    watchdog.setDeadline(0);
    await killed(child);
  });

  it('kills a postmaster that was started through a symbolic link that is now gone', async () => {
    const target = join(directory, 'real data');
    const link = join(directory, 'link');
    watchdog.close();
    watchdog = startWatchdog({ directory: link, log, onEnd: () => undefined });
    mkdirSync(target);
    symlinkSync(target, link);
    const script = '#!/bin/sh\necho started\nexec sleep 60\n';
    writeFileSync(join(directory, 'postgres'), script, { mode: 0o700 });
    const onLog = (): void => {
      rmSync(link);
      watchdog.setDeadline(0);
    };
    const postmaster = new Postmaster({ directory: link, binDirectory: directory, onLog });
    expect(await postmaster.exited).to.deep.equal({ code: null, signal: 'SIGKILL' });
  });

  it('cancels the deadline on release', async () => {
    const child = start(directory);
    watchdog.setDeadline(performance.now() + 100);
    watchdog.release();
    const deadlineMs = performance.now() + 400;
    // Commands are processed in order, so the first deadline no longer applies.
    setTimeout(() => watchdog.setDeadline(deadlineMs), 200);
    expect(await killed(child)).to.be.at.least(deadlineMs);
  });

  it('ignores an infinite deadline', async () => {
    const child = start(directory);
    watchdog.setDeadline(Infinity);
    const deadlineMs = performance.now() + 200;
    setTimeout(() => watchdog.setDeadline(deadlineMs), 100);
    expect(await killed(child)).to.be.at.least(deadlineMs);
  });

  it('counts time during which the machine was suspended', async () => {
    const child = start(directory);
    const program = require.resolve('../../../src/instance/lease/watchdog-process');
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
      watchdog.setDeadline(deadlineMs);
      await killed(child);
      watchdog.release();
    }
  });
});
