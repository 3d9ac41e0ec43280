/** A user edits synchronous_standby_names while no operator runs, and the primary then fails. */
import { expect } from 'chai';
import { OPERATOR_SERVICE } from '../../src/core/base/names';
import { eventually } from '../support/eventually';
import { Deployment } from './deployment';
import { formatClusterFile, REQUIRED } from './edited-cluster';

const CLUSTER = 'override';
const [PG1, PG2] = [`pgswarm-${CLUSTER}-pg1`, `pgswarm-${CLUSTER}-pg2`];
const VOLUME = '/var/lib/pgswarm/data';
const UNCONFIRMED = 'may lack commits that pg1 acknowledged without it';
const NOWHERE = 'node.labels.nowhere==true';

describe('an edit of synchronous_standby_names on a Swarm without an operator', function () {
  this.timeout(600_000);
  let deployment: Deployment;

  const sql = (server: string, text: string): Promise<string> =>
    deployment.asSuperuser(CLUSTER, server, text);
  const rowsOn = (server: string): Promise<string> =>
    sql(server, 'select array_agg(n order by n) from numbers');

  async function withoutOperators(act: () => Promise<void>): Promise<void> {
    const update = ['service', 'update', '-q', '-d', OPERATOR_SERVICE];
    await deployment.update([...update, '--constraint-add', NOWHERE]);
    try {
      await eventually(async () => {
        expect(await deployment.containers(OPERATOR_SERVICE)).to.have.length(0);
      });
      await act();
    } finally {
      await deployment.update([...update, '--constraint-rm', NOWHERE]);
    }
  }

  async function commitOnPrimaryAlone(): Promise<void> {
    await deployment.lab.exec('n1', ['pkill', '-STOP', '-f', 'walsender']);
    const committed = sql('pg1', 'insert into numbers values (2)');
    const waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
    await eventually(async () => expect(await sql('pg1', waiting)).not.to.equal('0'));
    const edit = `echo "synchronous_standby_names = ''" >> ${VOLUME}/pgdata/postgresql.auto.conf`;
    await deployment.inside(PG1, ['sh', '-c', edit]);
    await sql('pg1', 'select pg_reload_conf()');
    await committed;
  }

  before(async () => {
    deployment = await Deployment.open();
    const file = formatClusterFile(CLUSTER, 'pg1', 'pg1@n1 pg2@n2', [REQUIRED]);
    await deployment.mustPgswarm(
      'apply',
      '-f',
      deployment.directFile('override.yaml', file),
      '--wait',
    );
    await deployment.ready(CLUSTER, 'pg1');
    await sql('pg1', 'create table numbers as select 1 as n');
  });

  after(async () => {
    await deployment.lab.repair();
    await deployment.clear();
  });

  it('does not promote the standby that lacks the commit, although it has restarted', async () => {
    await withoutOperators(async () => {
      await commitOnPrimaryAlone();
      await eventually(async () => {
        const tag = await deployment.inside(PG2, ['cat', `${VOLUME}/pgswarm.json`]);
        expect(JSON.parse(tag)).to.have.nested.property('ledger.overrideNotice');
      });
      await deployment.lab.kill('n1');
      await eventually(() => deployment.docker(['node', 'ls']));
      await deployment.killContainer(PG2);
    });
    const { primary } = await deployment.until(
      CLUSTER,
      'a decision about pg2',
      (status) => status.primary === 'pg2' || JSON.stringify(status).includes(UNCONFIRMED),
    );
    expect(primary).not.to.equal('pg2');
    expect(await rowsOn('pg2')).to.equal('{1}');
  });

  it('has the commit once the primary has returned', async () => {
    await deployment.lab.start('n1');
    const { primary } = await deployment.ready(CLUSTER);
    expect(await rowsOn(primary!)).to.equal('{1,2}');
  });

  it('fails over with the commit once the standby has caught up', async () => {
    const { primary } = await deployment.ready(CLUSTER);
    const [node, standby] = primary === 'pg1' ? ['n1', 'pg2'] : ['n2', 'pg1'];
    await deployment.lab.kill(node);
    await deployment.until(CLUSTER, 'a failover', (status) => status.primary === standby);
    await eventually(async () => {
      expect(await sql(standby, 'select pg_is_in_recovery()')).to.equal('f');
    });
    expect(await rowsOn(standby)).to.equal('{1,2}');
  });
});
