import { expect } from 'chai';
import { spy } from 'sinon';
import { createLogger, type Logger } from 'winston';
import { EndpointCoordinator } from '../../../src/instance/endpoint-coordinator';
import { type ServerRoutingReport } from '../../../src/core/swarm/endpoint/route';
import { failureOf } from '../../support/failure';

const REPORT: ServerRoutingReport = {
  server: 'pg1',
  term: 1,
  serves: 'writes',
  isEnding: false,
  address: '10.0.200.2',
  port: 5432,
  servers: ['pg1', 'pg2'],
  database: 'app',
  settings: { pooling: 'session', clientsMax: 1000, connectionsMax: 42 },
};

describe('the endpoint coordinator', () => {
  const { signal } = new AbortController();
  let desk: EndpointCoordinator;
  let log: Logger;
  let report: ServerRoutingReport | null;

  beforeEach(() => {
    report = REPORT;
    log = createLogger({ silent: true });
    desk = new EndpointCoordinator(Buffer.from('key'), log);
    desk.setReportSource(() => report);
    desk.changed();
  });

  /** Simulates an endpoint that has received the current report and starts a long poll. */
  async function follow(
    endpoint: string,
    isHeld = false,
  ): Promise<{ readonly next: Promise<ServerRoutingReport>; readonly isAnswered: () => boolean }> {
    const { digest } = await desk.answer({ endpoint, known: null, isHeld, status: null }, signal);
    let isAnswered = false;
    const next = desk
      .answer({ endpoint, known: digest, isHeld, status: null }, signal)
      .then((answer) => {
        isAnswered = true;
        return answer.report;
      });
    return { next, isAnswered: () => isAnswered };
  }

  it('responds immediately to the first request, and to a long poll when the report changes', async () => {
    const { next, isAnswered } = await follow('one');
    await turns();
    expect(isAnswered()).to.equal(false);
    report = { ...REPORT, serves: 'nothing' };
    desk.changed();
    expect(await next).to.deep.equal(report);
  });

  it('waits until every endpoint has applied narrowed addresses', async () => {
    const { next } = await follow('one');
    await desk.waitForNarrowedAccess(Infinity);
    report = { ...REPORT, proxy: { address: '10.9.0.4', ranges: {}, isNarrowed: true } };
    let isOver = false;
    const waiting = desk.waitForNarrowedAccess(Infinity).then(() => (isOver = true));
    expect(await next).to.eql(report);
    const request = { endpoint: 'one', known: null, isHeld: false, status: null };
    const { digest: known } = await desk.answer(request, signal);
    void desk.answer({ ...request, known, isApplied: false }, signal);
    // This call times out after several checks, which the first call has then also made.
    const warn = spy(log, 'warn');
    await desk.waitForNarrowedAccess(100);
    expect(warn.firstCall.firstArg).to.include('did not confirm');
    expect(isOver).to.equal(false);
    void desk.answer({ ...request, known, isApplied: true }, signal);
    await waiting;
  });

  it("does not end a long poll because of another endpoint's request", async () => {
    await follow('other', true);
    const { isAnswered } = await follow('one');
    const again = await follow('other', true);
    await turns();
    expect([isAnswered(), again.isAnswered()]).to.deep.equal([false, false]);
  });

  it('rejects requests until endpoints are configured', async () => {
    report = null;
    const failure = await failureOf(
      desk.answer({ endpoint: 'one', known: null, isHeld: false, status: null }, signal),
    );
    expect(failure.message).to.include('has not received the endpoint configuration');
  });

  it('stops PostgreSQL once all endpoints have paused their clients', async () => {
    const [one, other] = [await follow('one'), await follow('other')];
    let isStopped = false;
    const stopped = desk.drainAndRun(async () => {
      isStopped = true;
      await Promise.resolve();
    });
    expect([(await one.next).isEnding, (await other.next).isEnding]).to.deep.equal([true, true]);
    void follow('one', true);
    await turns();
    expect(isStopped).to.equal(false);
    void follow('other', true);
    await stopped;
    expect(isStopped).to.equal(true);
  });

  it('stops PostgreSQL immediately if there are no endpoints', async () => {
    const stop = spy(async () => await Promise.resolve());
    const stopped = desk.drainAndRun(stop);
    expect(stop.callCount).to.equal(1);
    await stopped;
  });
});

async function turns(): Promise<void> {
  for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
}
