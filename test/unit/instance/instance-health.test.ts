import { expect } from 'chai';
import { type PostgresReport, type AssignedTask } from '../../../src/core/model/protocol';
import {
  checkInstanceHealth,
  checkPrimaryHealth,
  checkReplicaHealth,
  type InstanceHealth,
} from '../../../src/instance/health-server';
import {
  countConsecutiveCrashes,
  restartDelayMs,
} from '../../../src/instance/postgres/restart-backoff';

const both = { systemIdentifier: '7', timeline: 1, pendingRestart: [] };
const primary: PostgresReport = {
  state: 'primary',
  ...both,
  lsn: '0/A0',
  standbys: [],
  syncNames: '',
  isSyncInForce: true,
};
const standby = (status: string | null, upstreamLsn: string | null = '0/B0'): PostgresReport => ({
  state: 'standby',
  ...both,
  receivedLsn: '0/B0',
  replayedLsn: '0/A0',
  upstreamLsn,
  receiver: status === null ? null : { status, host: 'pg1' },
});
const asPrimary: AssignedTask = {
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
};
const wait: AssignedTask = { kind: 'wait', because: 'test' };

const health = (
  postgres: PostgresReport,
  task: AssignedTask | null,
  changes: Partial<InstanceHealth> = {},
): InstanceHealth => ({
  report: {
    cluster: 'orders',
    server: 'pg1',
    bootId: 'b',
    protocol: 20,
    currentAssignment: null,
    volume: { kind: 'empty' },
    postgres,
    busy: null,
    problem: null,
    checkpointedFor: null,
    taskId: null,
    promiseLeftMs: null,
    isLeaving: false,
    restartedFor: null,
    archive: null,
    backup: null,
    restoreFeasibility: null,
    restored: null,
    backups: [],
    scratchRestore: null,
    dataVolume: null,
    divergence: null,
  },
  task,
  contactAgeMs: 0,
  heartbeatLoopAgeMs: 0,
  leaseLeftMs: null,
  ...changes,
});

describe('health', () => {
  const starting: PostgresReport = { state: 'starting', recoveryBytes: null };
  const rows = [
    {
      name: 'is running as assigned',
      of: checkInstanceHealth(health(primary, asPrimary)),
      ok: true,
    },
    {
      name: 'should be running but is not',
      of: checkInstanceHealth(health(starting, asPrimary)),
      ok: false,
    },
    { name: 'is not required to run', of: checkInstanceHealth(health(starting, wait)), ok: true },
    {
      name: 'has a stuck heartbeat loop',
      of: checkInstanceHealth(health(primary, asPrimary, { heartbeatLoopAgeMs: 60_000 })),
      ok: false,
    },
    { name: 'is the primary', of: checkPrimaryHealth(health(primary, asPrimary)), ok: true },
    {
      name: 'is a primary without an assignment',
      of: checkPrimaryHealth(health(primary, null)),
      ok: false,
    },
    {
      name: 'has not been promoted yet',
      of: checkPrimaryHealth(health(standby('streaming'), asPrimary)),
      ok: false,
    },
    { name: 'streams', of: checkReplicaHealth(health(standby('streaming'), wait), null), ok: true },
    {
      name: 'lags by exactly the limit',
      of: checkReplicaHealth(health(standby('streaming'), wait), 16),
      ok: true,
    },
    {
      name: 'lags by more than the limit',
      of: checkReplicaHealth(health(standby('streaming'), wait), 15),
      ok: false,
    },
    {
      name: 'is not streaming',
      of: checkReplicaHealth(health(standby(null), wait), null),
      ok: false,
    },
    {
      name: 'is connected but has not received the upstream LSN',
      of: checkReplicaHealth(health(standby('streaming', null), wait), null),
      ok: false,
    },
    {
      name: 'is a primary when a replica is required',
      of: checkReplicaHealth(health(primary, asPrimary), null),
      ok: false,
    },
  ];
  for (const { name, of, ok } of rows) {
    it(`${ok ? 'passes' : 'fails'} for a server that ${name}`, () => {
      expect(of.ok, of.reason).to.equal(ok);
    });
  }
});

describe('the restart delay after a crash', () => {
  /** `runs` lists the server's uptime before each crash. */
  const rows = [
    { name: 'is zero after the first crash', runs: [500], delayMs: 0 },
    { name: 'is one second after the second consecutive crash', runs: [500, 0], delayMs: 1000 },
    { name: 'grows exponentially', runs: [500, 0, 9000, 0], delayMs: 4000 },
    { name: 'is capped', runs: Array<number>(20).fill(0), delayMs: 30_000 },
    { name: 'is reset after a period of stable operation', runs: [500, 0, 0, 12_000], delayMs: 0 },
    {
      name: 'treats a failed start as a consecutive crash',
      runs: [20_000, -Infinity],
      delayMs: 1000,
    },
  ];
  for (const { name, runs, delayMs } of rows) {
    it(name, () => {
      const crashes = runs.reduce((before, ranMs) => countConsecutiveCrashes(before, ranMs), 0);
      expect(restartDelayMs(crashes)).to.equal(delayMs);
    });
  }
});
