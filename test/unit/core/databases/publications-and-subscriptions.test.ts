/** Tests the reconciliation of declared publications and subscriptions. */
import { expect } from 'chai';
import { subscriptionSlotName } from '../../../../src/adapters/postgres/subscriptions';
import { checkLogicalReplication } from '../../../../src/core/databases/logical-checks';
import {
  parseManagedPublications,
  planPublicationChange,
  parseTableName,
  type ObservedPublication,
} from '../../../../src/core/databases/publications';
import {
  buildDropSubscriptionStatements,
  describeUnmanagedSubscription,
  renderPublisherConninfo,
  detectSubscriptionStall,
  planSubscriptionChange,
  type ObservedPublisher,
  type ObservedSubscription,
  type DesiredSubscription,
  type SubscriberTableState,
} from '../../../../src/core/databases/subscriptions';
import { type SpecDraft } from '../../../../src/core/model/spec/draft';
import { type PublicationSpec } from '../../../../src/core/model/spec/spec';
import { SubscriptionErrorLog } from '../../../../src/instance/postgres/subscription-errors';

const PUBLICATION: PublicationSpec = {
  name: 'sales',
  database: 'shop',
  tables: ['public.orders', '"v1.0".Order Lines'],
  schemas: [],
  publish: ['insert', 'update', 'delete', 'truncate'],
};
const orders = { schema: 'public', table: 'orders' };
const PUBLISHED: ObservedPublication = {
  name: 'sales',
  hasAllTables: false,
  tables: [
    { ...orders, isInherited: false },
    { schema: 'v1.0', table: 'Order Lines', isInherited: false },
  ],
  schemas: [],
  publish: ['insert', 'update', 'delete', 'truncate'],
};
const NOTED = `alter database "shop" set pgswarm.publications = '["sales"]'`;
const CONTENTS = 'table "public"."orders", "v1.0"."Order Lines"';

const PUBLICATIONS: readonly {
  readonly what: string;
  readonly wanted?: Partial<PublicationSpec> | null;
  readonly observed?: Partial<ObservedPublication> | null;
  readonly ownedNames?: readonly string[];
  readonly statements: readonly string[];
}[] = [
  {
    what: 'is created and recorded as managed',
    observed: null,
    ownedNames: [],
    statements: [
      `create publication "sales" for ${CONTENTS} with (publish = 'insert, update, delete, truncate')`,
      NOTED,
    ],
  },
  { what: 'that matches the spec is unchanged', statements: [] },
  {
    what: 'includes all tables if none are listed',
    wanted: { tables: [], publish: ['insert'] },
    observed: null,
    statements: [`create publication "sales" for all tables with (publish = 'insert')`],
  },
  {
    what: 'is recreated if it was FOR ALL TABLES',
    observed: { hasAllTables: true, tables: [] },
    statements: [
      'drop publication "sales"',
      `create publication "sales" for ${CONTENTS} with (publish = 'insert, update, delete, truncate')`,
    ],
  },
  {
    what: 'regains a manually removed table',
    observed: { tables: PUBLISHED.tables.slice(1) },
    statements: [`alter publication "sales" set ${CONTENTS}`],
  },
  {
    what: 'keeps an implicitly added child table',
    observed: { tables: [...PUBLISHED.tables, { ...orders, table: 'old', isInherited: true }] },
    statements: [],
  },
  {
    what: 'includes the declared schemas',
    wanted: { schemas: ['archive'] },
    statements: [`alter publication "sales" set ${CONTENTS}, tables in schema "archive"`],
  },
  {
    what: 'is dropped when removed from the spec',
    wanted: null,
    statements: [
      'drop publication "sales"',
      `alter database "shop" set pgswarm.publications = '[]'`,
    ],
  },
];

const WANTED: DesiredSubscription = {
  name: 'sales',
  database: 'reports',
  publications: ['sales'],
  slot: 'reports_sales_1',
  connection: 'host=a',
  isSynchronous: true,
};
const SEEN: ObservedSubscription = {
  ...{ oid: 16_400, name: 'sales', database: 'reports' },
  ...{ publications: ['sales'], slot: WANTED.slot },
  ...{
    connection: 'host=a',
    isEnabled: true,
    hasWorker: true,
    rowVersion: '750',
    synchronousCommit: 'on',
    errors: 0,
  },
};
const SLOT = { isActive: true, isLost: false, lagBytes: 0 };
const PUBLISHER: ObservedPublisher = {
  ...{ version: 170_002, startedAt: '1.5', publications: ['sales'] },
  ...{ tables: [orders], slot: null },
};
const COPIED: SubscriberTableState = {
  ...{ missing: [], filled: [], followed: [{ ...orders, isCopied: true }] },
  ...{ copiedBytes: 0, startedAt: '7.1' },
};
const BEGIN = { ...COPIED, followed: [] };
const create = (options: string): string =>
  `create subscription "sales" connection 'host=a' publication "sales" with (slot_name = 'reports_sales_1', ${options}synchronous_commit = on)`;

const SUBSCRIPTIONS: readonly {
  readonly what: string;
  readonly observed?: Partial<ObservedSubscription>;
  readonly publisher?: Partial<ObservedPublisher>;
  readonly tables?: SubscriberTableState;
  readonly majorVersion?: number;
  readonly statements: readonly string[];
  readonly problem?: RegExp;
}[] = [
  {
    what: 'is created with a failover slot',
    statements: [create('failover = true, ')],
  },
  {
    what: 'is created without a failover slot if the publisher runs version 16',
    publisher: { version: 160_004 },
    statements: [create('')],
  },
  {
    what: 'is created without a failover slot if the subscriber runs version 16',
    majorVersion: 16,
    statements: [create('')],
  },
  {
    what: 'reuses the slot of an interrupted attempt',
    publisher: { slot: { ...SLOT, isActive: false } },
    statements: [create('create_slot = false, failover = true, ')],
  },
  {
    what: 'does not reuse an invalidated slot',
    publisher: { slot: { ...SLOT, isActive: false, isLost: true } },
    statements: [],
    problem:
      /invalidated slot with the same name exists\. To drop it, run this statement on the publisher: SELECT pg_drop_replication_slot\('reports_sales_1'\)/,
  },
  {
    what: 'does not reuse an active slot',
    publisher: { slot: SLOT },
    statements: [],
    problem: /^replication slot reports_sales_1 on the publisher is in use/,
  },
  {
    what: 'to the same cluster is rejected',
    publisher: { startedAt: '7.1' },
    statements: [],
    problem: /^a cluster cannot subscribe to itself/,
  },
  {
    what: 'waits for its publication',
    publisher: { publications: [] },
    statements: [],
    problem: /^publication sales does not exist on the publisher$/,
  },
  {
    what: 'waits for its tables',
    tables: { ...BEGIN, missing: [orders] },
    statements: [],
    problem: /^tables are missing from database reports: "public"."orders"\. Create each one/,
  },
  {
    what: 'does not copy into a non-empty table without a key',
    tables: { ...BEGIN, filled: [orders] },
    statements: [],
    problem: /database reports that are not empty and have no primary key: "public"."orders"/,
  },
  { what: 'that matches the spec is unchanged', observed: {}, statements: [] },
  {
    what: 'gets a new connection, publication and table',
    observed: { connection: 'host=b', publications: ['old'], synchronousCommit: 'off' },
    tables: BEGIN,
    statements: [
      `alter subscription "sales" connection 'host=a'`,
      'alter subscription "sales" set (synchronous_commit = on)',
      'alter subscription "sales" set publication "sales" with (refresh = false)',
      'alter subscription "sales" refresh publication',
    ],
  },
  {
    what: 'that is disabled is not refreshed',
    observed: { isEnabled: false },
    tables: BEGIN,
    statements: [],
  },
];

const STANDSTILLS: readonly {
  readonly what: string;
  readonly observed?: Partial<ObservedSubscription>;
  readonly slot?: ObservedPublisher['slot'];
  readonly recentError?: string;
  readonly problem: RegExp | null;
  readonly mayBeTransient?: boolean;
}[] = [
  { what: 'nothing', problem: null },
  {
    what: 'that it is disabled',
    observed: { isEnabled: false },
    problem: /ALTER SUBSCRIPTION "sales" ENABLE/,
  },
  {
    what: 'that its slot is gone',
    slot: null,
    problem: /^replication slot reports_sales_1 no longer exists/,
  },
  {
    what: 'that its slot was invalidated',
    slot: { ...SLOT, isLost: true },
    problem: /was invalidated on the publisher/,
  },
  {
    what: "PostgreSQL's error message",
    recentError: 'duplicate key',
    problem: /^the worker failed: duplicate key$/,
    mayBeTransient: true,
  },
  {
    what: 'that no worker runs',
    observed: { hasWorker: false },
    problem: /^no apply worker/,
    mayBeTransient: true,
  },
];

const checked = (spec: SpecDraft): readonly string[] =>
  checkLogicalReplication(spec).map(({ path, message }) => `${path}: ${message}`);

describe('logical replication', () => {
  for (const {
    what,
    wanted = {},
    observed = {},
    ownedNames = ['sales'],
    statements,
  } of PUBLICATIONS) {
    it(`a publication ${what}`, () => {
      const change = planPublicationChange(
        PUBLICATION,
        wanted === null ? undefined : { ...PUBLICATION, ...wanted },
        { observed: observed === null ? undefined : { ...PUBLISHED, ...observed }, ownedNames },
      );
      expect(change.statements).to.deep.equal(statements);
      expect(change.ownedNames).to.deep.equal(wanted === null ? [] : ['sales']);
    });
  }

  it('a manually created publication is not recorded as managed', () => {
    const { ownedNames } = planPublicationChange(PUBLICATION, PUBLICATION, {
      observed: PUBLISHED,
      ownedNames: [],
    });
    expect(ownedNames).to.deep.equal([]);
    expect(parseManagedPublications('["sales", 5]')).to.deep.equal(['sales']);
    expect(parseManagedPublications('a user comment')).to.deep.equal([]);
  });

  it('parses quoted and unquoted table names', () => {
    expect(parseTableName('public.Order Lines')).to.deep.equal({
      schema: 'public',
      table: 'Order Lines',
    });
    expect(parseTableName('"v1.0"."a""b"')).to.deep.equal({ schema: 'v1.0', table: 'a"b' });
    for (const text of ['orders', 'shop.public.orders', 'public.', '"a".b"']) {
      expect(parseTableName(text), text).to.equal(null);
    }
  });

  for (const {
    what,
    observed,
    publisher,
    tables,
    majorVersion = 17,
    ...expected
  } of SUBSCRIPTIONS) {
    it(`a subscription ${what}`, () => {
      const { statements, problem } = planSubscriptionChange(
        WANTED,
        observed === undefined ? undefined : { ...SEEN, ...observed },
        {
          publisher: { ...PUBLISHER, ...publisher },
          tables: tables ?? (observed === undefined ? BEGIN : COPIED),
          majorVersion,
        },
      );
      expect(statements).to.deep.equal(expected.statements);
      if (expected.problem === undefined) expect(problem).to.equal(null);
      else expect(problem).to.match(expected.problem);
    });
  }

  for (const {
    what,
    observed,
    slot = SLOT,
    recentError = null,
    problem,
    mayBeTransient = false,
  } of STANDSTILLS) {
    it(`a subscription reports ${what}`, () => {
      const trouble = detectSubscriptionStall(
        { ...SEEN, ...observed },
        { publisher: { slot }, recentError },
      );
      if (problem === null) return expect(trouble).to.equal(null);
      expect(trouble?.problem).to.match(problem);
      return expect(trouble?.mayBeTransient).to.equal(mayBeTransient);
    });
  }

  it('a subscription is dropped whether or not its slot exists', () => {
    expect(buildDropSubscriptionStatements(SEEN, { slot: SLOT })).to.deep.equal([
      'drop subscription "sales"',
    ]);
    expect(buildDropSubscriptionStatements(SEEN, { slot: null })).to.deep.equal([
      'alter subscription "sales" disable',
      'alter subscription "sales" set (slot_name = none)',
      'drop subscription "sales"',
    ]);
  });

  it('subscriptions restored from another cluster are not managed', () => {
    const of = (cluster: string, systemIdentifier: string): string =>
      subscriptionSlotName(
        { cluster, systemIdentifier },
        { database: 'reports', name: 'Sales 2026' },
      );
    expect(of('reports', '1')).to.match(/^reports_sales_2026_[0-9a-f]{12}$/);
    expect(new Set([of('reports', '1'), of('reports', '2'), of('ledger', '1')]).size).to.equal(3);
    expect(describeUnmanagedSubscription({ slot: of('reports', '2') }, SEEN)).to.match(
      /^the existing subscription was created manually or/,
    );
    expect(describeUnmanagedSubscription(WANTED, SEEN)).to.equal(null);
  });

  it('the connection string lists every host and no password', () => {
    const text = renderPublisherConninfo(
      {
        ...{ hosts: ['db1', '[2001:db8::1]:6432'], database: 'shop', user: 'copy' },
        ...{ passwordSecret: 'secret', tls: 'required' },
      },
      { passfile: '/run/passfile', slot: 'reports_sales_1', majorVersion: 17 },
    );
    expect(text).to.match(/^host='db1,2001:db8::1' port='5432,6432' user=copy dbname=shop /);
    expect(text).to.match(
      / sslmode=require require_auth=scram-sha-256 target_session_attrs=primary /,
    );
    expect(text).not.to.include('secret');
  });

  it('attributes recent worker errors to their subscription', () => {
    const words = new SubscriptionErrorLog();
    const say = (backend: string, level: string, message: string, pid = '7'): void =>
      words.add({ severity: 'info', level, message, fields: { pid, backend } }, 1000);
    const [backend, started] = [
      'logical replication apply worker',
      'logical replication apply worker for subscription "sales" has started',
    ];
    say(backend, 'LOG', started);
    say('client backend', 'ERROR', 'a typing error');
    expect(words.getRecentError('sales', 1000)).to.equal(null);
    say(backend, 'ERROR', 'duplicate key');
    say(backend, 'ERROR', 'from an unknown process', '8');
    expect(words.getRecentError('sales', 2000)).to.equal('duplicate key');
    expect(words.getRecentError('other', 2000)).to.equal(null);
    expect(words.getRecentError('sales', 60_000)).to.equal(null);
  });

  it('accepts publications regardless of the case of the wal_level value', () => {
    const withLevel = (wal_level: string): readonly string[] =>
      checked({ postgres: { parameters: { wal_level } }, publications: [{ name: 'sales' }] });
    expect(withLevel('LOGICAL')).to.deep.equal([]);
    expect(withLevel('REPLICA')).to.have.length(1);
  });

  it('rejects errors that the schema cannot detect', () => {
    const publications = [
      { name: 'sales', tables: ['orders'] },
      { name: 'sales', database: 'app' },
    ];
    expect(checked({ postgres: { version: 17 }, publications })).to.deep.equal([
      'spec.publications[1].name: "sales" is declared more than once in the same database',
      'spec.publications[0].tables[0]: invalid table name "orders"',
      'spec.publications: publications require wal_level to be logical',
    ]);
    const postgres = { version: 17, parameters: { WAL_Level: 'logical' } } as const;
    expect(checked({ postgres, publications: publications.slice(1) })).to.deep.equal([]);
    const subscriptions = [{ name: 'ü'.repeat(32) }];
    expect(checked({ postgres: { version: 15 }, subscriptions })).to.deep.equal([
      `spec.subscriptions[0].name: the name "${'ü'.repeat(32)}" is longer than 63 bytes`,
      "spec.subscriptions: subscriptions are not supported on PostgreSQL 15, because that version applies changes as a superuser and would run other roles' triggers with superuser privileges",
    ]);
    const many = ['a', 'b', 'c', 'd'].map((name) => ({ name }));
    expect(checked({ postgres, subscriptions: many })).to.have.length(1);
    expect(checked({ postgres, subscriptions: many.slice(1) })).to.deep.equal([]);
  });
});
