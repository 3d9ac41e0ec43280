import { expect } from 'chai';
import { listSpecChangeImpacts } from '../../../../src/core/reconcile/cluster-file/change-impacts';
import { type RetentionSpec, type Spec } from '../../../../src/core/model/spec/spec';
import { spec } from '../../../support/world';

const DAY_MS = 86_400_000;

describe('the consequences of a spec change', () => {
  const retention: readonly {
    name: string;
    from: RetentionSpec;
    to: RetentionSpec;
    isStricter: boolean;
  }[] = [
    { name: 'unchanged', from: rules(3, null), to: rules(3, null), isStricter: false },
    { name: 'the first rule', from: rules(null, null), to: rules(3, null), isStricter: true },
    { name: 'fewer', from: rules(3, null), to: rules(2, null), isStricter: true },
    { name: 'more', from: rules(2, null), to: rules(3, null), isStricter: false },
    {
      name: 'the only rule removed',
      from: rules(2, null),
      to: rules(null, null),
      isStricter: false,
    },
    {
      name: 'one of two rules removed',
      from: rules(2, DAY_MS),
      to: rules(2, null),
      isStricter: true,
    },
    { name: 'a second rule added', from: rules(2, null), to: rules(2, DAY_MS), isStricter: false },
    { name: 'a shorter time', from: rules(2, DAY_MS), to: rules(2, 1000), isStricter: true },
  ];
  for (const { name, from, to, isStricter } of retention) {
    it(`retention: ${name}`, () => {
      const of = (retention: RetentionSpec): Spec => spec({ backup: { retention, schedules: [] } });
      expect(listSpecChangeImpacts(of(from), of(to))).to.have.length(isStricter ? 1 : 0);
    });
  }

  it('a removed role is locked, unless it becomes the owner', () => {
    const role = { password: 'none', memberOf: [], connectionLimit: -1, settings: {} } as const;
    const before = spec({ roles: [{ ...role, name: 'shop' }] });
    expect(listSpecChangeImpacts(before, spec()).join()).to.match(
      /^role shop will no longer be able to log in/,
    );
    expect(
      listSpecChangeImpacts(before, spec({ postgres: { ...before.postgres, owner: 'shop' } })),
    ).to.deep.equal([
      'role app is not renamed to shop. The old role keeps its objects, and the new one has its own password. To transfer the objects, run REASSIGN OWNED in each database',
      'the former owner app can still log in. When it is no longer used, run: ALTER ROLE "app" NOLOGIN',
    ]);
  });

  it('a replaced name is not a rename', () => {
    const role = { password: 'none', memberOf: [], connectionLimit: -1, settings: {} } as const;
    const database = { owner: 'app', connectionLimit: -1, extensions: [] };
    const of = (initial: string, databases: readonly string[], roles: readonly string[] = []) =>
      spec({
        postgres: { ...spec().postgres, database: initial },
        databases: databases.map((name) => ({ ...database, name })),
        roles: roles.map((name) => ({ ...role, name })),
      });
    const renames = (...specs: Parameters<typeof listSpecChangeImpacts>) =>
      listSpecChangeImpacts(...specs).flatMap(
        (text) => /^.* is not renamed to \w+/.exec(text) ?? [],
      );
    expect(renames(of('app', ['app']), of('shop', ['shop']))).to.deep.equal([
      'database app is not renamed to shop',
    ]);
    expect(renames(of('app', ['a', 'b'], ['c']), of('app', ['b', 'x'], ['y']))).to.deep.equal([
      'database a is not renamed to x',
      'role c is not renamed to y',
    ]);
    expect(renames(of('app', ['a', 'b']), of('app', ['b', 'a', 'c'], ['d']))).to.deep.equal([]);
  });

  it('an existing database keeps its locale and its extensions', () => {
    const of = (locale: string, extensions: readonly string[]): Spec =>
      spec({ databases: [{ name: 'web', owner: 'app', connectionLimit: -1, locale, extensions }] });
    const before = of('de_DE.UTF-8', ['pg_cron', 'vector=0.7.0']);
    expect(listSpecChangeImpacts(before, of('de-DE', ['vector', 'pg_cron']))).to.deep.equal([]);
    const [extension, locale, ...others] = listSpecChangeImpacts(before, of('fr_FR', ['vector']));
    expect(extension).to.match(/^extension pg_cron stays installed in database web/);
    expect(locale).to.match(/cannot change.* unless web already has the locale fr_FR/);
    expect(others).to.deep.equal([]);
  });

  it('a change of primary has none', () =>
    expect(listSpecChangeImpacts(spec(), spec({ primary: 'pg2' }))).to.deep.equal([]));

  it('disabling synchronous replication risks data loss', () => {
    const synchronous = { mode: 'any', number: 1, durability: 'required' } as const;
    const before = spec({ replication: { synchronous } });
    expect(listSpecChangeImpacts(before, spec())).to.deep.equal([
      'after this change, a failover may lose acknowledged commits',
    ]);
    expect(listSpecChangeImpacts(spec(), before)).to.deep.equal([]);
  });

  it('removing an endpoint or changing its port disconnects clients', () => {
    const endpoint = {
      port: 6432,
      readOnlyPort: null,
      pooling: 'session',
      clientsMax: 9,
      networks: [],
    } as const;
    const closed =
      "the endpoint's port 6432 will close, which disconnects clients outside the Swarm";
    const opened = "the endpoint's port 7000 will be published on every interface of the nodes";
    const before = spec({ endpoint });
    expect(listSpecChangeImpacts(before, spec())).to.deep.equal([
      closed,
      'the endpoint will be removed, which disconnects its clients',
    ]);
    expect(
      listSpecChangeImpacts(before, spec({ endpoint: { ...endpoint, port: 7000 } })),
    ).to.deep.equal([closed, opened]);
    expect(
      listSpecChangeImpacts(before, spec({ endpoint: { ...endpoint, readOnlyPort: 7000 } })),
    ).to.deep.equal([opened]);
  });

  it('removing a server leaves its volumes', () => {
    const after = spec({ servers: spec().servers.slice(0, 1) });
    expect(listSpecChangeImpacts(spec(), after)).to.deep.equal([
      'the volumes for pg2 will remain on its node until you remove them: pgswarm.orders.pg2.data and pgswarm.orders.pg2.archive',
    ]);
  });

  it('moving a server leaves its data on the old node', () => {
    const servers = spec().servers.map((each) => ({ ...each, node: { hostname: 'n3' } }));
    expect(listSpecChangeImpacts(spec(), spec({ servers }))).to.have.length(2);
  });
});

function rules(keep: number | null, maxAgeMs: number | null): RetentionSpec {
  return { keep, maxAgeMs };
}

describe('an upgrade to PostgreSQL 19', () => {
  const at = (version: 18 | 19, locks: string) =>
    spec({
      postgres: { ...spec().postgres, version, parameters: { max_locks_per_transaction: locks } },
    });

  it('warns unless a declared lock capacity is doubled', () => {
    expect(listSpecChangeImpacts(at(18, '256'), at(19, '256'))[0]).to.include('set it to 512');
    expect(listSpecChangeImpacts(at(18, '256'), at(19, '512'))).to.deep.equal([]);
  });
});
