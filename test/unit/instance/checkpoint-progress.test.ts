import { expect } from 'chai';
import { useFakeTimers, type SinonFakeTimers } from 'sinon';
import { shouldRepeatCheckpoint } from '../../../src/core/postgres/checkpoints';
import {
  awaitWhileProgressing,
  withStallWarning,
  type ProgressLimits,
} from '../../../src/instance/postgres/checkpoint-progress';

describe('checkpoints before a planned shutdown', () => {
  const count = (durationsMs: readonly number[]): number =>
    durationsMs.findIndex((_, at) => !shouldRepeatCheckpoint(durationsMs.slice(0, at + 1))) + 1;

  it('are repeated until one is short', () => {
    expect(count([200, 200])).to.equal(1);
    expect(count([300_000, 40_000, 5000, 900, 900])).to.equal(4);
  });

  it('end when the load prevents them from getting shorter', () => {
    expect(count([60_000, 20_000, 19_000, 500])).to.equal(3);
  });
});

describe('waiting for a checkpoint', () => {
  let clock: SinonFakeTimers;
  beforeEach(() => {
    clock = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  });
  afterEach(() => clock.restore());

  /** Waits for a checkpoint that takes an hour, and returns the result and the elapsed seconds. */
  async function wait(hasProgressed: () => Promise<boolean>, limits: ProgressLimits) {
    const work = new Promise((resolve) => setTimeout(resolve, 3_600_000));
    const samples: boolean[] = [];
    const monitor = { hasProgressed, onSample: (each: boolean) => void samples.push(each) };
    const waiting = awaitWhileProgressing(work, monitor, limits).then((isDone) => ({
      isDone,
      seconds: performance.now() / 1000,
      lastSample: samples.at(-1),
    }));
    await clock.tickAsync(3_600_000);
    return await waiting;
  }
  const progressesUntil = (ms: number) => async () =>
    await Promise.resolve(performance.now() <= ms);

  it('has no limit while the checkpointer makes progress', async () => {
    expect(await wait(progressesUntil(Infinity), { stallMs: 30_000 })).to.deep.equal({
      isDone: true,
      seconds: 3600,
      lastSample: false,
    });
  });

  it('warns only while the last progress is too old', () => {
    const warnings: boolean[] = [];
    const inner = { hasProgressed: progressesUntil(0), onSample: () => undefined };
    const monitor = withStallWarning(inner, 30_000, (isStalled) => warnings.push(isStalled));
    for (const hasProgressed of [false, false, true, false]) {
      clock.tick(20_000);
      monitor.onSample(hasProgressed);
    }
    expect(warnings).to.deep.equal([false, true, false, false]);
  });

  it('measures the limit from the last progress', async () => {
    expect(await wait(progressesUntil(100_000), { stallMs: 30_000 })).to.include({
      isDone: false,
      seconds: 130,
    });
  });

  it('treats a blocked sample as no progress', async () => {
    const blocked = async () => await new Promise<boolean>(() => undefined);
    expect(await wait(blocked, { stallMs: 30_000 })).to.include({ isDone: false, seconds: 30 });
  });

  it('obeys the grace period of the container', async () => {
    const limits = { stallMs: 30_000, totalMs: 40_500 };
    expect(await wait(progressesUntil(Infinity), limits)).to.include({
      isDone: false,
      seconds: 40.5,
    });
  });
});
