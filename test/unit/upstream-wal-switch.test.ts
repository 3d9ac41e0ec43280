import { expect } from 'chai';
import { Client } from 'pg';
import sinon from 'sinon';
import { switchUpstreamWal } from '../../src/adapters/postgres/upstream-check';

describe('a WAL switch on the upstream', () => {
  afterEach(() => sinon.restore());

  it('returns its time as a number, although the driver returns text', async () => {
    const file = '000000010000000000000005';
    sinon.stub(Client.prototype, 'connect').resolves();
    sinon.stub(Client.prototype, 'end').resolves();
    sinon.stub(Client.prototype, 'query').resolves({ rows: [{ file, atMs: '1798884703966' }] });
    const upstream = {
      server: 'pg1',
      host: '127.0.0.1',
      port: 1,
      slot: null,
      systemIdentifier: '7',
    };
    expect(await switchUpstreamWal(upstream, '')).to.deep.equal({ file, atMs: 1798884703966 });
  });
});
