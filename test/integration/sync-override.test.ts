/** Disturbs synchronous replication: a user edits the primary's configuration, or the standby hangs. */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Report } from '../../src/core/model/protocol';
import { eventually } from '../support/eventually';
import { type FakeLeader } from './support/fake-leader';
import { type InstanceProcess } from './support/instance-process';
import { slots, sync, useSynchronousPair } from './support/synchronous-pair';
import { primaryWith } from './support/assignments';
import { WAL_SENDERS } from './support/wal-senders';

const EDIT = "synchronous_standby_names = ''\n";

const hasNames =
  (names: string) =>
  ({ postgres }: Report): boolean =>
    postgres.state === 'primary' && postgres.syncNames === names;
const isRestored = hasNames('ANY 1 ("pg2")');
const isMarked = (report: Report): boolean => isRestored(report) && 'syncOverride' in report;
const isCleared = (report: Report): boolean => isRestored(report) && !isMarked(report);

describe('an edit of synchronous_standby_names', () => {
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let pg2: InstanceProcess;

  async function override(file: string): Promise<void> {
    appendFileSync(join(pg1.volume, 'pgdata', file), EDIT);
    await pg1.sql('select pg_reload_conf()');
  }

  useSynchronousPair(async (pair) => {
    ({ leader, pg1, pg2 } = pair);
    await pg1.sql('create table numbers (n int)');
  });

  it('is not suspected when the operator changes the setting', async () => {
    leader.assign('pg1', primaryWith({ slots, sync: { number: 1, names: ['pg2', 'pg3'] } }));
    await leader.until('pg1', hasNames('ANY 1 ("pg2", "pg3")'));
    leader.assign('pg1', primaryWith({ slots }));
    await leader.until('pg1', hasNames(''));
    leader.assign('pg1', primaryWith({ slots, sync }));
    await leader.until('pg1', isRestored);
    expect(pg1.log).to.include('set-sync').and.not.to.include('restore-sync');
  });

  for (const file of ['postgresql.auto.conf', 'postgresql.conf', 'pgswarm-sync.conf']) {
    it(`is undone if it is in ${file}`, async () => {
      await override(file);
      await leader.until('pg1', ({ syncOverride }) => syncOverride?.syncNames === '');
      await leader.until('pg1', isCleared);
      expect(await pg1.sql(`select sync_state from ${WAL_SENDERS}`)).to.equal('quorum');
    });
  }

  it('does not prevent the operator from enabling synchronous replication', async () => {
    leader.assign('pg1', primaryWith({ slots }));
    await leader.until('pg1', hasNames(''));
    await override('postgresql.auto.conf');
    leader.assign('pg1', primaryWith({ slots, sync }));
    await leader.until('pg1', isCleared);
    expect(await pg1.sql(`select sync_state from ${WAL_SENDERS}`)).to.equal('quorum');
  });

  it("is reported if the operator's own change of the setting activates it", async () => {
    appendFileSync(join(pg1.volume, 'pgdata/postgresql.auto.conf'), EDIT);
    leader.assign('pg1', primaryWith({ slots, sync: { number: 1, names: ['pg2', 'pg3'] } }));
    await leader.until('pg1', ({ syncOverride }) => syncOverride?.syncNames === '');
    leader.assign('pg1', primaryWith({ slots, sync }));
    await leader.until('pg1', isCleared);
  });

  it('is reported, also after a crash, until the standby has the commits that it let pass', async () => {
    await pg2.die();
    const committed = pg1.sql('insert into numbers values (1)');
    await override('postgresql.auto.conf');
    await committed;
    const { report } = await leader.until('pg1', isMarked);
    await pg1.die();
    await pg1.start();
    const isLater = (each: Report): boolean => each.bootId !== report.bootId && isRestored(each);
    const { sequence } = (await leader.until('pg1', isLater)).report;
    const later = await leader.until('pg1', (each) => each.sequence > sequence + 3);
    expect(later.report.syncOverride).to.deep.equal({
      term: report.currentAssignment?.term,
      syncNames: '',
    });

    await pg2.start();
    await leader.until('pg1', isCleared);
    await pg1.sql('set synchronous_commit = remote_apply; insert into numbers values (2)');
    expect(await pg2.sql('select array_agg(n order by n) from numbers')).to.equal('{1,2}');
  });
});

describe('a synchronous standby whose WAL receiver hangs', () => {
  let leader: FakeLeader;
  let pg1: InstanceProcess;
  let pg2: InstanceProcess;

  const listSlow = ({ postgres }: Report): readonly string[] =>
    (postgres.state === 'primary' ? postgres.slowStandbys : undefined) ?? [];

  useSynchronousPair(async (pair) => {
    ({ leader, pg1, pg2 } = pair);
    await pg1.sql('create table numbers (n int)');
  });

  it('is reported as slow while it is still connected, until it keeps up again', async () => {
    await leader.until('pg1', (report) => isRestored(report) && listSlow(report).length === 0);
    const receiver = Number(await pg2.sql('select pid from pg_stat_wal_receiver'));
    expect(receiver).to.be.above(0);
    process.kill(receiver, 'SIGSTOP');
    const committed = pg1.sql('insert into numbers values (1)');
    try {
      const { report } = await leader.until('pg1', (each) => listSlow(each).length > 0);
      expect(listSlow(report)).to.deep.equal(['pg2']);
      expect(report.postgres).to.have.nested.property('standbys[0].state', 'streaming');
      const waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
      await eventually(async () => expect(await pg1.sql(waiting)).to.equal('1'));
    } finally {
      process.kill(receiver, 'SIGCONT');
      await committed;
    }
    await leader.until('pg1', (report) => isRestored(report) && listSlow(report).length === 0);
    expect(await pg2.sql('table numbers')).to.equal('1');
  });
});
