import { expect } from 'chai';
import { createLogger } from 'winston';
import { type ControlResponse } from '../../../src/adapters/control/client';
import { type Assignment, type Report } from '../../../src/core/model/protocol';
import { HeartbeatSender } from '../../../src/instance/lease/heartbeats';

const IDENTITY = { cluster: 'orders', server: 'pg2', bootId: 'b', node: 'n2' } as never;

/** Builds an operator response. `atMs` is on the operator leader's clock. */
const response = (because: string, atMs: number, leaderEpoch = 1): ControlResponse => ({
  assignment: { leaderEpoch, reportEveryMs: 1000, task: { kind: 'wait', because } } as Assignment,
  ...{ leaseMs: null, positions: {}, archivePauseMs: null, atMs, digest: because },
});

describe('heartbeats', () => {
  let heart: HeartbeatSender;
  let obeyed: string[];
  let reports: ((answer: ControlResponse) => void)[];
  let watches: {
    readonly digest: string;
    readonly answer: (news: ControlResponse | null) => void;
  }[];
  let running: Promise<void>;

  beforeEach(() => {
    [obeyed, reports, watches] = [[], [], []];
    heart = new HeartbeatSender({
      identity: IDENTITY,
      log: createLogger({ silent: true }),
      report: () => ({}) as Report,
      accept: ({ assignment: { task } }) => {
        obeyed.push((task as { readonly because: string }).because);
        return 1000;
      },
      control: {
        sendHeartbeat: () => new Promise((resolve) => reports.push(resolve)),
        watch: ({ digest }, signal) =>
          new Promise((answer, reject) => {
            watches.push({ digest, answer });
            signal.addEventListener('abort', () => reject(new Error('ended')));
          }),
        close: () => undefined,
      },
    });
    running = heart.run();
  });

  afterEach(async () => {
    heart.stop();
    for (const answer of reports) answer(response('the end', 1e9));
    await running;
  });

  const until = async (isSo: () => boolean): Promise<void> => {
    while (!isSo()) await new Promise((resolve) => setTimeout(resolve, 1));
  };

  it('apply an assignment from a watch immediately and acknowledge it', async () => {
    reports[0]!(response('first', 1));
    await until(() => watches.length === 1);
    watches[0]!.answer(response('second', 2));
    await until(() => reports.length === 2);
    expect(obeyed).to.deep.equal(['first', 'second']);
    await until(() => watches.length === 2);
    expect(watches[1]!.digest).to.equal('second');
  });

  it('ignore an older response that arrives out of order', async () => {
    reports[0]!(response('first', 1));
    await until(() => watches.length === 1);
    heart.sendNow();
    await until(() => reports.length === 2);
    watches[0]!.answer(response('third', 3));
    await until(() => watches.length === 2);
    reports[1]!(response('second', 2));
    await until(() => reports.length === 3);
    expect(obeyed).to.deep.equal(['first', 'third']);
  });

  it('accept a new operator leader regardless of its clock', async () => {
    reports[0]!(response('first', 1000));
    await until(() => watches.length === 1);
    watches[0]!.answer(response('second', 5, 2));
    await until(() => obeyed.length === 2);
    expect(obeyed).to.deep.equal(['first', 'second']);
  });

  it('send a report if a watch signals a change without an assignment', async () => {
    reports[0]!(response('first', 1));
    await until(() => watches.length === 1);
    watches[0]!.answer(null);
    await until(() => reports.length === 2);
    reports[1]!(response('second', 2));
    await until(() => obeyed.length === 2);
    expect(obeyed).to.deep.equal(['first', 'second']);
  });
});
