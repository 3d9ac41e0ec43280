/** Runs the production operator against the simulated Raft store and Swarm. */
import { HEARTBEAT_API_PATH } from '../../../src/adapters/control/server';
import { type SignedResponse } from '../../../src/adapters/control/signed-client';
import { elapsedMs } from '../../../src/adapters/clock';
import { type Log } from '../../../src/adapters/log';
import { OPERATOR_PORT } from '../../../src/core/base/names';
import { type Clock, type Store, type Swarm } from '../../../src/core/model/ports';
import { ASSIGNMENT_POLL_TIMEOUT_MS } from '../../../src/core/model/protocol';
import { LeaderElection } from '../../../src/operator/leadership';
import { Operator } from '../../../src/operator/operator';
import { type SimProcess } from '../kernel/process';
import { type Exchange } from './exchange';
import { type Raft } from './raft';
import { OverlayMonitor } from '../../../src/operator/overlay-monitor';
import { type OverlayTransport } from './overlay';
import { decodeReport, encodeHeartbeatResponse } from '../../../src/adapters/control/codec';

export interface OperatorOptions {
  readonly process: SimProcess;
  /** The node's host name. */
  readonly node: string;
  readonly holder: string;
  readonly address: string;
  readonly raft: Raft;
  readonly swarm: Swarm;
  readonly exchange: Exchange;
  readonly transport: OverlayTransport;
  readonly log: Log;
  readonly newUid: () => string;
}

const OK = 200;
const NOT_LEADER = 421;
const FINGERPRINTS = { control: 'c0', replication: 'r0', owner: 'o0', endpoint: 'e0' };
const clock: Clock = { monotonicMs: () => elapsedMs(), now: () => new Date() };

export interface RunningOperator {
  readonly process: SimProcess;
  readonly operator: Operator;
  readonly leadership: LeaderElection;
  readonly overlay: OverlayMonitor;
  /** Simulates SIGTERM. */
  readonly terminate: () => void;
}

/** Must be called within an event of the operator's process. */
export function startOperator(options: OperatorOptions): RunningOperator {
  const { process, node, holder, address, swarm, exchange, log, newUid } = options;
  const store = storeOf(options.raft, process);
  const overlay = new OverlayMonitor({
    ...{ ...options.transport, clock, log },
    self: { node, address },
    onView: (view, isConfirmed) => operator.noticeOverlay(view, isConfirmed),
  });
  const leadership: LeaderElection = new LeaderElection({
    isImpaired: () => overlay.isCutOff(),
    store,
    clock,
    log,
    self: { holder, address: `${address}:${OPERATOR_PORT}`, node },
    onElected: (epoch, haveLeasesExpired) => void operator.startLeading(epoch, haveLeasesExpired),
    onLeadershipLost: () => operator.stopLeading(),
  });
  const operator: Operator = new Operator({
    store,
    swarm,
    clock,
    log,
    image: 'pgswarm:sim',
    node,
    leadership,
    newUid,
    fingerprints: () => FINGERPRINTS,
  });
  const running = { process, operator, leadership, overlay };
  exchange.listen(
    { host: address, port: OPERATOR_PORT },
    {
      process,
      channel: 'control',
      answer: ({ path, body }, gone) =>
        path === HEARTBEAT_API_PATH ? beat(operator, body) : watch(running, body, gone),
    },
  );
  overlay.start();
  leadership.start();
  return { ...running, terminate: () => void leave(operator, leadership, process) };
}

async function leave(
  operator: Operator,
  leadership: LeaderElection,
  process: SimProcess,
): Promise<void> {
  operator.stopLeading();
  await leadership.release();
  process.kill();
}

function beat(operator: Operator, body: string): Promise<SignedResponse> {
  const answer = operator.report(decodeReport(JSON.parse(body)));
  const status = 'notLeader' in answer ? NOT_LEADER : OK;
  return Promise.resolve({ status, body: JSON.stringify(encodeHeartbeatResponse(answer)) });
}

/** Mirrors the watch handler in `adapters/control/server`. */
async function watch(
  { operator, leadership }: Pick<RunningOperator, 'operator' | 'leadership'>,
  body: string,
  gone: AbortSignal,
): Promise<SignedResponse> {
  if (!leadership.isLeading()) {
    const answer = { notLeader: true, leader: leadership.leaderAddress() };
    return { status: NOT_LEADER, body: JSON.stringify(answer) };
  }
  const { cluster, server, digest, bootId } = JSON.parse(body) as Record<string, string>;
  const ended = new AbortController();
  const late = new DOMException('the watch timed out', 'TimeoutError');
  const timer = setTimeout(() => ended.abort(late), ASSIGNMENT_POLL_TIMEOUT_MS);
  const request = { server: server ?? '', digest: digest ?? '', bootId: bootId ?? '' };
  const signal = AbortSignal.any([gone, ended.signal]);
  const news = await operator.waitForChange(cluster ?? '', request, signal);
  clearTimeout(timer);
  return { status: OK, body: JSON.stringify(encodeHeartbeatResponse(news) ?? {}) };
}

function storeOf(raft: Raft, process: SimProcess): Store {
  return {
    list: () => raft.call(process, () => raft.list()),
    read: (name) => raft.call(process, () => raft.read(name)),
    create: (name, value) => raft.call(process, () => raft.create(name, value)),
    update: (record, value) => raft.call(process, () => raft.update(record, value)),
    remove: (record) => raft.call(process, () => raft.remove(record)),
  };
}
