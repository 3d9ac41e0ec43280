/**
 * Regression: an unanswered watch never timed out because its signal had been garbage-collected.
 */
import { expect } from 'chai';
import { getEventListeners, once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createTimeoutSignal, runWithTimeout } from '../../../src/adapters/timeout';

const collectGarbage = (): void => {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
};

describe('a timeout combined with other signals', () => {
  it('fires even if nothing holds a reference to it', async () => {
    const struck = once(createTimeoutSignal(100, new AbortController().signal), 'abort');
    // Weakly referenced objects survive until the end of the current event loop turn.
    await new Promise(setImmediate);
    collectGarbage();
    const late = new Promise<'late'>((resolve) => setTimeout(resolve, 1_500, 'late'));
    const first = await Promise.race([struck, late]);
    expect((first as readonly Event[])[0]).to.have.nested.property(
      'target.reason.name',
      'TimeoutError',
    );
  });

  it('processes pending input before firing after the event loop was blocked', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
    const [answering] = (await once(server, 'connection')) as [Socket];
    answering.end('in time');
    await once(answering, 'finish');
    const order: string[] = [];
    socket.on('data', () => order.push('answer'));
    const limit = createTimeoutSignal(20);
    limit.addEventListener('abort', () => order.push('limit'));
    // Block the event loop until both the timer and the response are pending.
    const isOver = performance.now() + 100;
    while (performance.now() < isOver);
    await once(limit, 'abort');
    server.close();
    expect(order).to.deep.equal(['answer', 'limit']);
  });

  it('aborts as soon as any of the signals aborts', () => {
    const [one, other] = [new AbortController(), new AbortController()];
    const limited = createTimeoutSignal(60_000, one.signal, other.signal);
    other.abort('hung up');
    expect(limited.reason).to.equal('hung up');
  });

  it('aborts immediately if a signal has already aborted', () => {
    expect(createTimeoutSignal(60_000, AbortSignal.abort('hung up')).reason).to.equal('hung up');
  });

  it('leaves no reference on a long-lived signal', async () => {
    const source = new AbortController();
    const finished = await runWithTimeout(60_000, [source.signal], (each) => Promise.resolve(each));
    await runWithTimeout(1, [source.signal], (each) => once(each, 'abort'));
    expect(getEventListeners(source.signal, 'abort')).to.deep.equal([]);
    source.abort();
    expect(finished.aborted).to.equal(false);
  });

  it('is cancelled by a result and fires otherwise', async () => {
    const signals: AbortSignal[] = [];
    const answer = await runWithTimeout(20, [], async (signal) => {
      signals.push(signal);
      return await Promise.resolve('in time');
    });
    const silence = runWithTimeout(40, [], async (signal) => {
      await once(signal, 'abort');
      signal.throwIfAborted();
    });
    const error: unknown = await silence.catch((reason: unknown) => reason);
    expect(answer).to.equal('in time');
    expect(error).to.have.property('name', 'TimeoutError');
    expect(signals.map(({ aborted }) => aborted)).to.deep.equal([false]);
  });
});
