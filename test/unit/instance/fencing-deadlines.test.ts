import { expect } from 'chai';
import { createSandbox } from 'sinon';
import { createLogger } from 'winston';
import { fencePostmaster } from '../../../src/instance/postgres/stopping';

type Postmaster = Parameters<typeof fencePostmaster>[0];

describe('fencing a postmaster', () => {
  const sandbox = createSandbox();
  afterEach(() => sandbox.restore());

  for (const { name, exitsOn, quitAtMs, signals } of [
    {
      name: 'sends only SIGINT if the server exits',
      exitsOn: 'SIGINT',
      quitAtMs: 400,
      signals: ['SIGINT 0'],
    },
    {
      name: 'sends SIGQUIT at its deadline',
      exitsOn: 'SIGQUIT',
      quitAtMs: 400,
      signals: ['SIGINT 0', 'SIGQUIT 400'],
    },
    {
      name: 'sends SIGKILL at its deadline',
      exitsOn: 'SIGKILL',
      quitAtMs: 400,
      signals: ['SIGINT 0', 'SIGQUIT 400', 'SIGKILL 650'],
    },
    {
      name: 'skips a step whose deadline has passed',
      exitsOn: 'SIGKILL',
      quitAtMs: 0,
      signals: ['SIGQUIT 0', 'SIGKILL 650'],
    },
  ]) {
    it(name, async () => {
      const clock = sandbox.useFakeTimers({ toFake: ['performance'] });
      const sent: string[] = [];
      let hasExited = false;
      const signal = (signalName: string): void => {
        sent.push(`${signalName} ${performance.now()}`);
        hasExited = signalName === exitsOn;
      };
      const postmaster = {
        signal,
        kill: () => {
          signal('SIGKILL');
          return Promise.resolve();
        },
        exitsWithin: (ms: number) => {
          if (!hasExited) clock.tick(ms);
          return Promise.resolve(hasExited);
        },
      } as unknown as Postmaster;
      await fencePostmaster(
        postmaster,
        { quitAtMs, killAtMs: 650 },
        createLogger({ silent: true }),
      );
      expect(sent).to.deep.equal(signals);
    });
  }
});
