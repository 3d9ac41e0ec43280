/** Tests the SQL that reconciles existing roles and databases with the spec. */
import { expect } from 'chai';
import {
  buildDatabaseSettingStatements,
  buildDatabaseStatements,
  buildExtensionStatements,
  buildRolePrivilegeStatements,
  buildRoleStatements,
  type ObservedRole,
} from '../../../../src/core/databases/declared';
import { checkRolesAndDatabases } from '../../../../src/core/databases/declared-checks';
import { type RoleSpec } from '../../../../src/core/model/spec/spec';

const ROLE: RoleSpec = {
  name: 'shop',
  password: 'generated',
  memberOf: ['staff'],
  connectionLimit: 20,
  settings: { Statement_Timeout: '30s', search_path: '"$user", Sales' },
};
const NOTE = 'pgswarm.given={"memberOf":["staff"],"settings":["search_path","statement_timeout"]}';
const AS_DECLARED: ObservedRole = {
  name: 'shop',
  canLogin: true,
  connectionLimit: 20,
  memberOf: ['staff'],
  settings: ['statement_timeout=30s', 'search_path="$user", sales', NOTE],
};

const CASES: readonly {
  readonly what: string;
  readonly role?: Partial<RoleSpec>;
  readonly seen: ObservedRole | undefined;
  readonly statements: readonly string[];
}[] = [
  {
    what: 'is created with its memberships and settings',
    seen: undefined,
    statements: [
      'create role "shop" login connection limit 20',
      'grant "staff" to "shop"',
      `alter role "shop" set "statement_timeout" = '30s'`,
      `alter role "shop" set "search_path" = '$user', 'sales'`,
      `alter role "shop" set pgswarm.given = '{"memberOf":["staff"],"settings":["search_path","statement_timeout"]}'`,
    ],
  },
  { what: 'that matches the spec is unchanged', seen: AS_DECLARED, statements: [] },
  {
    what: 'is corrected after manual changes',
    seen: { ...AS_DECLARED, connectionLimit: -1, memberOf: [] },
    statements: ['alter role "shop" connection limit 20', 'grant "staff" to "shop"'],
  },
  {
    what: 'that a user set to NOLOGIN stays locked',
    seen: { ...AS_DECLARED, canLogin: false },
    statements: [],
  },
  {
    what: 'loses removed grants and settings but keeps manual ones',
    role: { memberOf: [], settings: {} },
    seen: {
      ...AS_DECLARED,
      memberOf: ['staff', 'auditors'],
      settings: [...AS_DECLARED.settings, 'work_mem=64MB'],
    },
    statements: [
      'revoke "staff" from "shop"',
      'alter role "shop" reset "search_path"',
      'alter role "shop" reset "statement_timeout"',
      `alter role "shop" set pgswarm.given = '{"memberOf":[],"settings":[]}'`,
    ],
  },
  {
    what: 'that existed as a group is allowed to log in',
    role: { settings: {} },
    seen: { ...AS_DECLARED, canLogin: false, settings: [] },
    statements: [
      'alter role "shop" login',
      `alter role "shop" set pgswarm.given = '{"memberOf":[],"settings":[]}'`,
    ],
  },
  {
    what: 'has a corrupted pgswarm.given setting repaired',
    role: { memberOf: [], settings: {} },
    seen: { ...AS_DECLARED, settings: ['pgswarm.given={"memberOf":5,"settings":[1,"work_mem"]}'] },
    statements: [`alter role "shop" set pgswarm.given = '{"memberOf":[],"settings":[]}'`],
  },
  {
    what: 'keeps quotes and backslashes in its settings',
    role: { memberOf: [], settings: { 'my.note': String.raw`it's C:\data` } },
    seen: { ...AS_DECLARED, settings: ['pgswarm.given={"memberOf":[],"settings":["my.note"]}'] },
    statements: [String.raw`alter role "shop" set "my"."note" =  E'it''s C:\\data'`],
  },
];

describe('declared roles and databases', () => {
  for (const { what, role, seen, statements } of CASES) {
    it(`a role ${what}`, () => {
      const wanted = { ...ROLE, ...role };
      expect([
        ...buildRoleStatements(wanted, seen),
        ...buildRolePrivilegeStatements(wanted, seen),
      ]).to.deep.equal(statements);
    });
  }

  it('creates a database and corrects its owner and connection limit', () => {
    const database = { name: 'shop', owner: 'shop', connectionLimit: -1, extensions: ['citext'] };
    expect(buildDatabaseStatements(database, undefined)).to.deep.equal([
      'create database "shop" owner "shop" connection limit -1',
    ]);
    const seen = {
      oid: 1,
      name: 'shop',
      owner: 'app',
      connectionLimit: 5,
      locale: 'C',
      settings: [],
    };
    expect(buildDatabaseStatements(database, seen)).to.deep.equal([
      'alter database "shop" owner to "shop"',
      'alter database "shop" connection limit -1',
    ]);
    expect(
      buildDatabaseStatements(database, { ...database, oid: 1, locale: 'C', settings: [] }),
    ).to.deep.equal([]);
    expect(buildExtensionStatements(database, [{ name: 'plpgsql', version: '1.0' }])).to.deep.equal(
      ['create extension "citext" cascade'],
    );
    expect(buildExtensionStatements(database, [{ name: 'citext', version: '1.6' }])).to.deep.equal(
      [],
    );
  });

  it('applies database settings and resets only those that pgswarm set', () => {
    const database = { name: 'logs', owner: 'shop', connectionLimit: -1, extensions: [] };
    const seen = { ...database, oid: 1, locale: 'C', settings: ['work_mem=64MB'] };
    const settings = { Synchronous_Commit: 'local' };
    const note = '{"memberOf":[],"settings":["synchronous_commit"]}';
    expect(buildDatabaseSettingStatements(database, seen)).to.deep.equal([]);
    expect(buildDatabaseSettingStatements({ ...database, settings }, seen)).to.deep.equal([
      `alter database "logs" set "synchronous_commit" = 'local'`,
      `alter database "logs" set pgswarm.given = '${note}'`,
    ]);
    const given = ['work_mem=64MB', 'synchronous_commit=local', `pgswarm.given=${note}`];
    const after = { ...seen, settings: given };
    expect(buildDatabaseSettingStatements({ ...database, settings }, after)).to.deep.equal([]);
    expect(buildDatabaseSettingStatements(database, after)).to.deep.equal([
      'alter database "logs" reset "synchronous_commit"',
      `alter database "logs" set pgswarm.given = '{"memberOf":[],"settings":[]}'`,
    ]);
  });

  it('rejects reserved names, duplicates and privileged memberships', () => {
    const found = checkRolesAndDatabases({
      postgres: { owner: 'shop', database: 'orders' },
      roles: [
        { name: 'shop' },
        { name: 'postgres' },
        { name: 'reports', memberOf: ['pg_read_all_data', 'pg_execute_server_program'] },
        { name: 'reports' },
        { name: 'pgswarm_replication' },
      ],
      databases: [{ name: 'orders', owner: 'staff' }, { name: 'template1' }, { name: 'shop' }],
    });
    expect(found.map(({ path, message }) => `${path}: ${message}`)).to.deep.equal([
      'spec.roles[0].name: role "shop" is already declared in `spec.postgres.owner`',
      'spec.roles[1].name: the name "postgres" is reserved by PostgreSQL or pgswarm',
      'spec.roles[3].name: "reports" is declared more than once',
      'spec.roles[4].name: the name "pgswarm_replication" is reserved by PostgreSQL or pgswarm',
      'spec.databases[1].name: the name "template1" is reserved by PostgreSQL or pgswarm',
      'spec.databases[0].owner: the owner of database "orders" is already set in `spec.postgres.owner`',
      'spec.roles[2].memberOf[1]: membership in the privileged role pg_execute_server_program cannot be granted in a cluster file',
    ]);
  });
});
