/** Tests the reconciliation of declared roles and databases with real PostgreSQL. */
import { expect } from 'chai';
import {
  reconcileDeclaredObjects,
  type ObjectReconciliationResult,
} from '../../src/adapters/postgres/declared-objects';
import { ensureLoginRoles, type EnsureLoginRolesResult } from '../../src/adapters/postgres/logins';
import { verifierMatchesPassword } from '../../src/adapters/postgres/scram';
import { type DatabaseSpec, type RoleSpec } from '../../src/core/model/spec/spec';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';
import { UNNAMED_CLUSTER } from './support/declaring-cluster';

const role = (name: string, more: Partial<RoleSpec> = {}): RoleSpec => ({
  name,
  password: 'generated',
  memberOf: [],
  connectionLimit: -1,
  settings: {},
  ...more,
});
/** The first role is a member of a role that is declared after it. */
const ROLES = [
  role('clerk', {
    memberOf: ['staff'],
    settings: { search_path: 'sales, "$user"', DateStyle: 'ISO' },
  }),
  role('staff', { password: 'none' }),
];
const DATABASES: readonly DatabaseSpec[] = [
  { name: 'sales', owner: 'staff', connectionLimit: 9, extensions: ['plpgsql', 'pgcrypto'] },
  { name: 'lists', owner: 'staff', connectionLimit: -1, extensions: [], locale: 'de-DE' },
  { name: 'codes', owner: 'staff', connectionLimit: -1, extensions: [], locale: 'C.UTF-8' },
];

describe('declared roles and databases', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;

  const ensure = async (
    roles = ROLES,
    key = 'here',
    databases = DATABASES,
  ): Promise<ObjectReconciliationResult> =>
    await reconcileDeclaredObjects(server.address, {
      roles,
      databases,
      passwordOf: (name) => `${name} ${key}`,
      cluster: UNNAMED_CLUSTER,
    });
  const passwordOf = (name: string): string =>
    server.sql(`select rolpassword from pg_authid where rolname = '${name}'`);

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
    await server.start();
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    await server.quiet();
    await server.gone();
    server.remove();
  });

  it('are created in one pass, and a second pass changes nothing', async () => {
    const made = await ensure();
    expect(made).to.deep.include({ problem: null, passwordsChanged: [] });
    expect(
      server.sql(`
        select pg_get_userbyid(datdba), datconnlimit, pg_has_role('clerk', 'staff', 'member')
          from pg_database where datname = 'sales'`),
    ).to.equal('staff|9|t');
    expect(verifierMatchesPassword(passwordOf('clerk'), 'clerk here')).to.equal(true);
    expect(passwordOf('staff')).to.equal('');
    const schema = "select extnamespace::regnamespace from pg_extension where extname = 'pgcrypto'";
    expect(server.sql(schema, 'sales')).to.equal('public');
    expect((await ensure()).done).to.deep.equal([]);
  });

  it('get new passwords after a key change, unless a user has set the password', async () => {
    expect((await ensure(ROLES, 'elsewhere')).passwordsChanged).to.deep.equal([]);
    expect(verifierMatchesPassword(passwordOf('clerk'), 'clerk elsewhere')).to.equal(true);
    for (const theirs of ["'mine'", 'null']) {
      server.sql(`alter role clerk password ${theirs}`);
      const before = passwordOf('clerk');
      expect(await ensure()).to.deep.equal({
        problem: null,
        passwordsChanged: ['clerk'],
        done: [],
      });
      expect(passwordOf('clerk')).to.equal(before);
    }
  });

  it('use the declared locale and report that it cannot be changed', async () => {
    const sorted =
      "select string_agg(name, '' order by name) from (values ('z'), ('ä'), ('B')) v (name)";
    expect(server.sql(sorted, 'lists')).to.equal('äBz');
    expect(server.sql(sorted, 'codes')).to.equal('Bzä');
    const [, lists] = DATABASES;
    const other = await ensure(ROLES, 'here', [{ ...lists!, locale: 'sv-SE' }]);
    expect(other.problem).to.match(/^database lists has locale de-DE instead of sv-SE, and/);
    expect(other.done).to.deep.equal([]);
    expect((await ensure(ROLES, 'here', [{ ...lists!, locale: 'de_DE' }])).problem).to.equal(null);
  });

  it('accept the usual spellings of locales, which PostgreSQL may store differently', async () => {
    const spellings = {
      Bzä: ['POSIX', 'posix', 'c', 'C.utf8', 'C.UTF8', 'C.utf-8'],
      äBz: [
        ...['en_US.UTF-8', 'en_US.utf8', 'de_DE', 'de_DE.ISO-8859-1', 'de_DE@euro', 'EN_us', 'deu'],
        ...['root', 'und-x-icu', 'de@collation=phonebook', 'en-u-ks-level2-kn-true', 'sr_RS@latin'],
      ],
    };
    const sorted =
      "select string_agg(name, '' order by name) from (values ('z'), ('ä'), ('B')) v (name)";
    for (const [order, locales] of Object.entries(spellings)) {
      for (const [index, locale] of locales.entries()) {
        const database = { ...DATABASES[1]!, name: `spelled_${order === 'äBz'}_${index}`, locale };
        for (const pass of ['created', 'compared']) {
          const { problem } = await ensure(ROLES, 'here', [database]);
          expect(problem, `${locale} is ${pass}`).to.equal(null);
        }
        expect(server.sql(sorted, database.name), locale).to.equal(order);
        server.sql(`drop database ${database.name}`);
      }
    }
  });

  it('have the declared extension versions', async () => {
    const wanted = async (version: string): Promise<ObjectReconciliationResult> =>
      await ensure(ROLES, 'here', [{ ...DATABASES[1]!, extensions: [`pg_trgm=${version}`] }]);
    const present = (): string =>
      server.sql("select extversion from pg_extension where extname = 'pg_trgm'", 'lists');
    expect((await wanted('1.5')).problem).to.equal(null);
    expect(present()).to.equal('1.5');
    expect((await wanted('1.6')).done).to.deep.equal([`alter extension "pg_trgm" update to '1.6'`]);
    expect(present()).to.equal('1.6');
    expect((await wanted('9.9')).problem).to.match(/no update path/);
  });

  it('have the declared settings and keep settings made by a user', async () => {
    const wanted = async (
      settings: Readonly<Record<string, string>>,
    ): Promise<ObjectReconciliationResult> =>
      await ensure(ROLES, 'here', [{ ...DATABASES[1]!, settings }]);
    server.sql("alter database lists set work_mem = '5MB'");
    expect((await wanted({ synchronous_commit: 'local' })).problem).to.equal(null);
    const present = (): string =>
      server.sql(
        "select current_setting('synchronous_commit'), current_setting('work_mem')",
        'lists',
      );
    expect(present()).to.equal('local|5MB');
    expect((await wanted({ synchronous_commit: 'local' })).done).to.deep.equal([]);
    expect((await wanted({})).problem).to.equal(null);
    expect(present()).to.equal('on|5MB');
  });

  it('support password rotation without locking out clients', async () => {
    const first = passwordOf('clerk');
    const change = async (
      number: number,
      isOverlapping: boolean,
    ): Promise<EnsureLoginRolesResult> =>
      await ensureLoginRoles(
        server.address,
        { clerk: { number, isOverlapping } },
        (name, times) => `${name} ${times}`,
      );
    const fine = { problem: null, passwordsChanged: [] };
    expect(await change(1, true)).to.deep.equal(fine);
    expect(passwordOf('clerk')).to.equal(first);
    expect(verifierMatchesPassword(passwordOf('clerk_2'), 'clerk 1')).to.equal(true);
    // A session of the second login assumes the original role and its settings.
    const login =
      "select rolcanlogin, pg_has_role('clerk_2', 'clerk', case when current_setting('server_version_num')::int < 160000 then 'member' else 'set' end), rolconfig from pg_roles";
    expect(server.sql(`${login} where rolname = 'clerk_2'`)).to.match(
      /^t\|t\|\{.*"search_path=sales, \\"\$user\\"".*role=clerk/,
    );
    expect(await change(1, true)).to.deep.equal(fine);
    expect(await change(1, false)).to.deep.equal(fine);
    expect(passwordOf('clerk')).to.equal('');

    expect(await change(2, true)).to.deep.equal(fine);
    expect(verifierMatchesPassword(passwordOf('clerk'), 'clerk 2')).to.equal(true);
    expect(verifierMatchesPassword(passwordOf('clerk_2'), 'clerk 1')).to.equal(true);
    expect(await change(2, false)).to.deep.equal(fine);
    expect(passwordOf('clerk_2')).to.equal('');
    server.sql("alter role clerk password 'mine'");
    expect(await change(2, false)).to.deep.equal({ problem: null, passwordsChanged: ['clerk'] });
  });

  it("apply a role's NOLOGIN and database settings to its second login", async () => {
    const reconcile = async (): Promise<string> => {
      const rotations = { teller: { number: 1, isOverlapping: true } };
      expect((await ensureLoginRoles(server.address, rotations, () => 'x')).problem).to.equal(null);
      return server.sql("select rolcanlogin from pg_roles where rolname = 'teller_2'");
    };
    server.sql('create role teller login');
    server.sql('alter role teller in database sales set search_path = s, public');
    expect(await reconcile()).to.equal('t');
    expect(
      server.sql(`
        select datname, setconfig from pg_db_role_setting join pg_database d on d.oid = setdatabase
          where setrole = 'teller_2'::regrole`),
    ).to.equal('sales|{"search_path=s, public"}');
    server.sql('alter role teller nologin');
    expect(await reconcile()).to.equal('f');
    server.sql('alter role teller login');
    expect(await reconcile()).to.equal('t');
    // Earlier releases left no marker, and ignored NOLOGIN on the base role.
    server.sql('alter role teller_2 reset pgswarm.login_blocked; alter role teller nologin');
    expect(await reconcile()).to.equal('t');
  });

  it('give the second login the REPLICATION attribute only while its role has it', async () => {
    server.sql('create role feeder login');
    for (const [attribute, expected] of [
      ['replication', 't'],
      ['noreplication', 'f'],
    ] as const) {
      server.sql(`alter role feeder ${attribute}`);
      await ensureLoginRoles(
        server.address,
        { feeder: { number: 1, isOverlapping: true } },
        () => 'x',
      );
      expect(server.sql("select rolreplication from pg_roles where rolname = 'feeder_2'")).to.equal(
        expected,
      );
    }
  });

  it('can have capitals and hyphens in their names', async () => {
    const roles = [role('Web-Shop', { memberOf: ['Back-Office'] }), role('Back-Office')];
    const databases = [
      { name: 'My-Shop', owner: 'Web-Shop', connectionLimit: 3, extensions: ['pgcrypto'] },
    ];
    expect((await ensure(roles, 'here', databases)).problem).to.equal(null);
    const rotation = { 'Web-Shop': { number: 1, isOverlapping: true } };
    expect((await ensureLoginRoles(server.address, rotation, () => 'next')).problem).to.equal(null);
    const facts = `select datdba::regrole, pg_has_role('Web-Shop_2', 'Back-Office', 'member'),
        (select 'role=Web-Shop' = any (rolconfig) from pg_roles where rolname = 'Web-Shop_2'),
        exists (select from pg_extension where extname = 'pgcrypto')
      from pg_database where datname = current_database()`;
    expect(server.sql(facts, 'My-Shop')).to.equal('"Web-Shop"|t|t|t');
  });

  it('leave an unrelated role alone if its name collides with a login', async () => {
    server.sql('create role staff_2 login');
    const logins = { staff: { number: 1, isOverlapping: true } };
    const { problem } = await ensureLoginRoles(server.address, logins, () => 'x');
    expect(problem).to.match(
      /^could not rotate the password for staff: an unrelated role named staff_2 already exists/,
    );
    expect(passwordOf('staff_2')).to.equal('');
  });

  it('report a failed statement and apply the remaining statements', async () => {
    const roles = [role('lost', { memberOf: ['missing'] }), role('found')];
    const { problem, done } = await ensure(roles);
    expect(problem).to.equal(
      'could not execute grant "missing" to "lost": role "missing" does not exist',
    );
    expect(done).to.include('create role "found" login connection limit -1');
    expect(verifierMatchesPassword(passwordOf('found'), 'found here')).to.equal(true);
  });
});
