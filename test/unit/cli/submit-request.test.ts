/** Fails each call to the store in turn, both before and after it has taken effect. */
import { expect } from 'chai';
import { submitRequest } from '../../../src/cli/submit-request';
import { OperatingError } from '../../../src/core/base/errors';
import { stateRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { running } from '../../support/world';

const situation = running();
const { cluster } = situation.record.spec;
const ELECTION = new OperatingError('transient', 'SwarmWithoutLeader', 'node lost leader status');
const ERRORS = [
  ELECTION,
  new OperatingError('transient', 'DockerTimeout', 'timed out'),
  new OperatingError('stale', 'StaleVersion', 'modified concurrently'),
];
const CALLS = 5;

/** Returns the fenced servers, which would show a request that was granted twice. */
async function fence(
  fails: (call: number) => boolean,
  error: Error,
  takesEffect: boolean,
): Promise<readonly string[]> {
  const swarm = await world(situation);
  const read = swarm.store.read.bind(swarm.store);
  let calls = 0;
  const disturb =
    <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    async (...args: Args): Promise<Result> => {
      calls += 1;
      if (!fails(calls)) return await call(...args);
      if (takesEffect) await call(...args);
      throw error;
    };
  const update = swarm.store.update.bind(swarm.store);
  Object.assign(swarm.store, { read: disturb(read), update: disturb(update) });
  await submitRequest(portsOf(swarm, recordingOutput()), cluster, {
    verb: 'fence',
    message: 'a user fenced pg2',
    grant: (state) => ({ ...state, fenced: [...state.fenced, 'pg2'] }),
  });
  expect(calls, 'the failed call is repeated').to.be.above(CALLS);
  return (await read<ClusterState>(stateRecordName(cluster)))!.value.fenced;
}

describe('a request', () => {
  for (const error of ERRORS) {
    it(`is recorded exactly once if any call fails with ${error.code}`, async () => {
      for (let failing = 1; failing <= CALLS; failing += 1) {
        for (const takesEffect of [false, true]) {
          const fenced = await fence((call) => call === failing, error, takesEffect);
          expect(fenced, `call ${failing}, ${takesEffect}`).to.deep.equal(['pg2']);
        }
      }
    });
  }

  it("fails with Swarm's error if no leader is elected", async () => {
    const result = await fence(() => true, ELECTION, false).catch((error: unknown) => error);
    expect(result).to.equal(ELECTION);
  });
});
