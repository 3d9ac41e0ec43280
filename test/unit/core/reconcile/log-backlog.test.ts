import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect } from 'chai';

/** A corked stream buffers its output, as a pipe without a reader does. */
const SCRIPT = `
  const log = require('./src/adapters/log').createLog({});
  process.stdout.cork();
  for (let line = 0; line < 400; line += 1) log.error('x'.repeat(50_000));
  setImmediate(() => {
    process.stdout.write('', () => log.error('resumed'));
    process.stdout.uncork();
  });`;

describe('the log', () => {
  it('drops and counts lines while its reader is blocked', async () => {
    const args = ['-r', './test/support/typescript.cjs', '-e', SCRIPT];
    const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: Infinity });
    const lines = stdout.trimEnd().split('\n');
    const { droppedLines } = JSON.parse(lines.pop()!) as { droppedLines: number };
    expect(lines.length).to.be.within(100, 200);
    expect(lines.length + droppedLines).to.equal(400);
  }).timeout(60_000);
});
