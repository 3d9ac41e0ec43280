/**
 * Regression: after all operators were replaced, an instance manager kept using their old addresses
 * because it waited indefinitely for a hung DNS lookup.
 */
import { expect } from 'chai';
import sinon from 'sinon';
import { type HostResolver } from '../../../src/adapters/control/dns';
import { OperatorDirectory } from '../../../src/adapters/control/operator-directory';

describe('the operator directory', () => {
  const sandbox = sinon.createSandbox();
  afterEach(() => sandbox.restore());

  it('finds new addresses after a lookup hangs', async () => {
    const clock = sandbox.useFakeTimers();
    const answers: (readonly string[] | 'never')[] = [['10.0.0.1'], 'never', ['10.0.0.2']];
    const resolve: HostResolver = () => {
      const answer = answers.shift() ?? [];
      return answer === 'never' ? new Promise(() => undefined) : Promise.resolve(answer);
    };
    const directory = new OperatorDirectory('operators', 7700, resolve);
    expect(await directory.endpoints()).to.deep.equal([{ host: '10.0.0.1', port: 7700 }]);
    for (let second = 0; second < 15; second += 1) {
      await directory.endpoints();
      await clock.tickAsync(1_000);
    }
    expect(await directory.endpoints()).to.deep.equal([{ host: '10.0.0.2', port: 7700 }]);
  });
});
