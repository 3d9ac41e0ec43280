/** The restart of PgBouncer or HAProxy after a crash. */
import { expect } from 'chai';
import { createLogger } from 'winston';
import { superviseProgram, type RunningProgram } from '../../../src/endpoint/supervisor';

const CRASH = 'was terminated by SIGSEGV';

/** Supervises programs that crash after the given times. The program after those is shut down. */
async function supervise(uptimesMs: readonly number[]) {
  const events: string[] = [];
  const shutdown = new AbortController();
  const remaining = [...uptimesMs];
  let nowMs = 0;
  const start = (): Promise<RunningProgram> => {
    events.push('start');
    const uptimeMs = remaining.shift();
    let exit: (how: string) => void = () => undefined;
    const exited = new Promise<string>((resolve) => (exit = resolve));
    setImmediate(() => {
      nowMs += uptimeMs ?? 0;
      if (uptimeMs === undefined) shutdown.abort();
      else exit(CRASH);
    });
    const end = (): Promise<void> => {
      exit('exited with status 0');
      return Promise.resolve();
    };
    return Promise.resolve({
      program: { name: 'PgBouncer', exited, end },
      router: {
        announceStop: (problem) => void events.push(problem),
        close: () => void events.push('close'),
      },
    });
  };
  const log = createLogger({ silent: true });
  const code = await superviseProgram({ start, shutdown: shutdown.signal, log, now: () => nowMs });
  return { code, events };
}

const CRASHED = ['start', `PgBouncer ${CRASH}`, 'close'];
const STOPPED = ['start', 'it is restarting', 'PgBouncer exited with status 0', 'close'];

describe('the supervisor of an endpoint', () => {
  it('tells the servers about a shutdown before the program exits', async () => {
    expect(await supervise([])).to.deep.equal({ code: 0, events: STOPPED });
  });

  it('reports each crash and restarts the program', async () => {
    expect(await supervise([1000, 60_000])).to.deep.equal({
      code: 0,
      events: [...CRASHED, ...CRASHED, ...STOPPED],
    });
  });

  it('exits if the restarted program crashes within a minute', async () => {
    expect(await supervise([90_000, 59_999])).to.deep.equal({
      code: 1,
      events: [...CRASHED, ...CRASHED],
    });
  });
});
