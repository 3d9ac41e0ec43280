/** Runs a real operator in this process, with an in-memory store and a simulated Swarm. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo } from 'node:net';
import { createLogger } from 'winston';
import { type ApiRoute } from '../../../src/adapters/control/routes';
import { createControlServer } from '../../../src/adapters/control/server';
import { detectPostgresMajorVersion } from '../../../src/adapters/postgres/new-data-directory';
import { simulateStep } from '../../../src/core/reconcile/plan/model';
import { specRecordName } from '../../../src/core/base/names';
import { type Clock, type Swarm } from '../../../src/core/model/ports';
import { type NotLeaderResponse } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { type PostgresVersion } from '../../../src/core/model/spec/spec';
import { createCliRoutes } from '../../../src/operator/cli-routes';
import { Keyring } from '../../../src/operator/keyring';
import { LeaderElection } from '../../../src/operator/leadership';
import { instrumentStore } from '../../../src/operator/instrumentation';
import { Operator } from '../../../src/operator/operator';
import { OperatorMetrics } from '../../../src/operator/operator-metrics';
import { MemoryStore } from '../../support/memory-store';
import { findBinDirectory } from './instance-process';

const clock: Clock = { monotonicMs: () => performance.now(), now: () => new Date() };
const log = createLogger({ silent: true });

export interface InProcessOperator {
  readonly metrics: OperatorMetrics;
  readonly leadership: LeaderElection;
  /** The port for heartbeats and forwarded requests. */
  readonly port: number;
  /** The API routes for the CLI and the web UI. */
  readonly routes: readonly ApiRoute[];
  readonly stop: () => Promise<void>;
}

/** Starts an operator for the given cluster, using the locally installed PostgreSQL version. */
export async function startInProcessOperator(
  wanted: ClusterSnapshot,
  key: Buffer,
): Promise<InProcessOperator> {
  const { record } = wanted;
  const version = (await detectPostgresMajorVersion(findBinDirectory() ?? '')) as PostgresVersion;
  const postgres = { ...record.spec.postgres, version };
  const declared = { ...wanted, record: { ...record, spec: { ...record.spec, postgres } } };
  const memory = new MemoryStore();
  await memory.create(specRecordName(declared.record.spec.cluster), declared.record);
  const metrics = new OperatorMetrics();
  const store = instrumentStore(memory, metrics);
  const leadership: LeaderElection = new LeaderElection({
    ...{ store, clock, log },
    self: { holder: 'here', address: '127.0.0.1:0', node: 'n1' },
    onElected: (epoch, haveLeasesExpired) => void operator.startLeading(epoch, haveLeasesExpired),
    onLeadershipLost: () => operator.stopLeading(),
  });
  const operator: Operator = new Operator({
    ...{ store, clock, log, leadership, swarm: modelled(declared) },
    image: 'pgswarm:test',
    node: 'n1',
    newUid: randomUUID,
    meter: metrics,
    fingerprints: () => ({ control: 'c0', replication: 'r0', owner: 'o0', endpoint: 'e0' }),
  });
  const routes = createCliRoutes(operator, new Keyring({ store, clock }), null);
  const notLeader = (): NotLeaderResponse | null =>
    leadership.isLeading() ? null : { notLeader: true, leader: null };
  const control = createControlServer({
    keyOf: () => Promise.resolve(key),
    knownKeyOf: () => key,
    onReport: (report) => operator.report(report),
    waitForChange: (cluster, request, signal) => operator.waitForChange(cluster, request, signal),
    ...{ notLeader, routes, log },
  }).listen(0, '127.0.0.1');
  await once(control, 'listening');
  metrics.show({
    leadingLeftMs: () => leadership.leftMs(),
    clusters: () => operator.clusters(),
    statusOf: (cluster) => operator.controller(cluster).status(),
  });
  leadership.start();
  return {
    ...{ metrics, leadership, routes, port: (control.address() as AddressInfo).port },
    stop: async () => {
      await leadership.release();
      control.close();
      control.closeAllConnections();
    },
  };
}

function modelled(declared: ClusterSnapshot): Swarm {
  let situation = declared;
  return {
    observe: () =>
      Promise.resolve({ ...situation.observation.swarm!, seenAtMs: clock.monotonicMs() }),
    apply: (step) => {
      situation = simulateStep(situation, step);
      return Promise.resolve();
    },
    watch: () => () => undefined,
  };
}
