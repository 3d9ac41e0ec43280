import { expect } from 'chai';
import { sharing } from '../../src/adapters/page/shared-ask';
import { answerOf } from '../../src/adapters/control/json-http';

const question = (cluster: string) => ({
  method: 'GET',
  path: `/v1/overview/${cluster}`,
  body: null,
});

describe('request coalescing for the web page', () => {
  it('shares one response between requests in quick succession', async () => {
    let nowMs = 0;
    let looks = 0;
    const ask = sharing(
      async () => {
        await Promise.resolve();
        nowMs += 100;
        looks += 1;
        return answerOf(looks);
      },
      () => nowMs,
    );
    const told = async (cluster: string) => Number((await ask(question(cluster))).body);
    expect(await Promise.all([told('a'), told('a')])).to.deep.equal([1, 1]);
    expect(await told('b')).to.equal(2);
    // The response is cached for nine times as long as the request took.
    nowMs = 999;
    expect(await told('a')).to.equal(1);
    nowMs = 1_000;
    expect(await told('a')).to.equal(3);
  });

  it('sends a new request after a failure', async () => {
    let nowMs = 0;
    let looks = 0;
    const ask = sharing(
      () => {
        looks += 1;
        return looks === 1 ? Promise.reject(new Error('broken')) : Promise.resolve(answerOf(looks));
      },
      () => nowMs,
    );
    const first = await ask(question('a')).catch((error: unknown) => error);
    expect(first).to.be.an('error');
    nowMs = 401;
    expect((await ask(question('a'))).body).to.equal('2');
  });
});
