import { expect } from 'chai';
import { PrimaryExitPoller } from '../../src/operator/cluster/primary-exit-poller';

describe('polling Swarm after the primary disconnects', () => {
  /** Runs the poller until it stops. The primary reports again after the last Swarm response. */
  async function suspected(
    answers: readonly (boolean | Error)[],
  ): Promise<{ readonly asked: number; readonly looks: number }> {
    let [asked, looks] = [0, 0];
    await new Promise<void>((resolve) => {
      new PrimaryExitPoller({
        clock: { monotonicMs: () => 0 },
        lastReportAtMs: () => {
          if (asked < answers.length || answers.at(-1) === true) return null;
          // A poller that ignored the report would query Swarm again before this callback runs.
          setImmediate(resolve);
          return 1;
        },
        isPrimary: (server) => server === 'pg1' && looks === 0,
        hasEnded: (server) => {
          expect(server).to.equal('pg1');
          const answer = answers[asked] ?? false;
          asked += 1;
          return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
        },
        onEnded: () => {
          looks += 1;
          resolve();
        },
      }).begin('pg1');
    });
    return { asked, looks };
  }

  it('triggers reconciliation as soon as Swarm reports that the container exited', async () => {
    const silence = new Error('no leader');
    expect(await suspected([false, silence, false, true])).to.deep.equal({ asked: 4, looks: 1 });
  });

  it('stops when the primary reports again', async () => {
    expect(await suspected([false, false])).to.deep.equal({ asked: 2, looks: 0 });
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
