/**
 * Replicates a table between two clusters with real instance managers. Both clusters switch over,
 * and must end up with the same rows.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { rolePasswordFileName, subscriptionPasswordFile } from '../../src/core/base/names';
import { FAILOVER_SLOTS_MIN_VERSION } from '../../src/core/databases/logical-slots';
import { type LogicalReplicationSettings, type Report } from '../../src/core/model/protocol';
import { type RoleSpec } from '../../src/core/model/spec/spec';
import { eventually } from '../support/eventually';
import { findBinDirectory, runAs } from './support/instance-process';
import { Pair } from './support/pair';
import { settingsWith } from './support/assignments';

const SECRET = 'shop-copy';
const PASSWORD = 'only for the copy\n';
const PATIENCE_MS = 60_000;
const COPY: RoleSpec = {
  ...{ name: 'copy', password: 'generated', passwordSecret: SECRET, replication: true },
  ...{ memberOf: ['pg_read_all_data'], connectionLimit: -1, settings: {} },
};
const parameters = { shared_buffers: '32MB', max_connections: '40', wal_level: 'logical' };
const ROWS = "select string_agg(id::text, ' ' order by id) from orders";
const SLOTS =
  "select string_agg(slot_name, ' ') from pg_replication_slots where slot_type = 'logical'";
const app = { database: 'app' };

const servers = ['pg1', 'pg2'] as const;

describe('logical replication between two clusters', function () {
  this.timeout(300_000);

  const pairs: Pair[] = [];
  let publisher: Pair;
  let subscriber: Pair;
  let written = 0;

  const begin = async (
    more: { readonly roles?: readonly RoleSpec[]; readonly logical: LogicalReplicationSettings },
    file: string,
  ): Promise<Pair> => {
    const pair = new Pair(findBinDirectory() ?? '', settingsWith({ parameters, ...more }));
    pairs.push(pair);
    await pair.start();
    // Make the secret world-readable, as Docker does, because the instance runs as a different
    // user.
    for (const name of servers) {
      writeFileSync(join(pair.server(name).home, 'secrets', file), PASSWORD, { mode: 0o644 });
    }
    return pair;
  };
  const insert = async (count: number): Promise<void> => {
    const ids = `generate_series(${written + 1}, ${written + count})`;
    await publisher.primary.sql(`insert into orders select ${ids}`, app);
    written += count;
  };
  const areSame = async (): Promise<void> => {
    const rows = Array.from({ length: written }, (_, index) => index + 1).join(' ');
    expect(await publisher.primary.sql(ROWS, app)).to.equal(rows);
    await eventually(async () => expect(await subscriber.primary.sql(ROWS, app)).to.equal(rows));
  };
  const untilReported = async (what: (problem: string | null) => boolean): Promise<Report> => {
    const isSo = ({ logical }: Report): boolean => {
      const [sales] = logical?.subscriptions ?? [];
      return logical?.isDone === true && sales !== undefined && what(sales.problem);
    };
    return (await subscriber.leader.until(subscriber.primaryName, isSo, PATIENCE_MS)).report;
  };

  before(async function () {
    if (findBinDirectory() === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    const publication = {
      ...{ name: 'sales', database: 'app', tables: ['public.orders'], schemas: [] },
      publish: ['insert', 'update', 'delete', 'truncate'] as const,
    };
    publisher = await begin(
      { roles: [COPY], logical: { publications: [publication], subscriptions: [] } },
      rolePasswordFileName(COPY.name),
    );
    const hosts = servers.map((name) => `127.0.0.1:${publisher.server(name).port}`);
    const from = { hosts, database: 'app', user: COPY.name, passwordSecret: SECRET };
    const subscription = {
      ...{ name: 'sales', database: 'app', publications: ['sales'] },
      from: { ...from, tls: 'offered' as const },
    };
    subscriber = await begin(
      { logical: { publications: [], subscriptions: [subscription] } },
      subscriptionPasswordFile(SECRET),
    );
    for (const { primary } of pairs) {
      await eventually(async () => {
        await primary.sql('create table orders (id int primary key)', app);
      });
    }
    await insert(1000);
  });

  after(async () => {
    for (const pair of pairs) await pair.end();
  });

  it('copies the table once it is published, then replicates changes', async () => {
    await untilReported((problem) => problem === null);
    await insert(100);
    await areSame();
  });

  it('continues after a switchover of the subscriber', async () => {
    await subscriber.switchover();
    await insert(100);
    await areSame();
    const { logical } = await untilReported((problem) => problem === null);
    expect(logical?.subscriptions[0]).to.include({ tables: 1, copied: 1, errors: 0 });
  });

  it('continues after a switchover of the publisher, or before PostgreSQL 17 reports how to resynchronize', async () => {
    const version = Number(await publisher.primary.sql('show server_version_num')) / 10_000;
    await (version >= FAILOVER_SLOTS_MIN_VERSION ? switchWithSlot() : switchAndResynchronize());
    await areSame();
    await untilReported((problem) => problem === null);
  });

  async function switchWithSlot(): Promise<void> {
    const slot = await publisher.primary.sql(SLOTS);
    // Like the operator, enable slot synchronization and wait for it before switching over.
    publisher.isSubscribed = true;
    publisher.tell();
    await eventually(async () => {
      // Synchronization completes only after the slot advances.
      await insert(1);
      const { report } = await publisher.leader.until(publisher.standbyName, () => true);
      const copy = report.logicalSlots?.find(({ name }) => name === slot);
      expect(copy).to.include({ synced: true, usable: true });
    });
    await publisher.switchover();
    expect(await publisher.primary.sql(SLOTS)).to.equal(slot);
    await insert(100);
  }

  async function switchAndResynchronize(): Promise<void> {
    await publisher.switchover();
    await insert(100);
    const { logical } = await untilReported(
      (problem) => problem?.includes(' no longer exists on the publisher') === true,
    );
    const hint = /truncate the tables, and then run `(.*)`\. pgswarm/;
    const problem = logical?.subscriptions[0]?.problem ?? '';
    expect(problem).to.match(hint);
    await subscriber.primary.sql(`truncate orders; ${hint.exec(problem)![1]}`, app);
  }
});
