import { expect } from 'chai';
import { coalesceRequests } from '../../../src/adapters/page/request-coalescing';
import { jsonResponse } from '../../../src/adapters/control/json-http';

const question = (cluster: string) => ({
  method: 'GET',
  path: `/v1/overview/${cluster}`,
  body: null,
});

describe('request coalescing for the web UI', () => {
  it('shares one response between requests in quick succession', async () => {
    let nowMs = 0;
    let looks = 0;
    const ask = coalesceRequests(
      async () => {
        await Promise.resolve();
        nowMs += 100;
        looks += 1;
        return jsonResponse(looks);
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
    const ask = coalesceRequests(
      () => {
        looks += 1;
        return looks === 1
          ? Promise.reject(new Error('broken'))
          : Promise.resolve(jsonResponse(looks));
      },
      () => nowMs,
    );
    const first = await ask(question('a')).catch((error: unknown) => error);
    expect(first).to.be.an('error');
    nowMs = 401;
    expect((await ask(question('a'))).body).to.equal('2');
  });
});
