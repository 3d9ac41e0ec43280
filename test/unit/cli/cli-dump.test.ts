import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect } from 'chai';
import { encodeFrame } from '../../../src/adapters/frames';
import { runCli } from '../../../src/cli/main';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { running } from '../../support/world';

const framesOf = (error: string | null): Buffer =>
  Buffer.concat([
    ...['', 'select ', '', '1;\n'].map((text) => encodeFrame('stdout', Buffer.from(text))),
    encodeFrame('stderr', Buffer.from(JSON.stringify({ error, warnings: [] }))),
  ]);

describe('pgswarm dump', () => {
  const situation = running();
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'pgswarm-dump-'))));
  afterEach(() => rmSync(directory, { recursive: true }));

  /** Returns the exit code and the contents of every file. */
  async function dump(frames: Buffer, ...flags: readonly string[]): Promise<readonly unknown[]> {
    const file = join(directory, 'dump.sql');
    writeFileSync(file, 'earlier');
    const readOutput = () =>
      Promise.resolve(Readable.from([...frames].map((byte) => Buffer.of(byte))));
    const ports = portsOf({ ...(await world(situation)), readOutput }, recordingOutput());
    const code = await runCli(['dump', 'orders', '-o', file, ...flags], ports);
    return [
      code,
      ...readdirSync(directory).map((name) => readFileSync(join(directory, name), 'utf8')),
    ];
  }

  it('writes a complete dump, optionally as one transaction', async () => {
    expect(await dump(framesOf(null))).to.deep.equal([0, 'select 1;\n']);
    expect(await dump(framesOf(null), '--transaction', '--table=t')).to.deep.equal([
      0,
      '\\set ON_ERROR_STOP on\nBEGIN;\nselect 1;\nCOMMIT;\n',
    ]);
  });

  it('keeps the earlier file if pg_dump fails, or the stream ends at any byte', async () => {
    expect(await dump(framesOf('no matching tables'))).to.deep.equal([1, 'earlier']);
    for (const length of framesOf(null).keys()) {
      expect(await dump(framesOf(null).subarray(0, length)), `${length} bytes`).to.deep.equal([
        1,
        'earlier',
      ]);
    }
  });
});
