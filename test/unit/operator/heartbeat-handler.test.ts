import { expect } from 'chai';
import { type Report } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { leaderOf } from '../../support/leader';
import { afterRecord, running, spec, withReport, withSpec } from '../../support/world';
import { assignmentDigest } from '../../../src/adapters/control/codec';

const TTL_MS = 5000;
const pair = running({ failover: { ...spec().failover, mode: 'automatic', ttlMs: TTL_MS } });

const reportOf = ({ observation }: ClusterSnapshot, server: string): Report =>
  observation.reports[server]!.report;

/** Returns a switchover in which pg1 has stopped and pg2 has replayed all of its WAL. */
function handedOver(): ClusterSnapshot {
  let now = withSpec(pair, { primary: 'pg2' });
  now = afterRecord(now);
  now = withReport(now, 'pg1', { checkpointedFor: now.state!.change!.id });
  now = afterRecord(now);
  const { id } = now.state!.change!;
  const currentAssignment = {
    ...reportOf(now, 'pg1').currentAssignment!,
    task: 'stop' as const,
    rollCall: id,
  };
  const control = { clusterState: 'shut down', timeline: 1, endLsn: '0/3000000' };
  const stopped = { state: 'stopped', standbySignal: false, control } as never;
  now = withReport(now, 'pg1', { currentAssignment, postgres: stopped });
  now = withReport(now, 'pg2', {
    postgres: {
      ...(reportOf(now, 'pg2').postgres as object),
      ...{ receivedLsn: '0/3000000', replayedLsn: '0/3000000' },
    } as never,
  });
  return afterRecord(now);
}

describe('the response to an assignment watch', () => {
  const open: ReturnType<typeof leaderOf>[] = [];
  const lead = (...args: Parameters<typeof leaderOf>) => {
    const leader = leaderOf(...args);
    open.push(leader);
    return leader;
  };
  afterEach(() => {
    for (const { close } of open.splice(0)) close();
  });

  it('promotes the server immediately, with a lease that the leader records', () => {
    const situation = handedOver();
    expect(situation.state!.primary).to.equal('pg2');
    const { ask, memory } = lead(situation);
    const news = ask('pg2');
    expect(news!.assignment.task.kind).to.equal('primary');
    expect(news!.leaseMs).to.equal(TTL_MS);
    expect(memory.current.leases[0]?.endsAtMs).to.be.greaterThan(TTL_MS);
  });

  it('never shortens a lease that was granted earlier', () => {
    const { ask, memory } = lead(handedOver());
    memory.applyEvent({ kind: 'taken-over', leasesForMs: 10 * TTL_MS });
    const { leases } = memory.current;
    expect(ask('pg2')!.leaseMs).to.equal(TTL_MS);
    expect(memory.current.leases).to.deep.equal(leases);
  });

  it('includes no lease while a write by the leader may be in flight', () => {
    expect(lead(handedOver(), false).ask('pg2')!.leaseMs).to.equal(null);
  });

  it('is empty for a primary, whose lease is timed from its report', () => {
    expect(lead(pair).ask('pg1')).to.equal(null);
  });

  it('is empty if the server has restarted or already has the assignment', () => {
    const { answers, ask, bootOf, memory } = lead(pair);
    const { leases } = memory.current;
    expect(ask('pg2', 'another boot')).to.equal(null);
    const told = ask('pg2')!;
    const digest = assignmentDigest(told.assignment);
    expect(answers.changedAssignment({ server: 'pg2', bootId: bootOf('pg2'), digest })).to.equal(
      null,
    );
    expect(memory.current.leases).to.equal(leases);
  });
});
