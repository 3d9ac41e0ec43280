import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { TaskRunner, type TaskRun, type TaskStatus } from '../../../src/instance/task-runner';

const DONE: TaskStatus = { state: 'done', words: 'complete' };
const FAILED: TaskStatus = { state: 'failed', words: 'aborted' };

describe('the task runner', () => {
  let runner: TaskRunner<{ readonly id: string }>;
  let runs: (TaskRun & { readonly end: (status: TaskStatus) => void })[];

  beforeEach(() => {
    runner = new TaskRunner('Task', createLogger({ silent: true }));
    runs = [];
  });

  async function start(id: string): Promise<void> {
    runner.start({ id }, {}, (run) => new Promise((end) => runs.push({ ...run, end })));
    await nextTurn();
  }

  async function end(index: number, status: TaskStatus): Promise<void> {
    runs[index]!.end(status);
    await nextTurn();
  }

  it('runs an order once, even if it fails', async () => {
    await start('a');
    await start('a');
    await end(0, FAILED);
    await start('a');
    expect(runs).to.have.length(1);
    expect(runner.progress).to.eql({ id: 'a', ...FAILED });
    expect(runner.running).to.equal(null);
  });

  it('aborts the previous order, and lets it end first without reporting', async () => {
    await start('a');
    await start('b');
    expect(runs.map(({ signal }) => signal.aborted)).to.eql([true]);
    await end(0, FAILED);
    expect(runs.map(({ signal }) => signal.aborted)).to.eql([true, false]);
    expect(runner.progress).to.eql({ id: 'b', state: 'running', words: 'starting' });
  });

  it('reports that an aborted attempt succeeded anyway', async () => {
    await start('a');
    runner.abort();
    await end(0, DONE);
    expect(runner.progress).to.eql({ id: 'a', ...DONE });
  });

  it('keeps the status of an abandoned attempt, and waits for its cleanup', async () => {
    await start('a');
    let isCleanedUp = false;
    void runner.abandon(FAILED).then(() => (isCleanedUp = true));
    runs[0]!.onProgress('late');
    await start('a');
    expect([runs[0]!.signal.aborted, isCleanedUp]).to.eql([true, false]);
    await end(0, DONE);
    expect([runs.length, isCleanedUp]).to.eql([1, true]);
    expect(runner.progress).to.eql({ id: 'a', ...FAILED });
  });

  it('keeps the result of an attempt that has ended', async () => {
    await start('a');
    await end(0, DONE);
    runs[0]!.onProgress('late');
    await runner.abandon(FAILED);
    expect(runner.progress).to.eql({ id: 'a', ...DONE });
  });

  it('starts nothing after it has been closed', async () => {
    await start('a');
    runner.close();
    await end(0, FAILED);
    await start('b');
    expect(runs.map(({ signal }) => signal.aborted)).to.eql([true]);
  });
});
