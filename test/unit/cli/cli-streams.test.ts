import { createServer, type Server } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { Duplex } from 'node:stream';
import { expect } from 'chai';
import { createDockerStreamDemuxer } from '../../../src/adapters/frames';
import { formatLogLine } from '../../../src/cli/text/log-lines';
import { getJson } from '../../../src/cli/operator/client';
import { plainTextStyler } from '../../../src/cli/text/output';
import { failureOf } from '../../support/failure';

function frame(stream: number, text: string): Buffer {
  const content = Buffer.from(text);
  const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0]);
  header.writeUInt32BE(content.length, 4);
  return Buffer.concat([header, content]);
}

describe('Docker stream frames', () => {
  const bytes = Buffer.concat([frame(1, 'hello '), frame(2, 'oh'), frame(1, ''), frame(1, 'you')]);

  for (let size = 1; size <= bytes.length; size += 1) {
    it(`are reassembled from chunks of ${size} bytes`, () => {
      const said = { stdout: '', stderr: '' };
      const read = createDockerStreamDemuxer((stream, chunk) => (said[stream] += chunk.toString()));
      for (let at = 0; at < bytes.length; at += size) read(bytes.subarray(at, at + size));
      expect(said).to.deep.equal({ stdout: 'hello you', stderr: 'oh' });
    });
  }
});

describe('log lines', () => {
  for (const [name, line, expected] of [
    [
      'a pgswarm line without its constant fields',
      '{"level":"info","message":"started","timestamp":"T","cluster":"orders","server":"pg1","port":5432}',
      'T  started  port=5432',
    ],
    ['plain text unchanged', 'PANIC: no space', 'PANIC: no space'],
    ['unrelated JSON unchanged', '{"a":1}', '{"a":1}'],
    ['invalid JSON unchanged', '{"message":', '{"message":'],
  ] as const) {
    it(`shows ${name}`, () => expect(formatLogLine(line, plainTextStyler)).to.equal(expected));
  }
});

describe('operator client', () => {
  let server: Server;
  let answer: { status: number; text: string } | 'hang up' = 'hang up';

  before((done) => {
    server = createServer((request, response) => {
      if (answer === 'hang up') request.socket.destroy();
      else response.writeHead(answer.status).end(answer.text);
    }).listen(0, '127.0.0.1', done);
  });
  after((done) => void server.close(done));

  const ask = (): Promise<unknown> =>
    getJson(connect((server.address() as AddressInfo).port, '127.0.0.1'), '/v1/clusters');

  it('returns the parsed response', async () => {
    answer = { status: 200, text: '["orders"]' };
    expect(await ask()).to.deep.equal(['orders']);
  });

  it("passes on the operator's error message", async () => {
    answer = { status: 404, text: '{"message":"there is no cluster x","code":"UnknownCluster"}' };
    const error = await failureOf(ask());
    expect(error).to.include({ code: 'UnknownCluster', message: 'there is no cluster x' });
  });

  it('reports a response that is not JSON', async () => {
    answer = { status: 502, text: '<html>' };
    expect((await failureOf(ask())).message).to.match(/invalid JSON \(HTTP status 502\)/);
  });

  it('explains a socket that is not listening, and passes on other tunnel errors', async () => {
    const failWith = async (cause: string): Promise<string> => {
      const text = `2026/12/28 15:15:50 socat[13] E connect(, AF=1 "/run/a.sock", 28): ${cause}`;
      const tunnel = new Duplex({
        read: () => undefined,
        write: (_chunk, _encoding, done) => done(new Error(text)),
      });
      return (await failureOf(getJson(tunnel, '/'))).message;
    };
    for (const cause of ['No such file or directory', 'Connection refused']) {
      expect(await failWith(cause)).to.include(
        'operator: it is not listening and may be restarting.',
      );
    }
    expect(await failWith('Permission denied')).to.include('Permission denied');
  });

  it("explains Docker's error text in place of a response", async () => {
    const tunnel: Duplex = new Duplex({
      read: () => undefined,
      write: (_chunk, _encoding, done) => {
        tunnel.push('OCI runtime exec failed: the container has stopped\r\n');
        done();
      },
    });
    expect((await failureOf(getJson(tunnel, '/'))).message).to.include('may be restarting');
  });

  it('reports a connection failure with a hint', async () => {
    answer = 'hang up';
    expect((await failureOf(ask())).message).to.match(
      /Could not reach the operator: socket hang up.*docker service ps/,
    );
  });
});
