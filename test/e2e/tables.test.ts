/**
 * Tests logical replication between two clusters under write load. Both clusters change their
 * primary and must end up with the same rows.
 */
import { expect } from 'chai';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { waitFor } from '../lab/shell';
import { inNode } from '../matrix/faults';
import { Writer } from '../support/writer';
import { Deployment } from './deployment';
import { ASYNCHRONOUS } from './edited-cluster';

const SECRET = 'shop-copy';
const PUBLISHER = 'shop';
const SUBSCRIBER = 'reports';
const PORT = 5461;
/** The two primaries end up on different nodes, so that killing a node affects only one of them. */
const NODES = { [PUBLISHER]: ['n1', 'n2'], [SUBSCRIBER]: ['n3', 'n1'] } as const;
const TABLE =
  'create table orders (run text, id integer, at timestamptz not null default clock_timestamp(), primary key (run, id))';
const CONTENTS = "select count(*), md5(string_agg(o::text, ' ' order by run, id)) from orders o";

describe('a logically replicated table', function () {
  this.timeout(300_000);
  let deployment: Deployment;
  let writer: Writer;

  const cluster = (
    name: keyof typeof NODES,
    primary: string,
    port: number,
    more: string,
  ): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${name} }
spec:
  postgres: { version: 17, parameters: { wal_level: logical } }
  primary: ${primary}
  servers:
    - { name: pg1, node: { hostname: ${NODES[name][0]} }, port: ${port} }
    - { name: pg2, node: { hostname: ${NODES[name][1]} }, port: ${port} }
${more}`;
  const applyPublisher = async (primary: string): Promise<void> => {
    const more = `
  roles: [{ name: copy, access: replication, passwordSecret: ${SECRET} }]
  publications: [{ name: sales, tables: [public.orders] }]
`;
    const file = deployment.directFile('shop.yaml', cluster(PUBLISHER, primary, PORT, more));
    await deployment.mustPgswarm('apply', '-f', file);
  };
  const applySubscriber = async (primary: string, isSubscribed = true): Promise<void> => {
    const hosts = NODES[PUBLISHER].map((node) => `'${deployment.lab.address(node)}:${PORT}'`).join(
      ', ',
    );
    const more = `
  subscriptions:
    - name: sales
      publications: [sales]
      from: { hosts: [${hosts}], user: copy, passwordSecret: ${SECRET} }
`;
    // A failover of the subscriber must be able to lose changes.
    const text = cluster(
      SUBSCRIBER,
      primary,
      PORT + 1,
      `  ${ASYNCHRONOUS}${isSubscribed ? more : ''}`,
    );
    await deployment.mustPgswarm('apply', '-f', deployment.directFile('reports.yaml', text));
  };
  const follows = async (): Promise<ClusterStatus> =>
    await deployment.until(SUBSCRIBER, 'a subscription that follows', (status) => {
      const [sales] = status.subscriptions ?? [];
      return sales?.problem === null && sales.copied === 1;
    });
  const areSame = async (): Promise<void> => {
    await waitFor('the same rows on both', 60_000, async () => {
      const [there, here] = [
        await deployment.sql(PUBLISHER, CONTENTS),
        await deployment.sql(SUBSCRIBER, CONTENTS),
      ];
      return there === here ? true : undefined;
    });
  };

  before(async function () {
    this.timeout(600_000);
    deployment = await Deployment.open();
    await deployment.secret(SECRET, 'only for the copy\n');
    await applyPublisher('pg1');
    await applySubscriber('pg1');
    for (const name of [PUBLISHER, SUBSCRIBER]) {
      await deployment.until(
        name,
        'a primary and its standby',
        ({ phase, servers }) =>
          ['Ready', 'Degraded'].includes(phase) &&
          servers.some(({ state }) => state === 'streaming'),
      );
      await deployment.sql(name, TABLE);
    }
    const uri = await deployment.mustPgswarm('connect', PUBLISHER, '--with-password');
    writer = new Writer(uri.trim(), { table: 'orders' });
    await writer.start();
  });

  afterEach(async function () {
    if (this.currentTest?.state !== 'failed') return;
    await deployment.keepLogs(PUBLISHER, 'tables');
    await deployment.keepLogs(SUBSCRIBER, 'tables');
  });

  after(async () => {
    await writer.stop();
    await deployment.clear();
    await deployment.docker(['secret', 'rm', SECRET]);
  });

  it('is copied and then kept up to date', async () => {
    await follows();
    await writer.waitForWrites(100);
    expect(await deployment.mustPgswarm('status', SUBSCRIBER)).to.match(
      /subscription sales: .* behind/,
    );
    expect(Number((await deployment.sql(SUBSCRIBER, CONTENTS)).split('|')[0])).to.be.greaterThan(0);
  });

  it('keeps replicating after a switchover of the subscriber', async () => {
    await applySubscriber('pg2');
    await deployment.ready(SUBSCRIBER, 'pg2');
    await follows();
    await writer.waitForWrites(100);
  });

  it('keeps replicating after a switchover of the publisher', async () => {
    await applyPublisher('pg2');
    await deployment.ready(PUBLISHER, 'pg2');
    await writer.waitForWrites(100, 120_000);
    const written = Number((await deployment.sql(PUBLISHER, CONTENTS)).split('|')[0]);
    await waitFor('rows of the new primary', 60_000, async () => {
      const here = Number((await deployment.sql(SUBSCRIBER, CONTENTS)).split('|')[0]);
      return here >= written ? true : undefined;
    });
    await follows();
  });

  it('has the same rows in both clusters after writes stop', async () => {
    await writer.stop();
    expect(await writer.missingOnPrimary()).to.deep.equal([]);
    await areSame();
  });

  it('is reported when a failover loses changes, and the suggested statements repair it', async () => {
    const lost = "select count(*) from orders where run = 'lost'";
    await withoutReplication('pg1', async () => {
      await deployment.sql(PUBLISHER, "insert into orders select 'lost', generate_series(1, 100)");
      // The publisher does not resend confirmed changes.
      const end = await deployment.asSuperuser(PUBLISHER, 'pg2', 'select pg_current_wal_lsn()');
      const confirmed = `select bool_and(confirmed_flush_lsn >= '${end}') from pg_replication_slots where slot_type = 'logical' and not temporary`;
      await waitFor('the subscriber to confirm the rows', 60_000, async () =>
        (await deployment.asSuperuser(PUBLISHER, 'pg2', confirmed)) === 't' ? true : undefined,
      );
      expect(await deployment.sql(SUBSCRIBER, lost)).to.equal('100');
      await deployment.lab.kill('n1');
    });
    await deployment.until(SUBSCRIBER, 'pg1 as primary', ({ primary }) => primary === 'pg1');
    await deployment.lab.start('n1');

    const { conditions } = await deployment.until(SUBSCRIBER, 'lost changes', (status) =>
      status.conditions.some(({ reason }) => reason === 'SubscriptionLacksChanges'),
    );
    expect(await deployment.sql(SUBSCRIBER, lost)).to.equal('0');
    const message = conditions.find(({ type }) => type === 'DatabasesReady')?.message ?? '';
    const words =
      /database app, run `(ALTER .*?)`, truncate the tables, and then run `(DROP .*?)`\. /;
    const [, before = '', after = ''] = words.exec(message) ?? [];
    for (const statement of [before, 'truncate orders', after]) {
      await deployment.inside(`pgswarm-${SUBSCRIBER}-pg1`, [
        ...['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAt', '-c', statement],
      ]);
    }
    await areSame();
    expect(await deployment.sql(SUBSCRIBER, lost)).to.equal('100');
    await deployment.until(SUBSCRIBER, 'a subscription that has everything', (status) =>
      status.conditions.some(({ type, status: is }) => type === 'DatabasesReady' && is === 'True'),
    );
  });

  /** Runs `act` while the subscriber's standby is disconnected from its primary. */
  async function withoutReplication(standby: string, act: () => Promise<void>): Promise<void> {
    const [container] = await deployment.containers(`pgswarm-${SUBSCRIBER}-${standby}`);
    const change = async (how: '-I' | '-D'): Promise<void> => {
      const tables = `nsenter --net=$(docker inspect -f '{{.NetworkSettings.SandboxKey}}' ${container!.id}) iptables -w`;
      const rules = ['OUTPUT -p tcp --dport 5432', 'INPUT -p tcp --sport 5432'];
      const script = rules.map((rule) => `${tables} ${how} ${rule} -j DROP`).join('\n');
      await inNode(deployment.lab, container!.node, script);
    };
    await change('-I');
    await act().finally(() => change('-D'));
  }

  it('keeps its rows when the subscription is removed and its slot is dropped', async () => {
    const rows = await deployment.sql(SUBSCRIBER, CONTENTS);
    await applySubscriber('pg1', false);
    const slots = "select count(*) from pg_replication_slots where slot_type = 'logical'";
    await waitFor('the slot to be dropped', 60_000, async () =>
      (await deployment.asSuperuser(PUBLISHER, 'pg2', slots)) === '0' ? true : undefined,
    );
    expect(await deployment.sql(SUBSCRIBER, CONTENTS)).to.equal(rows);
    await deployment.ready(SUBSCRIBER, 'pg1');
  });
});
