import { expect } from 'chai';
import { execFileSync } from 'node:child_process';

/** The measurement belongs to the process, so the test needs a new one. */
const SCRIPT = `
  const delay = require('./src/adapters/metrics/event-loop-delay');
  const before = delay.maxEventLoopDelaySeconds();
  delay.monitorEventLoopDelay();
  setTimeout(() => setImmediate(() => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500);
    setTimeout(() => console.log(JSON.stringify([before, delay.maxEventLoopDelaySeconds()])), 10);
  }), 150);`;

describe('the event loop delay', () => {
  it('is unknown until measured, and then shows a blocked process in seconds', () => {
    const options = ['-r', './test/support/typescript.cjs', '-e', SCRIPT];
    const output = execFileSync(process.execPath, options, { encoding: 'utf8' });
    const [before, after] = JSON.parse(output) as [null, number];
    expect(before).to.equal(null);
    expect(after).to.be.within(0.39, 60);
  }).timeout(60_000);
});
