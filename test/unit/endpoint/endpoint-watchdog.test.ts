import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { LOADER } from '../../support/loader';

describe("the endpoint's watchdog", function () {
  this.timeout(60_000);
  let child: ChildProcess;

  /** Runs `code` in a watched process. The output ends only when the watchdog has exited too. */
  async function run(code: string, maxMissed: number): Promise<readonly unknown[]> {
    const module = JSON.stringify(join(__dirname, '../../../src/endpoint/hang-watchdog'));
    const start = `require(${module}).startHangWatchdog(console, { intervalMs: 50, maxMissed: ${maxMissed} })`;
    child = spawn(process.execPath, [...LOADER, '-e', `${start}; ${code}`]);
    const [exit, output] = await Promise.all([once(child, 'exit'), text(child.stderr!)]);
    return [...(exit as readonly unknown[]), output.includes('not responding')];
  }

  afterEach(() => child.kill('SIGKILL'));

  it('kills a process whose event loop is blocked', async () => {
    const block = 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)';
    expect(await run(block, 3)).to.deep.equal([null, 'SIGKILL', true]);
  });

  it('leaves a responsive process alone, and exits with it', async () => {
    expect(await run('setTimeout(() => undefined, 2000)', 20)).to.deep.equal([0, null, false]);
  });
});
