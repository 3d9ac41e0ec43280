import { expect } from 'chai';
import { createActor, SimulatedClock, waitFor } from 'xstate';
import { OperatingError } from '../../../src/core/base/errors';
import { type ServerProblem } from '../../../src/core/model/protocol';
import { lifecycleMachine, type LifecyclePorts } from '../../../src/instance/lifecycle-machine';
import { type InstanceAction } from '../../../src/instance/next-action/action';
import { type ActionDecision } from '../../../src/instance/next-action/next-action';

/** Fake ports whose actions are completed explicitly by the test. */
class FakeLifecyclePorts implements LifecyclePorts {
  wanted: readonly InstanceAction['kind'][] = [];
  readonly begun: InstanceAction['kind'][] = [];
  problem: ServerProblem | null = null;
  superseded = false;
  stopped = 0;
  nowMs = 0;
  #end: (error?: Error) => void = () => undefined;

  decide(heldBack: readonly InstanceAction['kind'][]): ActionDecision {
    const kind = this.wanted.find((each) => !heldBack.includes(each));
    return { action: kind === undefined ? null : ({ kind } as InstanceAction), problem: null };
  }

  async perform({ kind }: InstanceAction, signal: AbortSignal): Promise<void> {
    this.begun.push(kind);
    await new Promise<void>((resolve, reject) => {
      this.#end = (error) => {
        if (error === undefined) resolve();
        else reject(error);
      };
      signal.addEventListener('abort', () => reject(new Error('aborted')));
    });
  }

  async shutDown(): Promise<void> {
    this.stopped += 1;
    await Promise.resolve();
  }

  isSuperseded(): boolean {
    return this.superseded;
  }

  reportProblem(problem: ServerProblem | null): void {
    this.problem = problem;
  }

  monotonicMs(): number {
    return this.nowMs;
  }

  done(): void {
    this.wanted = this.wanted.filter((kind) => kind !== this.begun.at(-1));
    this.#end();
  }

  fail(): void {
    this.#end(new OperatingError('transient', 'PortInUse', 'the port is taken'));
  }
}

function startMachine(ports: FakeLifecyclePorts) {
  const clock = new SimulatedClock();
  const actor = createActor(lifecycleMachine, { input: ports, clock });
  actor.start();
  return {
    send: actor.send.bind(actor),
    pass: (ms: number) => {
      ports.nowMs += ms;
      clock.increment(ms);
    },
    at: async (state: 'acting' | 'resting' | 'ended') =>
      await waitFor(actor, (snapshot) => snapshot.matches(state), { timeout: 1000 }),
  };
}

describe('the instance lifecycle', () => {
  let ports: FakeLifecyclePorts;
  beforeEach(() => {
    ports = new FakeLifecyclePorts();
  });

  it('runs actions sequentially and then becomes idle', async () => {
    ports.wanted = ['start-primary', 'ensure-roles'];
    const { at } = startMachine(ports);
    await at('acting');
    expect(ports.begun).to.deep.equal(['start-primary']);
    ports.done();
    await waitUntil(() => ports.begun.length === 2);
    ports.done();
    await at('resting');
    expect(ports.begun).to.deep.equal(['start-primary', 'ensure-roles']);
  });

  it('re-evaluates after a change and periodically', async () => {
    const { at, send, pass } = startMachine(ports);
    await at('resting');
    ports.wanted = ['promote'];
    send({ type: 'LOOK' });
    await at('acting');
    ports.done();
    await at('resting');
    ports.wanted = ['reconfigure'];
    pass(1200);
    await at('acting');
    expect(ports.begun).to.deep.equal(['promote', 'reconfigure']);
  });

  it('retries a failed action with exponential backoff and reports the problem', async () => {
    ports.wanted = ['start-primary'];
    const { at, pass, send } = startMachine(ports);
    const waitsMs: number[] = [];
    for (let attempt = 1; attempt <= 7; attempt += 1) {
      await at('acting');
      expect(ports.begun.length).to.equal(attempt);
      ports.fail();
      await at('resting');
      expect(ports.problem).to.deep.equal({ reason: 'PortInUse', message: 'the port is taken' });
      const sinceMs = ports.nowMs;
      // Frequent unrelated changes must not bypass the backoff.
      while (ports.begun.length === attempt) {
        send({ type: 'LOOK' });
        pass(500);
        await Promise.resolve();
      }
      waitsMs.push(ports.nowMs - sinceMs);
    }
    expect(waitsMs).to.deep.equal([1000, 2000, 4000, 8000, 16000, 30000, 30000]);
  });

  it('backs off if an action has no effect', async () => {
    ports.wanted = ['ensure-slots'];
    ports.decide = (heldBack) => {
      const isHeld = heldBack.includes('ensure-slots');
      return { action: isHeld ? null : { kind: 'ensure-slots', slots: [] }, problem: null };
    };
    const { at, pass } = startMachine(ports);
    await at('acting');
    ports.done();
    await at('resting');
    expect(ports.begun).to.deep.equal(['ensure-slots']);
    expect(ports.problem?.reason).to.equal('WithoutEffect');
    pass(1000);
    await at('acting');
  });

  it('clears the problem after a successful retry', async () => {
    ports.wanted = ['start-primary'];
    const { at, pass } = startMachine(ports);
    await at('acting');
    ports.fail();
    await at('resting');
    pass(1000);
    await at('acting');
    ports.done();
    await at('resting');
    expect(ports.problem).to.equal(null);
  });

  it('runs other actions while a failed action is backing off', async () => {
    ports.wanted = ['ensure-roles', 'ensure-slots'];
    const { at } = startMachine(ports);
    await at('acting');
    ports.fail();
    await waitUntil(() => ports.begun.length === 2);
    expect(ports.begun).to.deep.equal(['ensure-roles', 'ensure-slots']);
  });

  it('retries immediately after a new assignment', async () => {
    ports.wanted = ['clone'];
    const { at, send } = startMachine(ports);
    await at('acting');
    ports.fail();
    await at('resting');
    send({ type: 'ASSIGNED' });
    await at('acting');
    expect(ports.begun).to.deep.equal(['clone', 'clone']);
  });

  it('aborts a superseded action without reporting a failure', async () => {
    ports.wanted = ['clone'];
    const { at, send } = startMachine(ports);
    await at('acting');
    ports.superseded = true;
    ports.wanted = ['start-primary'];
    send({ type: 'ASSIGNED' });
    await waitUntil(() => ports.begun.length === 2);
    expect(ports.begun).to.deep.equal(['clone', 'start-primary']);
    expect(ports.problem).to.equal(null);
  });

  it('continues an action that is not superseded', async () => {
    ports.wanted = ['clone'];
    const { at, send } = startMachine(ports);
    await at('acting');
    send({ type: 'ASSIGNED' });
    send({ type: 'LOOK' });
    ports.done();
    await at('resting');
    expect(ports.begun).to.deep.equal(['clone']);
  });

  for (const state of ['acting', 'resting'] as const) {
    it(`shuts down exactly once from the ${state} state`, async () => {
      ports.wanted = state === 'acting' ? ['clone'] : [];
      const { at, send } = startMachine(ports);
      await at(state);
      send({ type: 'TERMINATE' });
      send({ type: 'TERMINATE' });
      await at('ended');
      expect(ports.stopped).to.equal(1);
    });
  }
});

async function waitUntil(isSo: () => boolean): Promise<void> {
  for (let turn = 0; turn < 100 && !isSo(); turn += 1) await new Promise(setImmediate);
  expect(isSo()).to.equal(true);
}
