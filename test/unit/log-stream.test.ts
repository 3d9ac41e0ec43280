/** A service log may never end, because the manager waits even for unreachable nodes. */
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import { streamServiceLog } from '../../src/cli/operator/log-stream';
import { type CliPorts } from '../../src/cli/ports';

const frame = (text: string): Buffer => {
  const header = Buffer.alloc(8);
  header[0] = 1;
  header.writeUInt32BE(Buffer.byteLength(text), 4);
  return Buffer.concat([header, Buffer.from(text)]);
};

async function read(stream: PassThrough): Promise<{ lines: string[]; notes: string[] }> {
  const lines: string[] = [];
  const notes: string[] = [];
  const ports = {
    connect: () => ({ serviceLog: () => Promise.resolve(stream) }),
    signal: new AbortController().signal,
    output: { note: (text: string) => void notes.push(text) },
  } as unknown as CliPorts;
  const options = { isFollowed: false, tail: 10, idleTimeoutMs: 50 };
  await streamServiceLog(ports, 'pgswarm-orders-pg1', options, (line) => void lines.push(line));
  return { lines, notes };
}

describe("a service's log", () => {
  it('returns the received lines with a warning if a node does not respond', async () => {
    const stream = new PassThrough();
    stream.write(frame('first\nsecond'));
    expect(await read(stream)).to.deep.equal({
      lines: ['first', 'second'],
      notes: ['pgswarm-orders-pg1: The log may be incomplete because a node did not respond.'],
    });
  });

  it('has no warning if it is complete', async () => {
    const stream = new PassThrough();
    stream.end(frame('all\n'));
    expect(await read(stream)).to.deep.equal({ lines: ['all'], notes: [] });
  });
});
