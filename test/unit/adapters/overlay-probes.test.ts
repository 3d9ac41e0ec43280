import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { ProbeSocket } from '../../../src/adapters/control/overlay-probes';
import { type Probe } from '../../../src/core/availability/overlay/links';

const [OLD, NEW, FOREIGN] = ['old', 'new', 'foreign'].map((text) => Buffer.from(text));
const probe = (heardAgeMs: number): Probe => ({
  isFullSize: true,
  links: { '127.0.0.2': { failure: null, heardAgeMs, workedAgeMs: null } },
});

describe('the probes between operators', () => {
  const listener = createSocket('udp4');
  const sockets: ProbeSocket[] = [];
  before((done) => void listener.bind(0, '127.0.0.1', done));
  afterEach(() => sockets.splice(0).forEach((socket) => socket.close()));
  after(() => listener.close());

  function open(
    host: string,
    keys: readonly Buffer[],
    onProbe: (...args: unknown[]) => void = () => undefined,
  ): ProbeSocket {
    const log = createLogger({ silent: true });
    const { port } = listener.address();
    const socket = new ProbeSocket({ host, port, mtu: 1450, keys: () => keys, onProbe, log });
    sockets.push(socket);
    return socket;
  }

  it('fill a packet exactly', async () => {
    open('127.0.0.2', [OLD!]).send('127.0.0.1', probe(1));
    const [data] = (await once(listener, 'message')) as [Buffer];
    expect(data.length + 28).to.equal(1450);
  });

  it('are accepted during a key rotation, but not with a foreign key', async () => {
    const first = new Promise((resolve) => open('127.0.0.2', [OLD!], (...args) => resolve(args)));
    open('127.0.0.3', [FOREIGN!]).send('127.0.0.2', probe(1));
    open('127.0.0.4', [NEW!, OLD!]).send('127.0.0.2', probe(2));
    expect(await first).to.deep.equal(['127.0.0.4', probe(2)]);
  });

  it('count a refused connection as proof that the network works', async () => {
    expect(await open('127.0.0.2', [OLD!]).isReachable('127.0.0.5')).to.equal(true);
  });
});
