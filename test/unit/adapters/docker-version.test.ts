import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { chooseApiVersion } from '../../../src/adapters/swarm/api-version';
import { Docker } from '../../../src/adapters/swarm/docker';
import { failureOf } from '../../support/failure';

describe('the Docker API version', () => {
  let server: Server;
  let minimum: string | null;
  let asked: string[];

  /** Starts a fake engine that enforces its minimum API version. */
  const docker = async (): Promise<Docker> => {
    server = createServer(({ url = '' }, response) => {
      asked.push(url);
      const [, version] = /^\/v([\d.]+)\//.exec(url) ?? [];
      const refuse = (code: number, message: string): void =>
        void response.writeHead(code).end(JSON.stringify({ message }));
      if (url.startsWith('/version')) {
        if (minimum === null) refuse(403, 'not for you');
        else response.end(JSON.stringify({ MinAPIVersion: minimum }));
      } else if (version !== (minimum === '1.44' ? '1.44' : '1.41')) {
        refuse(400, `client version ${version} is too old`);
      } else response.end('{"ok":true}');
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    return new Docker({ address: `tcp://127.0.0.1:${port}`, certificates: null });
  };

  beforeEach(() => (asked = []));
  afterEach(() => server.close());

  for (const [who, version] of [
    ['an engine that has dropped older versions', '1.44'],
    ['an engine that supports older versions', '1.24'],
    ['a proxy that blocks the version request', null],
  ] as const) {
    it(`is negotiated once with ${who}`, async () => {
      minimum = version;
      const connection = await docker();
      expect(await connection.get('/info')).to.deep.equal({ ok: true });
      expect(await connection.get('/nodes')).to.deep.equal({ ok: true });
      expect(asked.filter((url) => url.startsWith('/version'))).to.have.length(1);
    });
  }

  it('is negotiated again if the daemon was unreachable', async () => {
    minimum = '1.44';
    const connection = await docker();
    const { port } = server.address() as AddressInfo;
    server.close();
    await once(server, 'close');
    const error = await failureOf(connection.get('/info'));
    expect(error.message).to.include('/info');
    await docker();
    const again = server;
    again.close();
    await once(again, 'close');
    again.listen(port, '127.0.0.1');
    await once(again, 'listening');
    expect(await connection.get('/info')).to.deep.equal({ ok: true });
  });

  it('is the oldest version that both sides support', () => {
    expect(['1.24', '1.41', '1.44', '2.0', undefined, 'new'].map(chooseApiVersion)).to.deep.equal([
      ...['1.41', '1.41', '1.44', '2.0', '1.41', '1.41'],
    ]);
  });
});
