import { Resolver } from 'node:dns/promises';
import { expect } from 'chai';
import sinon from 'sinon';
import { PeerClient } from '../../../../src/adapters/control/peer-client';
import { serverHostName, serverOfHostName } from '../../../../src/core/base/names';

describe("a server's host name", () => {
  afterEach(() => sinon.restore());

  it("is resolved only on the cluster's network", async () => {
    const resolve = sinon.stub(Resolver.prototype, 'resolve4').resolves([]);
    const client = new PeerClient({ cluster: 'orders', key: Buffer.alloc(32) });
    expect(await client.listArchive('pg2').catch(String)).to.include('could not resolve');
    client.close();
    expect(resolve.args).to.deep.equal([['pg2.pgswarm-orders']]);
  });

  it('maps back to the server', () => {
    const hosts = [serverHostName('my-shop', 'pg-1'), 'pg1', '127.0.0.1'];
    expect(hosts.map(serverOfHostName)).to.deep.equal(['pg-1', 'pg1', '127.0.0.1']);
  });
});
