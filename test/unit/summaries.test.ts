import { expect } from 'chai';
import {
  isSummarizerStuck,
  isSummarizerCaughtUp,
  canStartSummarizer,
  type WalSummarizerState,
} from '../../src/core/postgres/summaries';

/**
 * Reproduces an observed failure, in which the summarizer retried a removed segment indefinitely.
 */
const stuck: WalSummarizerState = {
  isOn: true,
  pid: 61,
  readLsn: '0/D0000A0',
  walLsn: '0/1B000060',
  timelines: 2,
};

describe('the WAL summarizer', () => {
  it('is caught up if it is running and near the end of the WAL', () => {
    expect(isSummarizerCaughtUp({ ...stuck, readLsn: '0/1B000060' })).to.equal(true);
    expect(isSummarizerCaughtUp({ ...stuck, readLsn: '0/1AFFF000' })).to.equal(true);
    expect(isSummarizerCaughtUp(stuck)).to.equal(false);
    expect(isSummarizerCaughtUp({ ...stuck, readLsn: '0/1B000060', pid: null })).to.equal(false);
    expect(isSummarizerCaughtUp({ ...stuck, readLsn: null })).to.equal(false);
  });

  it('is stuck if it lags and makes no progress', () => {
    expect(isSummarizerStuck(stuck, { ...stuck, walLsn: '0/1C000000' })).to.equal(true);
    expect(isSummarizerStuck(stuck, { ...stuck, readLsn: '0/E000000' })).to.equal(false);
    expect(isSummarizerStuck({ ...stuck, walLsn: '0/D0000A0' }, stuck)).to.equal(false);
    expect(isSummarizerStuck(stuck, { ...stuck, isOn: false })).to.equal(false);
  });

  it('may start once no WAL of an older timeline remains', () => {
    expect(canStartSummarizer({ ...stuck, timelines: 1 })).to.equal(true);
    expect(canStartSummarizer(stuck)).to.equal(false);
  });
});
