import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { type ActionContext } from '../../../src/instance/action-context';
import { performAction } from '../../../src/instance/perform';
import { readVolumeMarkers, recordPrimaryTerm } from '../../../src/instance/volume/volume';

describe('a server that fails during its promotion', () => {
  let dataVolume: string;
  beforeEach(async () => {
    dataVolume = await mkdtemp(join(tmpdir(), 'pgswarm-term-'));
  });
  afterEach(async () => await rm(dataVolume, { recursive: true }));

  it('has already recorded the term in which it may have committed', async () => {
    await recordPrimaryTerm(dataVolume, 1);
    const failure = new Error('power lost');
    const context = {
      environment: { dataVolume },
      postgres: { report: { state: 'standby', timeline: 2 } },
      archive: { server: { whilePromoting: () => Promise.reject(failure) } },
      state: {
        values: { assignment: { term: 3, task: { kind: 'primary' } } },
        set: () => undefined,
      },
    } as unknown as ActionContext;
    const { signal } = new AbortController();
    const result = await performAction(context, { kind: 'promote' }, signal).catch(
      (error: unknown) => error,
    );
    expect(result).to.equal(failure);
    expect((await readVolumeMarkers(dataVolume)).primaryTerm).to.equal(3);
  });
});
