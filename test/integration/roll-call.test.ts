/**
 * The LSN that a standby reports in a roll call must be final, and the standby must not acknowledge
 * further commits. The old primary keeps writing throughout, as it would if a user had wrongly
 * declared it dead.
 */
import { expect } from 'chai';
import { compareLsn, type Lsn } from '../../src/core/postgres/lsn';
import { lagBytes } from '../support/wal-distance';
import { type Assignment, type Report, type AssignedTask } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { type FakeLeader } from './support/fake-leader';
import { type InstanceProcess } from './support/instance-process';
import { primaryWith } from './support/assignments';
import { isPrimary, isStreaming } from './support/reports';
import { useSynchronousPair } from './support/synchronous-pair';
import { WAL_SENDERS } from './support/wal-senders';

const PAGE_BYTES = 8192;
const LAST_CALL = { leaveUpstream: true, reportEveryMs: 250, ttlMs: 1000 } as const;

describe('a standby that answers a roll call', () => {
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let pg2: InstanceProcess;
  let standby: AssignedTask;

  const answered =
    (rollCall: string) =>
    ({ currentAssignment, postgres }: Report): boolean =>
      currentAssignment?.rollCall === rollCall &&
      postgres.state === 'standby' &&
      postgres.receivedLsn !== null;
  const receivedBy = ({ postgres }: Report): Lsn =>
    (postgres.state === 'standby' ? postgres.receivedLsn : null) ?? '0/0';
  const call = (rollCall: string): Partial<Assignment> => ({ ...LAST_CALL, rollCall });
  const rowsOn = async (server: InstanceProcess): Promise<string> =>
    await server.sql("select string_agg(n::text, ' ' order by n) from numbers");
  const waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
  const writeAlone = async (from: number): Promise<Lsn> => {
    await pg1.sql(
      `set synchronous_commit = local; insert into numbers select generate_series(${from}, ${from + 9})`,
    );
    return await pg1.sql('select pg_current_wal_flush_lsn()');
  };

  useSynchronousPair(async (pair) => {
    ({ leader, pg1, pg2, standby } = pair);
    await pg1.sql('create table numbers (n int primary key); insert into numbers values (0)');
  });

  it('stops streaming and reports the same LSN despite further writes', async () => {
    const beganAtMs = performance.now();
    leader.assign('pg2', standby, call('1.1'));
    const { report, atMs } = await leader.until('pg2', answered('1.1'));
    console.log(`      answered after ${(atMs - beganAtMs).toFixed(0)} ms`);
    const received = receivedBy(report);
    expect(report.postgres).to.have.property('receiver', null);

    const written = await writeAlone(1);
    await pg1.sql('select pg_switch_wal()');
    await writeAlone(11);
    expect(compareLsn(written, received)).to.be.greaterThan(0);
    const { sequence } = leader.last('pg2')!;
    const later = await leader.until('pg2', (each) => each.sequence > sequence + 4);
    expect(receivedBy(later.report)).to.equal(received);
    expect(await rowsOn(pg2)).to.equal('0');
    expect(await pg1.sql(`select count(*) from ${WAL_SENDERS}`)).to.equal('0');
  });

  it('acknowledges no commits from the old primary, even after a restart', async () => {
    const commit = pg1.sql('insert into numbers values (100)');
    await eventually(async () => expect(await pg1.sql(waiting)).to.equal('1'));
    const before = receivedBy(leader.last('pg2')!);
    const postmaster = pg2.postmasterPid;
    process.kill(postmaster, 'SIGKILL');
    const { report } = await leader.until(
      'pg2',
      (each) => answered('1.1')(each) && pg2.postmasterPid !== postmaster,
    );
    // A partial record may have arrived before streaming stopped. It does not count after a
    // restart.
    expect(compareLsn(receivedBy(report), before)).to.be.at.most(0);
    expect(lagBytes(before, receivedBy(report))).to.be.below(PAGE_BYTES);
    expect(await pg1.sql(waiting)).to.equal('1');

    // Cancel the roll call, so that the old primary can continue.
    leader.assign('pg2', standby);
    await leader.until('pg2', isStreaming);
    await commit;
    await eventually(async () => expect(await rowsOn(pg2)).to.equal(await rowsOn(pg1)));
    expect((await rowsOn(pg2)).split(' ')).to.have.length(22);
  });

  it('can be promoted at the reported position', async () => {
    leader.assign('pg2', standby, call('1.2'));
    await leader.until('pg2', answered('1.2'));
    await writeAlone(201);
    const beganAtMs = performance.now();
    leader.nextTerm();
    leader.assign('pg2', primaryWith());
    const promoted = await leader.until('pg2', isPrimary);
    console.log(`      promoted after ${(promoted.atMs - beganAtMs).toFixed(0)} ms`);
    expect((await rowsOn(pg2)).split(' ')).to.have.length(22);
  });
});
