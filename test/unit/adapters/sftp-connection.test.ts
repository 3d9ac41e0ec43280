import { once } from 'node:events';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import sinon from 'sinon';
import { Server, utils } from 'ssh2';
import { SftpConnection } from '../../../src/adapters/stores/sftp-connection';

describe('an SFTP connection', () => {
  it('fails a request that the server does not answer, although the socket is not idle', async () => {
    const key = utils.generateKeyPairSync('ecdsa', { bits: 256 });
    const received = new EventTarget();
    const server = new Server({ hostKeys: [key.private] }, (client) => {
      client.on('error', () => client.end());
      client.on('authentication', (login) => login.accept());
      client.on('session', (accept) =>
        accept().on('sftp', (start) =>
          start().on('STAT', () => received.dispatchEvent(new Event('request'))),
        ),
      );
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const clock = sinon.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      const { port } = server.address() as AddressInfo;
      const location = { host: '127.0.0.1', port, user: 'u', path: '/', hostKey: key.public };
      const connection = new SftpConnection(location, { password: 'p', agent: undefined });
      const reply = connection.request((session, done) => session.stat('/', (e) => done(e)));
      await once(received, 'request');
      clock.tick(30_000);
      expect(await reply.catch(String)).to.include('the server has not replied for 30 s');
      expect(connection.isClosed).to.equal(true);
    } finally {
      clock.restore();
      server.close();
    }
  });
});
