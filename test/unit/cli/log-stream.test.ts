/** A service log may never end, because the manager waits even for unreachable nodes. */
import { PassThrough } from 'node:stream';
import { expect } from 'chai';
import {
  readCheckedLog,
  readServiceLog,
  streamServiceLog,
} from '../../../src/cli/operator/log-stream';
import { type CliPorts } from '../../../src/cli/ports';

const frame = (text: string | Buffer): Buffer => {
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

  it('ends with the newest lines of all containers', async () => {
    const at = (second: number): string => `{"timestamp":"2026-01-01T00:00:0${second}Z"}`;
    const stream = new PassThrough();
    stream.end(frame(`${[at(4), 'a stack trace', at(5), at(1), at(2)].join('\n')}\n`));
    const ports = {
      connect: () => ({ serviceLog: () => Promise.resolve(stream) }),
      signal: new AbortController().signal,
    } as unknown as CliPorts;
    expect(await readServiceLog(ports, 'pg1', 4)).to.deep.equal([
      at(2),
      at(4),
      'a stack trace',
      at(5),
    ]);
  });

  it('is split into lines correctly even if a frame ends inside a character', async () => {
    const stream = new PassThrough();
    for (const byte of Buffer.from('grün\nblau')) stream.write(frame(Buffer.from([byte])));
    stream.end();
    expect((await read(stream)).lines).to.deep.equal(['grün', 'blau']);
  });

  for (const [name, seconds, count] of [
    ['has a warning if Docker stops at a damaged line', [1, 2], 1],
    ['has no warning if it ends with the last line', [1, 2, 5], 0],
    ['has no warning if it has grown meanwhile', [6, 7], 0],
  ] as const) {
    it(name, async () => {
      const at = (second: number): string => `{"timestamp":"2026-01-01T00:00:0${second}Z"}`;
      const notes: string[] = [];
      const serviceLog = (_: string, { tail }: { tail: number }): Promise<PassThrough> =>
        Promise.resolve(
          new PassThrough().end(frame((tail === 1 ? [5] : seconds).map(at).join('\n'))),
        );
      const ports = {
        connect: () => ({ serviceLog }),
        signal: new AbortController().signal,
        output: { note: (text: string) => void notes.push(text) },
      } as unknown as CliPorts;
      expect(await readCheckedLog(ports, 'pg1', 100)).to.deep.equal(seconds.map(at));
      expect(notes).to.have.length(count);
      for (const note of notes) expect(note).to.match(/beyond \S+:02Z, .* until \S+:05Z/);
    });
  }

  it('has no warning if it is complete', async () => {
    const stream = new PassThrough();
    stream.end(frame('all\n'));
    expect(await read(stream)).to.deep.equal({ lines: ['all'], notes: [] });
  });
});
