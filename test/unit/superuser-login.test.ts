import { expect } from 'chai';
import { SuperuserLoginIds } from '../../src/operator/superuser-access';

describe('the temporary superuser password', () => {
  it('is kept while it is in use, and replaced once it has expired', () => {
    const ids = new SuperuserLoginIds();
    const issued = [0, 9, 18, 28].map((minutes) => ids.next('orders', minutes * 60_000));
    expect(issued.map((id) => issued.indexOf(id))).to.deep.equal([0, 0, 0, 3]);
    expect(ids.next('shop', 28 * 60_000)).not.to.equal(issued[3]);
  });
});
