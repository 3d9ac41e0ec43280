import { expect } from 'chai';
import { isStuck, keepsUp, mayBegin, type Summarizer } from '../../src/core/postgres/summaries';

/**
 * Reproduces an observed failure, in which the summarizer retried a removed segment indefinitely.
 */
const stuck: Summarizer = {
  isOn: true,
  pid: 61,
  readLsn: '0/D0000A0',
  walLsn: '0/1B000060',
  timelines: 2,
};

describe('the WAL summarizer', () => {
  it('is caught up if it is running and near the end of the WAL', () => {
    expect(keepsUp({ ...stuck, readLsn: '0/1B000060' })).to.equal(true);
    expect(keepsUp({ ...stuck, readLsn: '0/1AFFF000' })).to.equal(true);
    expect(keepsUp(stuck)).to.equal(false);
    expect(keepsUp({ ...stuck, readLsn: '0/1B000060', pid: null })).to.equal(false);
    expect(keepsUp({ ...stuck, readLsn: null })).to.equal(false);
  });

  it('is stuck if it lags and makes no progress', () => {
    expect(isStuck(stuck, { ...stuck, walLsn: '0/1C000000' })).to.equal(true);
    expect(isStuck(stuck, { ...stuck, readLsn: '0/E000000' })).to.equal(false);
    expect(isStuck({ ...stuck, walLsn: '0/D0000A0' }, stuck)).to.equal(false);
    expect(isStuck(stuck, { ...stuck, isOn: false })).to.equal(false);
  });

  it('may start once no WAL of an older timeline remains', () => {
    expect(mayBegin({ ...stuck, timelines: 1 })).to.equal(true);
    expect(mayBegin(stuck)).to.equal(false);
  });
});
