import { expect } from 'chai';
import { createLogger } from 'winston';
import { GitPoller, pollDelayMs, type GitPollerPorts } from '../../../src/operator/git/poller';
import { type GitSyncResult } from '../../../src/operator/git/sync';
import { stub } from 'sinon';
import { type SpecSource } from '../../../src/core/model/spec/spec';
import { running, spec } from '../../support/world';

const ROUND = { commit: { id: 'a'.repeat(40) }, fileOutcomes: [], files: [], records: [] };

describe('the Git poller', () => {
  it('polls on request, subject to a rate limit', async () => {
    let looks = 0;
    let onLook = (): void => undefined;
    const follower = new GitPoller({
      log: createLogger({ silent: true }),
      pollMs: 600_000,
      sync: () => {
        looks += 1;
        onLook();
        return Promise.resolve(ROUND as unknown as GitSyncResult);
      },
      adopt: () => Promise.resolve({ hasBranchAdvanced: false, problems: new Map() }),
      onProblem: () => undefined,
      onPolled: () => undefined,
      report: () => Promise.resolve(true),
      now: () => new Date(),
    });
    const begunMs = performance.now();
    follower.start();
    try {
      await new Promise<void>((resolve) => {
        onLook = () => {
          if (looks === 3) resolve();
        };
        const ask = (): void => {
          follower.requestPoll();
          if (looks < 3) setImmediate(ask);
        };
        ask();
      });
    } finally {
      follower.stop();
    }
    expect(performance.now() - begunMs).to.be.above(950);
  });

  it('polls once as soon as a failover has to be committed', () => {
    const poller = new GitPoller({} as GitPollerPorts);
    const requestPoll = stub(poller, 'requestPoll');
    const { record, state } = running({ failover: { ...spec().failover, failback: 'adopt' } });
    const fromGit = { ...record, source: { kind: 'git' } as SpecSource };
    poller.noticeRecords(fromGit, state!);
    expect(requestPoll.callCount).to.equal(0);
    const override = { number: 1, declared: 'pg1', from: 'pg1', to: 'pg2', reason: '', at: '' };
    const failedOver = { ...state!, term: 2, primary: 'pg2', override };
    poller.noticeRecords(fromGit, failedOver);
    poller.noticeRecords(fromGit, failedOver);
    expect(requestPoll.callCount).to.equal(1);
  });

  it('waits for the configured interval and backs off after failures', () => {
    const minutes = (count: number): number => count * 60_000;
    expect(pollDelayMs(30_000, 0)).to.equal(30_000);
    expect(pollDelayMs(30_000, 2)).to.equal(minutes(2));
    expect(pollDelayMs(30_000, 20)).to.equal(minutes(5));
    expect(pollDelayMs(minutes(60), 0)).to.equal(minutes(60));
    expect(pollDelayMs(minutes(60), 1)).to.equal(minutes(60));
  });
});
