/**
 * The baseline is a control server that sends a constant response to every heartbeat, so it costs
 * only HTTP, JSON and signatures. The benchmark starts it as `bare.ts COUNT`.
 */
import { createLogger } from 'winston';
import { createControlServer } from '../../../src/adapters/control/server';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { OPERATOR_PORT } from '../../../src/core/base/names';
import { type HeartbeatResponse } from '../../../src/core/model/protocol';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { running } from '../../support/world';
import { pairs } from './clusters';

function run(count: number): void {
  const keys = new Map(pairs(count).map(({ name, key }) => [name, key]));
  const answer = constantAnswer();
  createControlServer({
    keyOf: (cluster) => Promise.resolve(keys.get(cluster) ?? null),
    knownKeyOf: (cluster) => keys.get(cluster) ?? null,
    onReport: () => answer,
    waitForChange: (_cluster, _request, signal) =>
      new Promise((resolve) => signal.addEventListener('abort', () => resolve(null))),
    notLeader: () => null,
    routes: [],
    log: createLogger({ silent: true }),
  }).listen(OPERATOR_PORT, '127.0.0.1');
  process.once('disconnect', () => process.exit());
}

function constantAnswer(): HeartbeatResponse {
  const situation = running();
  if (situation.state === null) throw new Error('the model did not create a cluster');
  const assignment = findAssignment(buildClusterView(situation, situation.state), 'pg2');
  if (assignment === null) throw new Error('the model has no assignment for pg2');
  return { assignment, leaseMs: null, positions: {}, archivePauseMs: null };
}

run(Number(process.argv[2]));
