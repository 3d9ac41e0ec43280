/** Tests the spec's publications and subscriptions with two PostgreSQL servers. */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  mkdtempSync,
  chownSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { parseLogLine } from '../../src/adapters/postgres/log-line';
import {
  ensurePublications,
  type EnsurePublicationsResult,
} from '../../src/adapters/postgres/publications';
import {
  ensureSubscriptions,
  writeSubscriptionPassfiles,
  subscriptionSlotName,
  type SubscriberContext,
  type EnsureSubscriptionsResult,
} from '../../src/adapters/postgres/subscriptions';
import { LOG_LINE_PREFIX } from '../../src/core/databases/settings';
import { type PublicationSpec, type SubscriptionSpec } from '../../src/core/model/spec/spec';
import { SubscriptionErrorLog } from '../../src/instance/postgres/subscription-errors';
import { eventually } from '../support/eventually';
import fc from '../support/properties';
import { BareServer, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const PASSWORD = String.raw`a:b\c 'd'`;
const ROLE = `create role copy login replication password '${PASSWORD.replaceAll("'", "''")}' in role pg_read_all_data`;
const TABLES =
  'create table orders (id int primary key, what text); create table notes (what text)';

const FREE = 'select count(*) from pg_replication_slots where not active';

const publication = (more: Partial<PublicationSpec> = {}): PublicationSpec => ({
  name: 'sales',
  database: 'postgres',
  tables: ['public.orders'],
  schemas: [],
  publish: ['insert', 'update', 'delete', 'truncate'],
  ...more,
});

describe('declared publications and subscriptions', function () {
  this.timeout(180_000);

  const binDirectory = findBinDirectory();
  const identity = runAs();
  let publisher: BareServer;
  let subscriber: BareServer;
  let passwords: string;
  let place: SubscriberContext;
  let sales: SubscriptionSpec;

  const own = (path: string): void => {
    const { uid, gid } = identity ?? {};
    if (uid !== undefined && gid !== undefined) chownSync(path, uid, gid);
  };
  const create = async (): Promise<BareServer> => {
    const server = await BareServer.create(binDirectory ?? '');
    const settings = [
      "listen_addresses = '127.0.0.1'",
      ...['wal_level = logical', 'lc_messages = C', 'wal_retrieve_retry_interval = 200ms'],
      ...['logging_collector = on', "log_directory = 'log'", "log_filename = 'postgresql.log'"],
      `log_line_prefix = '${LOG_LINE_PREFIX}'`,
    ];
    appendFileSync(join(server.directory, 'postgresql.conf'), `\n${settings.join('\n')}\n`);
    const hba = 'local all all trust\nhost all all 127.0.0.1/32 scram-sha-256\n';
    writeFileSync(join(server.directory, 'pg_hba.conf'), hba);
    await server.start();
    return server;
  };
  const publish = async (
    ...wanted: readonly PublicationSpec[]
  ): Promise<EnsurePublicationsResult> => await ensurePublications(publisher.address, wanted);

  /** Reads the error of a subscription's workers from the subscriber's log. */
  const getRecentError = (subscription: string): string | null => {
    const words = new SubscriptionErrorLog();
    const log = readFileSync(join(subscriber.directory, 'log/postgresql.log'), 'utf8');
    for (const line of log.split('\n').map(parseLogLine)) {
      if (line.kind === 'message') words.add(line.entry, 0);
    }
    return words.getRecentError(subscription, 0);
  };
  const subscribe = async (
    ...subscriptions: SubscriptionSpec[]
  ): Promise<EnsureSubscriptionsResult> => {
    const passwordOf = (secret: string): string | null => (secret === 'copy' ? PASSWORD : null);
    const wanted = { subscriptions, isSynchronous: false, passwordOf, getRecentError };
    // The test may run as root, but the password files must belong to PostgreSQL's user.
    await writeSubscriptionPassfiles(place, wanted);
    readdirSync(passwords).forEach((name) => own(join(passwords, name)));
    return await ensureSubscriptions(place, wanted);
  };
  const problemOf = async (subscription: SubscriptionSpec): Promise<string | null> =>
    (await subscribe(subscription)).subscriptions[0]?.problem ?? null;
  const rowsOf = (server: BareServer, table = 'orders'): string =>
    server.sql(`select coalesce(string_agg(t::text, ' ' order by t::text), '') from ${table} t`);
  const areSame = async (): Promise<void> =>
    await until(() => rowsOf(subscriber) === rowsOf(publisher));
  const slots = (): string => publisher.sql('select count(*) from pg_replication_slots');

  before(async function () {
    if (binDirectory === null || identity === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    [publisher, subscriber] = await Promise.all([create(), create()]);
    passwords = mkdtempSync(join(tmpdir(), 'pgswarm-passwords-'));
    own(passwords);
    place = {
      ...{ address: subscriber.address, binDirectory, cluster: 'reports' },
      majorVersion: Number(subscriber.sql('show server_version_num').slice(0, 2)),
      passfile: join(passwords, 'passfile'),
      systemIdentifier: subscriber.sql('select system_identifier from pg_control_system()'),
    };
    sales = {
      ...{ name: 'sales', database: 'postgres', publications: ['sales'] },
      from: {
        hosts: [`127.0.0.1:${publisher.address.port}`],
        ...{ database: 'postgres', user: 'copy', passwordSecret: 'copy', tls: 'offered' },
      },
    };
    publisher.sql(ROLE);
    publisher.sql(`${TABLES}; insert into orders select n, 'early' from generate_series(1, 3) n`);
  });

  after(async () => {
    if (binDirectory === null || identity === null) return;
    for (const server of [publisher, subscriber]) {
      await server.quiet();
      await server.gone();
      server.remove();
    }
    rmSync(passwords, { recursive: true, force: true });
  });

  it('wait until the publication and the table exist', async () => {
    expect(await problemOf(sales)).to.equal('publication sales does not exist on the publisher');
    expect(await publish(publication())).to.deep.include({ problems: [] });
    expect((await publish(publication())).done).to.deep.equal([]);
    expect(await problemOf(sales)).to.match(
      /tables are missing from database \w+: "public"."orders"\. Create each one/,
    );
    expect(slots()).to.equal('0');
  });

  it('copy existing rows and replicate changes', async () => {
    subscriber.sql(TABLES);
    const { done, subscriptions } = await subscribe(sales);
    expect(done)
      .to.have.length(1)
      .and.to.match(/^create subscription "sales" /);
    expect(subscriptions[0]?.problem).to.equal(null);
    await areSame();
    publisher.sql(
      "insert into orders values (4, 'late'); update orders set what = 'x' where id = 1",
    );
    await areSame();
    const oid = Number(subscriber.sql('select oid from pg_subscription'));
    await eventually(async () => {
      const [{ mayBeTransient, ...report } = { mayBeTransient: false }] = (await subscribe(sales))
        .subscriptions;
      expect(mayBeTransient).to.equal(false);
      expect(report).to.deep.equal({
        ...{ name: 'sales', database: 'postgres', oid, tables: 1, copied: 1, copiedBytes: 0 },
        ...{ lagBytes: 0, errors: 0, problem: null },
      });
    });
    expect((await subscribe(sales)).done).to.deep.equal([]);
    const kept = subscriber.sql('select subconninfo from pg_subscription');
    expect(kept).to.include('target_session_attrs=').and.not.to.include('a:b');
    if (place.majorVersion >= 17) {
      expect(publisher.sql('select failover from pg_replication_slots')).to.equal('t');
    }
  });

  it('pick up a newly published table unless that would duplicate rows', async () => {
    publisher.sql("insert into notes values ('one')");
    subscriber.sql("insert into notes values ('one')");
    await publish(publication({ tables: ['public.notes', 'public.orders'] }));
    expect(await problemOf(sales)).to.match(
      /database postgres that are not empty and have no primary key: "public"."notes"/,
    );
    subscriber.sql('truncate notes');
    expect((await subscribe(sales)).done).to.deep.equal([
      'alter subscription "sales" refresh publication',
    ]);
    await until(() => rowsOf(subscriber, 'notes') === '(one)');
  });

  it('do not subscribe to their own server', async () => {
    subscriber.sql(`create publication own for table notes; ${ROLE}`);
    const hosts = [`127.0.0.1:${subscriber.address.port}`];
    const own = { ...sales, name: 'own', publications: ['own'], from: { ...sales.from, hosts } };
    const { subscriptions } = await subscribe(sales, own);
    expect(subscriptions[1]?.problem).to.match(/^a cluster cannot subscribe to itself/);
  });

  it("report PostgreSQL's error when a change cannot be applied", async () => {
    subscriber.sql("insert into orders values (5, 'mine')");
    publisher.sql("insert into orders values (5, 'theirs')");
    await eventually(async () => {
      const [report] = (await subscribe(sales)).subscriptions;
      expect(report?.problem).to.match(
        /duplicate key value violates unique .*"orders_pkey"|conflict/,
      );
      expect(report?.errors).to.be.greaterThan(0);
      expect(report?.lagBytes).to.be.greaterThan(0);
    });
    subscriber.sql('delete from orders where id = 5');
    await areSame();
  });

  it('leave manually created objects unchanged', async () => {
    publisher.sql('create publication theirs for table notes');
    subscriber.sql(
      "create subscription theirs connection 'dbname=postgres' publication theirs with (connect = false, slot_name = none)",
    );
    await publish(publication());
    expect((await subscribe(sales)).problems).to.deep.equal([]);
    const all = "select string_agg(subname, ' ' order by subname) from pg_subscription";
    expect(subscriber.sql(all)).to.equal('sales theirs');
    const { subscriptions } = await subscribe(sales, { ...sales, name: 'theirs' });
    expect(subscriptions[1]?.problem).to.match(/^the existing subscription was created manually/);
    expect(subscriber.sql(all)).to.equal('sales theirs');
    expect(publisher.sql("select count(*) from pg_publication where pubname = 'theirs'")).to.equal(
      '1',
    );
  });

  it('report a missing slot and can be dropped without it', async () => {
    const slot = subscriptionSlotName(place, sales);
    subscriber.sql('alter subscription sales disable');
    await until(() => publisher.sql(`${FREE} and slot_name = '${slot}'`) === '1');
    publisher.sql(`select pg_drop_replication_slot('${slot}')`);
    expect(await problemOf(sales)).to.match(
      /^the subscription is disabled\. To enable it, run: ALTER SUBSCRIPTION/,
    );
    subscriber.sql('alter subscription sales enable');
    expect(await problemOf(sales)).to.match(
      /^replication slot \S+ no longer exists on the publisher, so the subscriber has missed changes/,
    );
    expect((await subscribe()).problems).to.deep.equal([]);
    expect(subscriber.sql('select subname from pg_subscription')).to.equal('theirs');
  });

  it('are dropped together with their slot, or report why that failed', async () => {
    subscriber.sql('truncate orders, notes');
    expect((await subscribe(sales)).done).to.have.length(1);
    await areSame();
    expect(slots()).to.equal('1');
    publisher.sql("alter role copy password 'another'");
    const [problem] = (await subscribe()).problems;
    expect(problem).to.match(
      /^could not drop subscription sales: .*password authentication failed/s,
    );
    expect(problem).to.include('DROP SUBSCRIPTION').and.not.to.include('a:b');
    publisher.sql(`alter role copy password '${PASSWORD.replaceAll("'", "''")}'`);
    expect((await subscribe()).problems).to.deep.equal([]);
    expect(slots()).to.equal('0');
    await publish();
    expect(publisher.sql('select pubname from pg_publication')).to.equal('theirs');
  });

  it('copy every row of a table with row-level security, or report why they cannot', async () => {
    subscriber.sql('truncate orders');
    publisher.sql(
      'alter table orders enable row level security; create policy one on orders using (id = 1)',
    );
    await publish(publication());
    expect(await problemOf(sales)).to.match(
      /^could not copy "public"."orders": row-level security/,
    );
    expect(slots()).to.equal('0');
    publisher.sql('alter role copy bypassrls');
    expect(await problemOf(sales)).to.equal(null);
    await areSame();
    await subscribe();
  });

  it('are reported if they publish updates without a replica identity', async () => {
    publisher.sql(
      'create table log (id int) partition by list (id); create table log_1 partition of log default',
    );
    const missing = async (more: Partial<PublicationSpec> = {}): Promise<readonly string[]> => {
      const { problems, withoutIdentity } = await publish(publication({ tables: [], ...more }));
      expect(problems).to.deep.equal([]);
      return withoutIdentity;
    };
    expect(await missing()).to.deep.equal(['postgres.public.log_1', 'postgres.public.notes']);
    publisher.sql(
      'alter table notes replica identity full; alter publication sales set (publish_via_partition_root)',
    );
    expect(await missing()).to.deep.equal(['postgres.public.log_1']);
    expect(await missing({ publish: ['insert'] })).to.deep.equal([]);
  });

  describe('that are edited while rows are written', () => {
    const CREATE = 'create table edited.item (id int primary key)';
    const FORMS = {
      tables: { tables: ['edited.item', 'edited.marker'] },
      schemas: { tables: [], schemas: ['edited'] },
    };
    let [name, form, serial] = ['', FORMS.tables as Partial<PublicationSpec>, 0];

    const write = (): string => publisher.sql(`insert into edited.item values (${(serial += 1)})`);
    const declare = async (more = form): Promise<unknown> =>
      await publish(publication({ name, ...more }));
    const check = async (): Promise<string | null> =>
      await problemOf({ ...sales, publications: [name] });
    const forgetErrors = (): void =>
      writeFileSync(join(subscriber.directory, 'log/postgresql.log'), '');
    /** Waits until a later change has arrived, or until a problem is reported. */
    const settle = async (): Promise<string | null> => {
      const marker = publisher.sql('update edited.marker set id = id + 1 returning id');
      return await eventually(async () => {
        const [report] = (await subscribe({ ...sales, publications: [name] })).subscriptions;
        if (report?.mayBeTransient === true) {
          forgetErrors();
          throw new Error(String(report.problem));
        }
        if (report?.problem !== null) return String(report?.problem);
        expect([report.copied, subscriber.sql('table edited.marker')]).to.eql([2, marker]);
        return null;
      });
    };
    const HARMLESS: Record<string, () => unknown> = {
      rewrite: () => publisher.sql('vacuum full edited.item'),
      truncate: () => publisher.sql('truncate edited.item'),
      'change the form': async () =>
        await declare((form = form === FORMS.tables ? FORMS.schemas : FORMS.tables)),
      'rename and rename back': async () => {
        publisher.sql('alter table edited.item rename to other');
        await check();
        publisher.sql('alter table edited.other rename to item');
      },
      'move to a second publication': async () => {
        const next = `p${(serial += 1)}`;
        await publish(publication({ name, ...form }), publication({ name: next, ...form }));
        await settle();
        name = next;
        await settle();
      },
    };
    const restartPublisher = async (change: () => unknown): Promise<void> => {
      process.kill(publisher.postmasterPid, 'SIGINT');
      await publisher.gone();
      change();
      await publisher.start();
    };
    const RISKY: Record<string, () => unknown> = {
      'revert to a disk snapshot': async () => {
        const { directory } = publisher;
        await restartPublisher(() => execFileSync('cp', ['-a', directory, `${directory}.old`]));
        publisher.sql('select pg_switch_wal()');
        write();
        await settle();
        await restartPublisher(() => {
          rmSync(directory, { recursive: true });
          renameSync(`${directory}.old`, directory);
        });
        write();
        await check();
        publisher.sql('select pg_switch_wal()');
        write();
        publisher.sql('select pg_switch_wal()');
      },
      'recreate the table': () => publisher.sql(`drop table edited.item; ${CREATE}`),
      'unpublish the table': async () => await declare({ tables: ['edited.marker'] }),
      'rename the publication': async () => {
        name = `p${(serial += 1)}`;
        await declare();
      },
    };

    async function start(): Promise<void> {
      expect((await subscribe()).problems).to.eql([]);
      await publish();
      for (const server of [publisher, subscriber]) {
        server.sql(`drop schema if exists edited cascade; create schema edited; ${CREATE};
          create table edited.marker (id int primary key)`);
      }
      publisher.sql('insert into edited.marker values (0)');
      [name, form] = ['first', FORMS.tables];
      await declare();
      expect(await settle()).to.equal(null);
    }

    it("have the publisher's rows or report a problem, but not after harmless edits", async () => {
      const harmless = fc.array(fc.constantFrom(...Object.keys(HARMLESS)), { maxLength: 4 });
      const risky = fc.constantFrom(...Object.keys(RISKY));
      const property = fc.asyncProperty(harmless, risky, async (steps, last) => {
        await start();
        for (const step of [...steps, last]) {
          await { ...HARMLESS, ...RISKY }[step]!();
          write();
          await declare();
          write();
          const problem = await settle();
          if (step !== last) expect(problem, step).to.equal(null);
          if (problem === null) {
            expect(rowsOf(subscriber, 'edited.item'), step).to.equal(
              rowsOf(publisher, 'edited.item'),
            );
          } else expect(await settle()).to.be.a('string');
        }
      });
      await fc.assert(property, { numRuns: 10, endOnFailure: true });
    });

    it('report no rollback after a promotion or with a recreated slot', async () => {
      const slot = subscriptionSlotName(place, sales);
      const promote = async (): Promise<void> => {
        process.kill(publisher.postmasterPid, 'SIGQUIT');
        await publisher.gone();
        // Archive recovery ends with a new timeline.
        appendFileSync(join(publisher.directory, 'postgresql.conf'), "restore_command = 'false'\n");
        writeFileSync(join(publisher.directory, 'recovery.signal'), '');
        rmSync(join(publisher.directory, 'postmaster.pid'), { force: true });
        await publisher.start();
        await until(() => publisher.sql('select pg_is_in_recovery()') === 'f');
      };
      const recreateSlot = async (): Promise<void> => {
        subscriber.sql('alter subscription sales disable');
        await until(() => publisher.sql(`${FREE} and slot_name = '${slot}'`) === '1');
        publisher.sql(`select pg_drop_replication_slot('${slot}')`);
        await check();
        publisher.sql(`select pg_create_logical_replication_slot('${slot}', 'pgoutput')`);
        subscriber.sql('alter subscription sales enable');
      };
      await start();
      await settle();
      for (const change of [promote, recreateSlot]) {
        await change();
        await check();
        write();
        expect(await settle(), change.name).to.equal(null);
        expect(rowsOf(subscriber, 'edited.item')).to.equal(rowsOf(publisher, 'edited.item'));
      }
    });

    it('skip no change if they move to a newer publication while they are behind', async () => {
      for (const earlier of [[{ tables: ['edited.marker'] }], []]) {
        for (const later of Object.values(FORMS)) {
          await start();
          const first = publication({ name, ...form });
          await publish(first, ...earlier.map((each) => publication({ name: 'next', ...each })));
          // The conflict holds the subscriber back.
          const conflict = serial + 1;
          subscriber.sql(`insert into edited.item values (${conflict})`);
          write();
          write();
          name = 'next';
          await publish(first, publication({ name, ...later }));
          await check();
          subscriber.sql(`delete from edited.item where id = ${conflict}`);
          expect(await settle()).to.equal(null);
          expect(rowsOf(subscriber, 'edited.item')).to.equal(rowsOf(publisher, 'edited.item'));
          expect(subscriber.sql('select subpublications from pg_subscription')).to.include(
            '{next}',
          );
        }
      }
    });

    it('skip no change if they leave one of two publications while they are behind', async () => {
      await start();
      const first = publication({ name, ...form });
      await publish(first, publication({ name: 'next', tables: ['edited.marker'] }));
      await eventually(async () => {
        await subscribe({ ...sales, publications: ['first', 'next'] });
        expect(subscriber.sql('select subpublications from pg_subscription')).to.include('next');
      });
      const conflict = serial + 1;
      subscriber.sql(`insert into edited.item values (${conflict})`);
      write();
      write();
      name = 'next';
      await publish(first, publication({ name, ...form }));
      await check();
      subscriber.sql(`delete from edited.item where id = ${conflict}`);
      expect(await settle()).to.equal(null);
      expect(rowsOf(subscriber, 'edited.item')).to.equal(rowsOf(publisher, 'edited.item'));
    });

    it('report a publisher that counts them as a synchronous standby', async () => {
      await start();
      const setNames = (names: string): void => {
        publisher.sql(`alter system set synchronous_standby_names = '${names}'`);
        publisher.sql('select pg_reload_conf()');
      };
      setNames('*');
      const problem = await settle().finally(() => setNames(''));
      expect(problem).to.include('Replace * in synchronous_standby_names');
    });

    it('do not duplicate rows when they are declared again, whatever the key', async () => {
      const copied: string[] = [];
      for (const key of [
        'alter table edited.item add primary key (id) deferrable',
        'create unique index on edited.item (id) where id < 0',
        'alter table edited.item add code int unique',
        'create unique index on edited.item (nullif(id, id))',
      ]) {
        await start();
        subscriber.sql(`alter table edited.item drop constraint item_pkey; ${key}`);
        write();
        await settle();
        await subscribe();
        subscriber.sql('truncate edited.marker');
        const problem = await settle();
        if (problem === null) copied.push(`${key}: ${rowsOf(subscriber, 'edited.item')}`);
        else expect(problem).to.include('could duplicate rows');
      }
      expect(copied).to.eql([]);
    });

    it('name a replaced table until a user accepts its rows', async () => {
      await start();
      RISKY['recreate the table']!();
      await declare();
      expect(await settle()).to.match(/^changes may be missing from "edited"."item", because/);
      subscriber.sql("comment on subscription sales is 'compared'");
      expect(await settle()).to.equal(null);
      expect(subscriber.sql('select obj_description(oid) from pg_subscription')).to.include(
        'compared',
      );
    });
  });
});
