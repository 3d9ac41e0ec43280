import dns from 'node:dns/promises';
import timers from 'node:timers/promises';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { errorMessage } from '../../../src/core/base/errors';
import { OPERATOR_PORT } from '../../../src/core/base/names';
import { waitForControlNetworkAddress } from '../../../src/operator/startup';

describe("an operator that is missing from Swarm's DNS", () => {
  const log = createLogger({ silent: true });
  let nowMs = 0;

  function registerAfter(delayMs: number): void {
    nowMs = 0;
    sinon.stub(performance, 'now').callsFake(() => nowMs);
    sinon.stub(timers, 'setTimeout').callsFake((ms = 0) => Promise.resolve((nowMs += ms)));
    const lookup = (): Promise<unknown> =>
      nowMs < delayMs
        ? Promise.reject(new Error('getaddrinfo EAI_AGAIN'))
        : Promise.resolve([{ address: '127.0.0.1', family: 4 }]);
    sinon.stub(dns, 'lookup').callsFake(lookup as never);
  }

  afterEach(() => sinon.restore());

  it('starts if it is registered within 30 seconds', async () => {
    registerAfter(20_000);
    expect(await waitForControlNetworkAddress(log)).to.equal(`127.0.0.1:${OPERATOR_PORT}`);
  });

  it('gives up otherwise, so that its container is replaced', async () => {
    registerAfter(60_000);
    const result = await waitForControlNetworkAddress(log).catch(errorMessage);
    expect(result).to.match(/^could not find this operator in Swarm's DNS: getaddrinfo EAI_AGAIN/);
    expect(nowMs).to.equal(30_000);
  });
});
