import { expect } from 'chai';
import {
  recordContainerExit,
  isContainerPossiblyRunning,
  type InstanceConnections,
  type ContainerExits,
} from '../../src/core/memory/container-exits';
import { type ClusterObservation } from '../../src/core/observation';
import { running, withReport, withSwarm } from '../support/world';

const task = (state: string) => ({
  ...{ id: 't1', service: 'pgswarm-orders-pg1', nodeId: 'id-n1', state },
  ...{ desiredState: 'running', error: null, createdAt: '' },
});

type Seen = Pick<ClusterObservation, 'reports' | 'swarm'>;

/** Builds an observation from the time of the primary's last report and its Swarm task state. */
function seen(reportedAtMs: number, state = 'failed'): Seen {
  const reporting = withReport(running(), 'pg1', { taskId: 't1', bootId: 'b1' });
  const { reports, swarm } = withSwarm(reporting, { tasks: [task(state)] }).observation;
  return {
    reports: { pg1: { ...reports['pg1']!, seenAtMs: reportedAtMs } },
    swarm: { ...swarm!, seenAtMs: 10_000 },
  };
}
const silent: InstanceConnections = { connected: [], hungUpAtMs: {} };
const open: InstanceConnections = { connected: ['b1'], hungUpAtMs: {} };

/** Records one observation and returns whether the container is considered running. */
const isAlive = (
  what: Seen,
  contacts: InstanceConnections,
  nowMs: number,
  before: ContainerExits = {},
): boolean =>
  isContainerPossiblyRunning(
    recordContainerExit(before, 't1', what, contacts, nowMs),
    't1',
    what,
    contacts,
    nowMs,
  );

describe('a container that Swarm reports as exited', () => {
  it('has exited if it disconnected after its last report', () => {
    expect(isAlive(seen(9_500), { connected: [], hungUpAtMs: { b1: 9_900 } }, 10_050)).to.equal(
      false,
    );
  });

  it('has exited if it has not reported for longer than a heartbeat interval', () => {
    expect(isAlive(seen(9_500), silent, 10_050)).to.equal(true);
    expect(isAlive(seen(9_500), silent, 11_600)).to.equal(false);
  });

  it('is running if it is connected', () => {
    expect(isAlive(seen(9_500), open, 10_050)).to.equal(true);
  });

  it('is running if it reported afterward, even if it has since disconnected', () => {
    const hungUp = { connected: [], hungUpAtMs: { b1: 10_500 } };
    expect(isAlive(seen(10_400), hungUp, 20_000)).to.equal(true);
  });

  it('is running if it stayed connected long afterward, even if it has since disconnected', () => {
    const known = recordContainerExit({}, 't1', seen(9_500), open, 10_900);
    const hungUp = { connected: [], hungUpAtMs: { b1: 10_950 } };
    expect(isAlive(seen(9_500), hungUp, 20_000, known)).to.equal(true);
  });
});
