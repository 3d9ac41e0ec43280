import { expect } from 'chai';
import { type RootKeyMountResult } from '../../../src/adapters/swarm/root-key';
import { keepRootKeyMounted } from '../../../src/operator/root-key-mount';

describe('a leader without the root key', () => {
  it('keeps remounting the key after stack deployments until it loses leadership', async () => {
    const answers: (RootKeyMountResult | Error)[] = [
      new Error('no quorum'),
      'mounted',
      'was mounted already',
      'mounted',
    ];
    const said: string[] = [];
    let resignations = 0;
    await keepRootKeyMounted({
      mount: async () => {
        const answer = answers.shift()!;
        return await (answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer));
      },
      isLeading: () => answers.length > 0,
      resign: () => (resignations += 1),
      log: {
        info: (message: string) => void said.push(message),
        warn: (message: string) => void said.push(message),
      } as never,
      intervalMs: 1,
    });
    expect(resignations, 'it makes way after each attempt').to.equal(3);
    expect(said).to.deep.equal([
      'Could not mount the root key; retrying',
      'Mounted the root key; Swarm will restart the operators to apply the change',
      'Mounted the root key; Swarm will restart the operators to apply the change',
    ]);
  });
});
