import dns from 'node:dns/promises';
import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { errorMessage } from '../../../src/core/base/errors';
import { OPERATOR_PORT } from '../../../src/core/base/names';
import { waitForControlNetworkAddress } from '../../../src/operator/startup';

describe("an operator that is missing from Swarm's DNS", () => {
  const log = createLogger({ silent: true });
  let clock: sinon.SinonFakeTimers;

  function registerAfter(delayMs: number): void {
    clock = sinon.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const lookup = (): Promise<unknown> =>
      clock.now < delayMs
        ? Promise.reject(new Error('getaddrinfo EAI_AGAIN'))
        : Promise.resolve([{ address: '127.0.0.1', family: 4 }]);
    sinon.stub(dns, 'lookup').callsFake(lookup as never);
  }

  afterEach(() => sinon.restore());

  it('starts if it is registered within 30 seconds', async () => {
    registerAfter(20_000);
    const [address] = await Promise.all([waitForControlNetworkAddress(log), clock.runAllAsync()]);
    expect(address).to.equal(`127.0.0.1:${OPERATOR_PORT}`);
  });

  it('gives up otherwise, so that its container is replaced', async () => {
    registerAfter(60_000);
    const [result] = await Promise.all([
      waitForControlNetworkAddress(log).catch(errorMessage),
      clock.runAllAsync(),
    ]);
    expect(result).to.match(/^could not find this operator in Swarm's DNS: getaddrinfo EAI_AGAIN/);
    expect(clock.now).to.equal(30_000);
  });
});
