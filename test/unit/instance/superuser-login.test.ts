import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { createLogger } from 'winston';
import { LocalConnection } from '../../../src/adapters/postgres/local-connection';
import { SuperuserAccess } from '../../../src/instance/postgres/superuser-access';
import { SuperuserLoginIds } from '../../../src/operator/superuser-access';

describe('the temporary superuser password', () => {
  it('is kept while it is in use, and replaced once it has expired', () => {
    const ids = new SuperuserLoginIds();
    const issued = [0, 9, 18, 28].map((minutes) => ids.next('orders', minutes * 60_000));
    expect(issued.map((id) => issued.indexOf(id))).to.deep.equal([0, 0, 0, 3]);
    expect(ids.next('shop', 28 * 60_000)).not.to.equal(issued[3]);
  });

  describe('on the primary', () => {
    afterEach(() => restore());

    it('survives a change of operator leader, unless the new one is too old to ask for that', async () => {
      const now = stub(performance, 'now');
      stub(LocalConnection.prototype, 'query').callsFake((text: string) =>
        Promise.resolve(text.includes('interval') ? [{ at: 'tomorrow' }] : []),
      );
      const access = new SuperuserAccess({
        address: { socketDirectory: '/nowhere', port: 1 },
        secrets: { control: Buffer.alloc(32) },
        log: createLogger({ silent: true }),
      });
      const openAt = async (minutes: number, id: string, keepsPassword = true): Promise<string> => {
        now.returns(minutes * 60_000);
        return await access.open({ id, by: 'ada', keepsPassword });
      };
      expect(await openAt(0, 'first')).to.equal('first');
      expect(await openAt(9, 'second')).to.equal('first');
      expect(await openAt(18, 'second')).to.equal('first');
      expect(await openAt(28, 'second')).to.equal('second');
      expect(await openAt(29, 'third', false)).to.equal('third');
    });
  });
});
