import { expect } from 'chai';
import { PrimaryExitPoller } from '../../src/operator/cluster/primary-exit-poller';

describe('polling Swarm after the primary disconnects', () => {
  /** Runs the poller against the given sequence of Swarm responses. The last response repeats. */
  async function suspected(
    answers: readonly (boolean | Error)[],
    lastReportAtMs: () => number | null = () => null,
  ): Promise<{ readonly asked: number; readonly looks: number }> {
    let [asked, looks] = [0, 0];
    await new Promise<void>((resolve) => {
      const suspicion = new PrimaryExitPoller({
        clock: { monotonicMs: () => performance.now() },
        lastReportAtMs,
        isPrimary: (server) => server === 'pg1' && looks === 0,
        hasEnded: (server) => {
          expect(server).to.equal('pg1');
          const answer = answers[Math.min(asked, answers.length - 1)]!;
          asked += 1;
          return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
        },
        onEnded: () => {
          looks += 1;
          resolve();
        },
      });
      suspicion.begin('pg1');
      setTimeout(() => {
        suspicion.end();
        resolve();
      }, 400);
    });
    return { asked, looks };
  }

  it('triggers reconciliation as soon as Swarm reports that the container exited', async () => {
    const silence = new Error('no leader');
    expect(await suspected([false, silence, false, true])).to.deep.equal({ asked: 4, looks: 1 });
  });

  it('stops when the primary reports again', async () => {
    let heard = false;
    setTimeout(() => (heard = true), 50);
    const { asked, looks } = await suspected([false], () => (heard ? Infinity : null));
    expect(asked).to.be.within(1, 4);
    expect(looks).to.equal(0);
  });

  it('does not start for a server that is not the primary', async () => {
    let asked = 0;
    const suspicion = new PrimaryExitPoller({
      clock: { monotonicMs: () => performance.now() },
      lastReportAtMs: () => null,
      isPrimary: () => false,
      hasEnded: () => Promise.resolve((asked += 1) > 1),
      onEnded: () => undefined,
    });
    suspicion.begin('pg2');
    await new Promise(setImmediate);
    suspicion.end();
    expect(asked).to.equal(0);
  });
});
