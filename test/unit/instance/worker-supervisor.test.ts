import { expect } from 'chai';
import sinon from 'sinon';
import { createLogger } from 'winston';
import { OperatingError } from '../../../src/core/base/errors';
import { type Reason } from '../../../src/core/base/reasons';
import { type SupervisedWorker } from '../../../src/instance/workers/supervised-worker';
import { WorkerSupervisor } from '../../../src/instance/workers/supervisor';
import { type Worker, type WorkerRunContext } from '../../../src/instance/workers/worker';

describe('the supervisor of background workers', () => {
  let clock: sinon.SinonFakeTimers;
  let supervisor: WorkerSupervisor;
  let logged: sinon.SinonSpy;
  let runs: (WorkerRunContext & { readonly atMs: number })[];

  beforeEach(() => {
    clock = sinon.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const log = createLogger({ silent: true });
    logged = sinon.spy(log, 'log');
    supervisor = new WorkerSupervisor(log);
    runs = [];
  });

  afterEach(() => {
    supervisor.stop();
    clock.restore();
  });

  const start = (work: () => Promise<void>, options: Partial<Worker> = {}): SupervisedWorker =>
    supervisor.start({
      name: 'subject',
      intervalMs: 1000,
      stallAfterMs: 10_000,
      run: (run) => {
        runs.push({ ...run, atMs: performance.now() });
        return work();
      },
      ...options,
    });
  const startSeconds = (): readonly number[] => runs.map(({ atMs }) => Math.round(atMs / 1000));
  const taking = (ms: number) => () => new Promise<void>((resolve) => setTimeout(resolve, ms));
  const failing = (): Promise<void> =>
    Promise.reject(new OperatingError('transient', 'DiskFull' as Reason, 'no space'));

  it('waits for the interval after each run, and reports the age of the last success', async () => {
    const worker = start(taking(3000));
    expect(worker.report()?.lastSuccessAgeMs).to.equal(null);
    await clock.tickAsync(9000);
    expect(startSeconds()).to.deep.equal([0, 4, 8]);
    expect(worker.report()).to.deep.equal({
      name: 'subject',
      lastSuccessAgeMs: 2000,
      failure: null,
    });
  });

  it('retries with backoff, warns once, and reports the failure until a run succeeds', async () => {
    const work = sinon.stub<[], Promise<void>>().callsFake(failing);
    const worker = start(work, { maxBackoffMs: 5000 });
    await clock.tickAsync(20_000);
    expect(startSeconds()).to.deep.equal([0, 1, 3, 7, 12, 17]);
    expect(worker.report()?.failure).to.deep.equal({
      reason: 'DiskFull' as Reason,
      message: 'no space',
      forMs: 20_000,
    });
    expect(logged.withArgs('warn').callCount).to.equal(1);
    work.callsFake(taking(2000));
    await clock.tickAsync(3000);
    expect(worker.report()?.failure?.forMs).to.equal(23_000);
    await clock.tickAsync(1000);
    expect(worker.report()?.failure).to.equal(null);
  });

  it('aborts and reports a hung run without overlapping it or delaying other workers', async () => {
    const worker = start(taking(100_000));
    const other = sinon.stub<[], Promise<void>>().resolves();
    supervisor.start({ name: 'other', intervalMs: 1000, run: other });
    await clock.tickAsync(60_000);
    worker.wake();
    worker.restart();
    expect(runs.map(({ signal }) => signal.aborted)).to.deep.equal([true]);
    expect(worker.report()?.failure).to.include({ reason: 'WorkerStalled', forMs: 60_000 });
    expect(other.callCount).to.equal(61);
    await clock.tickAsync(42_000);
    expect(startSeconds()).to.deep.equal([0, 101]);
    expect(worker.report()?.lastSuccessAgeMs).to.equal(null);
  });

  it('lets a run take any time while it makes progress', async () => {
    const worker = start(taking(1_000_000));
    for (let step = 0; step < 20; step += 1) {
      await clock.tickAsync(9000);
      runs[0]!.progress();
    }
    expect(worker.report()?.failure).to.equal(null);
    await clock.tickAsync(10_000);
    expect(worker.report()?.failure).to.include({ reason: 'WorkerStalled', forMs: 10_000 });
  });

  it('neither runs nor reports a disabled worker', async () => {
    start(failing, { isEnabled: () => performance.now() < 2000 });
    await clock.tickAsync(60_000);
    expect(startSeconds()).to.deep.equal([0, 1]);
    expect(supervisor.report()).to.deep.equal([]);
  });

  it('does not count a skipped interval as a success, and retries even if nothing is due', async () => {
    const worker = start(failing, { isDue: () => performance.now() === 2000 });
    await clock.tickAsync(6000);
    expect(startSeconds()).to.deep.equal([2, 3, 5]);
    expect(worker.report()?.lastSuccessAgeMs).to.equal(null);
  });

  it('runs once more after being woken during a run', async () => {
    const worker = start(taking(2000), { intervalMs: 60_000 });
    await clock.tickAsync(1000);
    worker.wake();
    worker.wake();
    await clock.tickAsync(30_000);
    expect(startSeconds()).to.deep.equal([0, 2]);
  });

  it('discards the current run and earlier results on a restart', async () => {
    const worker = start(taking(2000));
    await clock.tickAsync(4000);
    worker.restart();
    await clock.tickAsync(2000);
    expect(runs.map(({ signal }) => signal.aborted)).to.deep.equal([false, true, false]);
    expect(worker.report()?.lastSuccessAgeMs).to.equal(null);
  });

  it('aborts the current run and starts no other when it is stopped', async () => {
    start(taking(2000));
    await clock.tickAsync(1000);
    supervisor.stop();
    await clock.tickAsync(60_000);
    expect(runs.map(({ signal }) => signal.aborted)).to.deep.equal([true]);
  });
});
