import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo } from 'node:net';
import { expect } from 'chai';
import { Docker } from '../../../src/adapters/swarm/docker';
import { createSwarmStore } from '../../../src/adapters/swarm/store';
import { RECORD_PAYLOAD_LABEL } from '../../../src/core/base/names';
import { failureOf } from '../../support/failure';

const LEADERLESS = 'The swarm does not have a leader.';
const CONFIG = {
  ID: 'c1',
  Version: { Index: 7 },
  Spec: { Name: 'pgswarm.spec.orders', Labels: { [RECORD_PAYLOAD_LABEL]: '{"generation":3}' } },
};

describe('a record that Docker reports as not found', () => {
  let server: Server;
  let list: readonly unknown[] | null;

  before(async () => {
    server = createServer(({ url = '' }, response) => {
      if (url.startsWith('/version')) response.end('{}');
      else if (/\/configs\/pgswarm/.test(url)) {
        response.writeHead(404).end('{"message":"config pgswarm.spec.orders not found"}');
      } else if (list === null) response.writeHead(503).end(`{"message":"${LEADERLESS}"}`);
      else response.end(JSON.stringify(list));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
  });
  after(() => server.close());

  const read = async (): Promise<unknown> => {
    const { port } = server.address() as AddressInfo;
    const docker = new Docker({ address: `tcp://127.0.0.1:${port}`, certificates: null });
    return await createSwarmStore(docker).read('pgswarm.spec.orders');
  };

  it('is absent if the listing does not contain it either', async () => {
    list = [{ ...CONFIG, Spec: { Name: 'pgswarm.spec.orders-eu' } }];
    expect(await read()).to.equal(null);
  });

  it('causes a transient error during a Swarm leader election', async () => {
    list = null;
    expect(await failureOf(read())).to.include({ kind: 'transient', code: 'SwarmWithoutLeader' });
  });

  it('is read from the listing if it appears there', async () => {
    list = [CONFIG];
    expect(await read()).to.deep.include({ version: 7, value: { generation: 3 } });
  });
});

describe('unreadable records', () => {
  const configs = [
    { ...CONFIG, Spec: { Name: 'a', Labels: { [RECORD_PAYLOAD_LABEL]: '{"formatVersion":2}' } } },
    { ...CONFIG, Spec: { Name: 'b', Labels: { [RECORD_PAYLOAD_LABEL]: 'broken' } } },
    {
      ...CONFIG,
      Spec: { Name: 'c', Labels: { [RECORD_PAYLOAD_LABEL]: '{"formatVersion":1,"a":1}' } },
    },
  ];
  const docker = {
    get: (path: string) =>
      Promise.resolve(
        path === '/configs' ? configs : configs.find((c) => path.endsWith(c.Spec.Name)),
      ),
  } as unknown as Docker;

  it('are still listed', async () => {
    const records = await createSwarmStore(docker).list();
    expect(records.map(({ name, value }) => [name, value])).to.deep.equal([
      ['a', null],
      ['b', null],
      ['c', { a: 1 }],
    ]);
  });

  it('cause a specific error when read individually', async () => {
    const store = createSwarmStore(docker);
    expect(await failureOf(store.read('a'))).to.include({ code: 'FormatTooNew' });
    expect(await failureOf(store.read('b'))).to.include({ code: 'RecordBroken' });
  });
});
