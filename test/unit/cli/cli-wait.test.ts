import { expect } from 'chai';
import { waitForCluster } from '../../../src/cli/wait';
import { type Report } from '../../../src/core/model/protocol';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import { running, withReport } from '../../support/world';

describe('the time limit of a wait', () => {
  const CLONING = { busy: 'cloning from pg1' };

  /** Returns the seconds until the timeout, while pg2 sends this report for the first minute. */
  async function secondsUntilTimeout(
    report: Partial<Report>,
    waitsForCopies: boolean,
  ): Promise<number> {
    const pair = running();
    const acts = (): typeof pair =>
      ports.clock.monotonicMs() < 60_000 ? withReport(pair, 'pg2', report) : pair;
    const ports = portsOf({ ...(await world(pair)), acts }, recordingOutput());
    const goal = { cluster: 'orders', goalDescription: 'nothing', seconds: 10, waitsForCopies };
    const error = await failureOf(
      waitForCluster(ports, { ...goal, isReached: () => false, refused: () => null }),
    );
    expect(error).to.include({ code: 'NotReachedInTime' });
    return ports.clock.monotonicMs() / 1000;
  }

  it('starts when a copy has ended', async () => {
    expect(await secondsUntilTimeout(CLONING, true)).to.equal(70);
  });

  it('includes a copy that keeps failing', async () => {
    const problem = { reason: 'CloneFailed', message: 'no route to host' } as const;
    expect(await secondsUntilTimeout({ ...CLONING, problem }, true)).to.equal(10);
  });

  it('includes every copy if the user gave the limit', async () => {
    expect(await secondsUntilTimeout(CLONING, false)).to.equal(10);
  });
});
