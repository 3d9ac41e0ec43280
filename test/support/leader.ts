import { createLogger } from 'winston';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { HeartbeatHandler } from '../../src/operator/cluster/heartbeat-handler';
import { ClusterObservationTracker } from '../../src/operator/cluster/memory';
import { DecisionRecorder } from '../../src/operator/cluster/recorder';

export interface Leader {
  readonly answers: HeartbeatHandler;
  readonly memory: ClusterObservationTracker;
  readonly ask: (
    server: string,
    bootId?: string,
  ) => ReturnType<HeartbeatHandler['changedAssignment']>;
  readonly bootOf: (server: string) => string;
  readonly close: () => void;
}

/** Creates an operator leader in the given situation. Watch requests use an outdated digest. */
export function leaderOf(situation: ClusterSnapshot, isCertain = true): Leader {
  let nowMs = 0;
  const clock = { monotonicMs: () => (nowMs += 1), now: () => new Date(0) };
  const memory = new ClusterObservationTracker({
    ...{ clock, newUid: () => 'uid', image: 'pgswarm:test', fingerprints: () => null },
    ...{ leaderEpoch: 1, onLeasesExpired: () => undefined, recorder: new DecisionRecorder() },
  });
  const { record, state, observation } = situation;
  memory.applyEvent({ kind: 'records', record, state });
  memory.applyEvent({ kind: 'taken-over', leasesForMs: 0 });
  memory.applyEvent({ kind: 'swarm', seen: observation.swarm! });
  for (const { report } of Object.values(observation.reports)) {
    memory.applyEvent({ kind: 'report', report: { ...report, sequence: 1 } });
  }
  const answers = new HeartbeatHandler({
    ...{ cluster: 'orders', memory, clock, log: createLogger({ silent: true }) },
    ...{ areWritesConfirmed: () => isCertain, leadingLeftMs: () => 60_000 },
    ...{ onSignificantReport: () => undefined },
  });
  const ask = (server: string, bootId = bootOf(server)) =>
    answers.changedAssignment({ server, bootId, digest: 'what it was told before' });
  const bootOf = (server: string): string => observation.reports[server]!.report.bootId;
  return { answers, memory, ask, bootOf, close: () => memory.close() };
}
