import { expect } from 'chai';
import { createActor, SimulatedClock, type Actor } from 'xstate';
import { type ErrorKind } from '../../../src/core/base/errors';
import {
  createClusterStateMachine,
  type ClusterReconcileLoop,
  type ReconcileStepResult,
} from '../../../src/operator/cluster/cluster-machine';

/** A fake control loop that records its calls and fails on demand. */
class Recorder implements ClusterReconcileLoop {
  readonly calls: string[] = [];
  stepsLeft = 0;
  failure: ErrorKind | null = null;
  isConfused = false;

  observe(): Promise<ReconcileStepResult> {
    this.calls.push('observe');
    return Promise.resolve('done');
  }

  decide(): { readonly hasSteps: boolean } {
    this.calls.push('decide');
    if (this.isConfused) throw new Error('transient');
    return { hasSteps: this.stepsLeft > 0 };
  }

  apply(): Promise<ReconcileStepResult> {
    this.calls.push('apply');
    if (this.failure !== null) return Promise.reject(new Error(this.failure));
    this.stepsLeft -= 1;
    return Promise.resolve('done');
  }

  failed(error: unknown): ErrorKind {
    return (error as Error).message as ErrorKind;
  }
}

describe('the cluster control loop', () => {
  let loop: Recorder;
  let clock: SimulatedClock;
  let actor: Actor<ReturnType<typeof createClusterStateMachine>>;

  beforeEach(() => {
    loop = new Recorder();
    clock = new SimulatedClock();
    actor = createActor(createClusterStateMachine(loop), { clock });
  });
  afterEach(() => actor.stop());

  const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  const asked = (): string => loop.calls.splice(0).join(' ');

  it('observes again after each step and becomes idle when no steps remain', async () => {
    loop.stepsLeft = 2;
    actor.start();
    await settled();
    expect(asked()).to.equal('observe decide apply observe decide apply observe decide');
    expect(actor.getSnapshot().value).to.equal('resting');
  });

  it('retries if deciding throws an exception', async () => {
    loop.isConfused = true;
    actor.start();
    await settled();
    expect(asked()).to.equal('observe decide');
    expect(actor.getSnapshot().value).to.equal('backingOff');
    loop.isConfused = false;
    clock.increment(500);
    await settled();
    expect(asked()).to.equal('observe decide');
    expect(actor.getSnapshot().value).to.equal('resting');
  });

  it('observes again after the idle interval, or immediately on an event', async () => {
    actor.start();
    await settled();
    asked();
    clock.increment(1_999);
    await settled();
    expect(asked()).to.equal('');
    clock.increment(1);
    await settled();
    expect(asked()).to.equal('observe decide');
    actor.send({ type: 'LOOK' });
    await settled();
    expect(asked()).to.equal('observe decide');
  });

  it('handles an event that arrived while it was busy', async () => {
    actor.start();
    actor.send({ type: 'LOOK' });
    await settled();
    expect(asked()).to.equal('observe decide observe decide');
  });

  it('backs off exponentially after failures', async () => {
    loop.stepsLeft = 1;
    loop.failure = 'refused';
    actor.start();
    await settled();
    expect(actor.getSnapshot().value).to.equal('backingOff');
    asked();
    actor.send({ type: 'LOOK' });
    await settled();
    expect(asked(), 'an event does not shorten the wait').to.equal('');
    const waits: number[] = [];
    for (let failure = 0; failure < 6; failure += 1) {
      let waitedMs = 0;
      while (loop.calls.length === 0) {
        clock.increment(100);
        waitedMs += 100;
        await settled();
      }
      waits.push(waitedMs);
      asked();
    }
    expect(waits).to.deep.equal([500, 1000, 2000, 4000, 8000, 10000]);
  });

  it('retries stale errors immediately, up to a limit', async () => {
    loop.stepsLeft = 1;
    loop.failure = 'stale';
    actor.start();
    await settled();
    expect(asked().match(/apply/g)).to.have.length(5);
    expect(actor.getSnapshot().value).to.equal('backingOff');
  });
});
