import { expect } from 'chai';
import { createLogger } from 'winston';
import { type ControlResponse } from '../../../src/adapters/control/client';
import {
  type Assignment,
  type PostgresReport,
  type AssignedTask,
  type Report,
} from '../../../src/core/model/protocol';
import { Instance } from '../../../src/instance/instance';
import { type PostgresPort } from '../../../src/instance/postgres/postgres-port';
import { settingsWith } from '../../integration/support/assignments';
import { stoppedReport } from '../../support/world';

const IDENTITY = { cluster: 'orders', server: 'pg2', bootId: 'b' };
const SYSTEM = '7000000000000000001';
const UPSTREAM = {
  ...{ server: 'pg1', host: 'pg1', port: 5432 },
  ...{ slot: 'pgswarm_pg2', systemIdentifier: SYSTEM },
};
const STANDBY: AssignedTask = {
  ...{ kind: 'standby', upstream: UPSTREAM },
  ...{ slots: [], sync: null, restartFor: null },
};
const STREAMING = {
  ...{ state: 'standby', systemIdentifier: SYSTEM, timeline: 1, pendingRestart: [] },
  ...{ receivedLsn: '0/3000000', replayedLsn: '0/3000000', upstreamLsn: '0/3000000' },
  receiver: { status: 'streaming', host: 'pg1' },
} as PostgresReport;

/** The assignment that starts a failover election. */
const LAST_CALL: Assignment = {
  ...{ cluster: 'orders', server: 'pg2', leaderEpoch: 1, term: 1, task: STANDBY },
  ...{ settings: settingsWith(), ttlMs: 0, rollCall: '1.1', leaveUpstream: true, others: [] },
  ...{ backup: null, scratchRestore: null, plannedRestore: null, reportEveryMs: 250 },
};

describe('an instance', () => {
  it('does not abort an action that the same assignment triggered', async () => {
    const begun: { readonly kind: string; readonly signal: AbortSignal }[] = [];
    const answer: ControlResponse = {
      ...{ assignment: LAST_CALL, leaseMs: null, positions: {}, archivePauseMs: null },
      ...{ atMs: 1, digest: 'x' },
    };
    const postgres = {
      ...{ report: STREAMING, externalReport: STREAMING, details: null, hasSeenReload: true },
      ...{
        queryProblem: null,
        streamProblem: null,
        mayWrite: false,
        hasRun: true,
        pollIntervalMs: 0,
      },
      inspect: async () => await Promise.resolve(),
      refreshStatus: async () => await Promise.resolve(),
      stop: async () => await Promise.resolve(),
    } as unknown as PostgresPort;
    const instance = new Instance({
      ...{ identity: IDENTITY, taskId: null, stopGraceMs: 10_000 },
      volume: { kind: 'tagged', tag: { systemIdentifier: SYSTEM, volumeId: 'v2' } as never },
      log: createLogger({ silent: true }),
      ownAddress: () => null,
      peers: { prepare: () => undefined, requestPromises: () => new Promise(() => undefined) },
      control: {
        sendHeartbeat: async () => await Promise.resolve(answer),
        watch: (_, signal) =>
          new Promise((__, reject) => {
            signal.addEventListener('abort', () => reject(new Error('ended')));
          }),
        close: () => undefined,
      },
      assemble: (state, onChange) => ({
        postgres,
        watchdog: { setDeadline() {}, release() {}, isAlive: true, close() {} },
        // This component signals a change synchronously when it receives an assignment.
        others: [{ report: () => ({}), follow: onChange }],
        perform: async ({ kind }, signal) => {
          begun.push({ kind, signal });
          await new Promise(setImmediate);
          if (kind === 'leave-upstream') state.run.set({ isDetached: true });
          else instance.terminate();
        },
      }),
    });
    await instance.run();
    const [leaving, ...others] = begun;
    expect(leaving).to.have.property('kind', 'leave-upstream');
    expect(leaving?.signal.aborted).to.equal(false);
    expect(others.map(({ kind }) => kind)).to.not.include('leave-upstream');
  });

  it('reports its shutdown to a new operator leader before it exits in a switchover', async () => {
    const stopping = { ...LAST_CALL, task: { kind: 'stop', because: 'a switchover' } } as const;
    const answer = (assignment: Assignment): ControlResponse => ({
      ...{ assignment, leaseMs: null, positions: {}, archivePauseMs: null, digest: 'x' },
    });
    const stopped = stoppedReport('shut down');
    const received: Report[] = [];
    let [isStopped, refusalsLeft] = [false, 3];
    const postgres = {
      ...{ report: stopped, externalReport: stopped, details: null, hasSeenReload: true },
      ...{ queryProblem: null, streamProblem: null, mayWrite: false, hasRun: true },
      lacksWal: false,
      inspect: async () => await Promise.resolve(),
      stop: async () => await Promise.resolve((isStopped = true)),
    } as unknown as PostgresPort;
    const instance: Instance = new Instance({
      ...{ identity: IDENTITY, taskId: null, stopGraceMs: 60_000 },
      volume: { kind: 'tagged', tag: { systemIdentifier: SYSTEM, volumeId: 'v2' } as never },
      log: createLogger({ silent: true }),
      ownAddress: () => null,
      peers: { prepare: () => undefined, requestPromises: () => new Promise(() => undefined) },
      control: {
        sendHeartbeat: async (report) => {
          await new Promise(setImmediate);
          if (!isStopped) {
            setImmediate(() => instance.terminate());
            return answer(stopping);
          }
          if ((refusalsLeft -= 1) >= 0) throw new Error('there is no operator leader');
          received.push(report);
          return answer({ ...stopping, leaderEpoch: 2, term: 2, rollCall: null });
        },
        watch: () => Promise.reject(new Error('there is no operator leader')),
        close: () => undefined,
      },
      assemble: () => ({
        postgres,
        watchdog: { setDeadline() {}, release() {}, isAlive: true, close() {} },
        others: [],
        perform: async () => await Promise.resolve(),
      }),
    });
    await instance.run();
    expect(received[0]?.postgres).to.deep.equal(stopped);
    expect(received[0]?.currentAssignment).to.include({ task: 'stop', rollCall: '1.1' });
  });
});
