/**
 * Simulates all servers in one process. Each sends a heartbeat every second and watches for
 * assignments, using the instance manager's real code. The benchmark starts it as `fleet.ts COUNT`.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { Socket, type TcpSocketConnectOpts } from 'node:net';
import { createLogger } from 'winston';
import { ControlClient, type ControlResponse } from '../../../src/adapters/control/client';
import { OPERATOR_PORT } from '../../../src/core/base/names';
import { HEARTBEAT_INTERVAL_MS, type Report } from '../../../src/core/model/protocol';
import { HeartbeatSender } from '../../../src/instance/lease/heartbeats';
import { pairs, type Pair } from './clusters';

const log = createLogger({ silent: true });

function server(
  { name: cluster, key }: Pair,
  first: Report,
  onContact: () => void,
): HeartbeatSender {
  const control = new ControlClient({
    ...{ cluster, key, operators: '127.0.0.1', operatorPort: OPERATOR_PORT },
  });
  let report = first;
  let hasContact = false;
  return new HeartbeatSender({
    ...{ control, log, identity: first },
    report: () => (report = { ...report, sequence: report.sequence + 1 }),
    accept: (answer) => {
      report = { ...report, currentAssignment: obeyed(answer) };
      if (!hasContact) onContact();
      hasContact = true;
      return answer.assignment.reportEveryMs;
    },
  });
}

const obeyed = ({ assignment }: ControlResponse): Report['currentAssignment'] => ({
  ...{ leaderEpoch: assignment.leaderEpoch, term: assignment.term, task: assignment.task.kind },
  contract: assignment.task.kind === 'primary' ? assignment.task.contract : null,
  rollCall: assignment.rollCall,
});

/** The operator limits connections per address, so each server uses its own loopback address. */
const ADDRESS = new AsyncLocalStorage<string>();
const addressOf = (index: number): string =>
  `127.0.${1 + Math.floor(index / 250)}.${1 + (index % 250)}`;

function connectFromThere(): void {
  const { connect } = Socket.prototype as { connect: (...all: unknown[]) => Socket };
  Socket.prototype.connect = function (this: Socket, ...all: unknown[]): Socket {
    const [first] = all as [TcpSocketConnectOpts | [TcpSocketConnectOpts]];
    const options = Array.isArray(first) ? first[0] : first;
    options.localAddress = ADDRESS.getStore();
    return connect.apply(this, all);
  };
}

function run(count: number): void {
  connectFromThere();
  const servers = pairs(count).flatMap((pair) => pair.reports.map((report) => ({ pair, report })));
  let silent = servers.length;
  const onContact = (): void => {
    silent -= 1;
    if (silent === 0) process.send?.('all in contact');
  };
  // Stagger the heartbeats, because real servers do not start simultaneously.
  servers.forEach(({ pair, report }, index) =>
    setTimeout(
      () => void ADDRESS.run(addressOf(index), () => server(pair, report, onContact).run()),
      (index * HEARTBEAT_INTERVAL_MS) / servers.length,
    ),
  );
  process.once('disconnect', () => process.exit());
}

run(Number(process.argv[2]));
