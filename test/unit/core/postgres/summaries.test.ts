import { expect } from 'chai';
import {
  isSummarizerStuck,
  isSummarizerCaughtUp,
  canStartSummarizer,
  type WalSummarizerState,
} from '../../../../src/core/postgres/summaries';
import { removeUnreachedTimelines } from '../../../../src/core/backups/restore/timeline-history';

/**
 * Reproduces an observed failure, in which the summarizer retried a removed segment indefinitely.
 */
const stuck: WalSummarizerState = {
  isOn: true,
  pid: 61,
  hasFailed: false,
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

  it('is stuck if it keeps failing near the end of the WAL', () => {
    const failing = { ...stuck, walLsn: '0/D000100', hasFailed: true };
    expect(isSummarizerStuck(failing, failing)).to.equal(true);
    expect(isSummarizerStuck(failing, { ...failing, hasFailed: false })).to.equal(false);
  });

  it('gets a history file without the timelines that a restore never reached', () => {
    const valid = '1\t0/20\tfirst\n\n2\t0/50\tsecond\n\n3\t0/60\tthird\n';
    expect(removeUnreachedTimelines(valid)).to.equal(valid);
    expect(removeUnreachedTimelines(`${valid}\n4\t0/30\trestore\n`)).to.equal(
      '1\t0/20\tfirst\n\n2\t0/30\trestore\n',
    );
  });

  it('may start once no WAL of an older timeline remains', () => {
    expect(canStartSummarizer({ ...stuck, timelines: 1 })).to.equal(true);
    expect(canStartSummarizer(stuck)).to.equal(false);
  });
});
