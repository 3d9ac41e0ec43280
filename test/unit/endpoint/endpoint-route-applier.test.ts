import timers, { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { createLogger } from 'winston';

import { type EndpointRoute } from '../../../src/core/swarm/endpoint/route';
import { RouteApplier } from '../../../src/endpoint/route-applier';

const held = (because: string): EndpointRoute => ({ kind: 'held', because });
const [rejected, accepted] = [held('rejected'), held('accepted')];

describe('applying routes at an endpoint', () => {
  afterEach(() => restore());

  /** Returns an applier whose program accepts every route except `rejected`. */
  const createApplier = (isRunning = (): boolean => true): RouteApplier =>
    new RouteApplier({
      name: 'PgBouncer',
      log: createLogger({ silent: true }),
      apply: async (route) => {
        await nextTurn();
        if (route === rejected) throw new Error('invalid line');
      },
      onApplied: () => undefined,
      isRunning,
    });

  async function until(isMet: () => boolean): Promise<void> {
    for (let turn = 0; turn < 100 && !isMet(); turn += 1) await nextTurn();
    expect(isMet()).to.equal(true);
  }

  it('retries a rejected route with exponential backoff', async () => {
    const sleep = stub(timers, 'setTimeout').resolves();
    createApplier(() => sleep.callCount < 8).send(rejected);
    await until(() => sleep.callCount === 8);
    expect(sleep.args.map(([ms]) => ms)).to.eql([100, 200, 400, 800, 1600, 3200, 5000, 5000]);
  });

  it('applies a new route without waiting for the retry delay', async () => {
    const realSleep = timers.setTimeout;
    const sleep = stub(timers, 'setTimeout').callsFake(
      async (_ms, value, options) => await realSleep(3_600_000, value, options),
    );
    const routes = createApplier();
    routes.send(held('first'));
    await until(() => routes.isUpToDate);
    routes.send(rejected);
    await until(() => sleep.called);
    expect(routes.applied).to.equal(null);
    routes.send(accepted);
    await until(() => routes.applied === accepted);
  });

  it('does not wait after a failure if a new route arrived during the attempt', async () => {
    const sleep = stub(timers, 'setTimeout').resolves();
    const routes = createApplier();
    routes.send(rejected);
    routes.send(accepted);
    await until(() => routes.applied === accepted);
    expect(sleep.callCount).to.equal(0);
  });
});
