/** Compares the `pg_hba.conf` parser with PostgreSQL and PgBouncer on generated lines. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { translateHbaForPgBouncer } from '../../src/core/swarm/endpoint/hba';
import { deriveProxyAccess } from '../../src/core/swarm/endpoint/proxy-access';
import { checkHba } from '../../src/core/databases/access/hba';
import { normalizeAddressRange } from '../../src/core/databases/access/hba-address';
import { admitMd5Passwords } from '../../src/core/databases/access/hba-file';
import { methodOf, parseHbaLine, textOf } from '../../src/core/databases/access/hba-line';
import { freePort } from '../support/free-port';
import fc from '../support/properties';
import { BareServer, until } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const PGBOUNCER = '/usr/sbin/pgbouncer';

/** Chooses mostly from the first list. */
const mostly = (usual: readonly string[], rare: readonly string[]): fc.Arbitrary<string> =>
  fc.oneof(
    { weight: 15, arbitrary: fc.constantFrom(...usual) },
    { weight: 1, arbitrary: fc.constantFrom(...rare) },
  );

const blank = mostly([' ', '\t', '  ', ' \t '], [' ,', ' , ', ', ', ',', '']);
const name = mostly(
  `all app shop sameuser samerole replication postgres +staff /^a é a\\b "all" "" "a""b" """" a"b"c "a,b" "#" "@a" "+a"`
    .split(' ')
    .concat('"a b"', '"a,\tb"'),
  ['@missing', '"a', 'a"', 'a#b', '#'],
);
const names = fc
  .tuple(
    fc.array(name, { minLength: 1, maxLength: 3 }),
    mostly([',', ', ', ',\t', ',,', ', ,'], [' ,', ' , ']),
  )
  .map(([items, comma]) => items.join(comma));
const address = mostly(
  [
    ...['all', 'samehost', 'samenet', '"all"', 'db.example.com', '.example.com'],
    ...['10.1.0.0/16', '10.1.2.3/8', '"10.1.0.0/16"', '010.1.0.017/032', '0.0.0.0/0'],
    ...['::1/128', 'FD00::7/8', '::/0', '1:2:3:4:5:6:7:8/64'],
    ...['10.1.2.3 255.255.0.0', '10.1.2.3\t"255.0.255.0"', 'fd00::1 ffff::'],
  ],
  [
    ...['10.1.2.3', '::1', '10.1.0.0/33', '::/129', '10.1.0.0/', '10.1.0.0/8/8', '10.0.0.08/8'],
    ...['10.0.256.0/24', '1::2::3/64', '::1 255.0.0.0', '10.0.0.0 ffff::', 'example.com/8'],
    ...['all,all', '10.0.0.0/8 255.0.0.0', 'example.com 255.0.0.0', '10.0.0.0 255.0.0.0,255.0.0.0'],
  ],
);
/**
 * Only PostgreSQL checks the names and values of options, so these are all valid. `pam` is left out,
 * because some of the tested builds lack it.
 */
const method = mostly(
  [
    ...[
      'scram-sha-256',
      'scram-sha-256',
      '"scram-sha-256"',
      'scram-"sha"-256',
      'reject',
      '"reject"',
    ],
    ...['peer', 'ident map=a', 'gss map="a b"', 'gss "map=a,#b"', 'cert', 'gss'],
    ...['ldap ldapserver=a ldapprefix="" ldapsuffix=",dc=a"', 'ldap ldapserver=a, ldapprefix=b'],
  ],
  [
    'trust',
    '"trust"',
    'md5',
    'password',
    'REJECT',
    'scram',
    '',
    'reject now',
    'reject,peer',
    'ident map=a,b',
  ],
);
const type = mostly(
  ['host', 'host', 'hostssl', 'hostnossl', 'hostgssenc', 'hostnogssenc', 'local', '"host"'],
  ['hosts', 'HOST', 'host,local', '""'],
);
const ending = mostly(['', '', ' ', ',', ' # a "comment', '#, all'], [' \\', ' # \\', ' "']);

const anyLine = fc
  .tuple(
    fc.constantFrom('', '', ' ', '\t', ','),
    fc.tuple(type, names, names, address, method),
    fc.array(blank, { minLength: 4, maxLength: 4 }),
    ending,
  )
  .map(([start, all, blanks, end]) => {
    const fields = all[0] === 'local' ? all.toSpliced(3, 1) : all;
    return `${start}${fields.map((field, index) => `${blanks[index - 1] ?? ''}${field}`).join('')}${end}`;
  });

const LINES = fc.sample(anyLine, 4000);

/** The errors for lines that PostgreSQL may load, but that pgswarm forbids. */
const FORBIDDEN =
  /^(trust|md5|password) authentication|must not end with a backslash|^unterminated|^invalid address/;

const errorsOf = (line: string): readonly string[] =>
  checkHba('hba', [line])
    .filter(({ severity }) => severity === 'error')
    .map(({ message }) => message);

const ACCEPTED = LINES.filter((line) => errorsOf(line).length === 0);

interface Rule {
  readonly type: string;
  readonly databases: readonly string[];
  readonly users: readonly string[];
  readonly address: string | null;
  readonly method: string;
  readonly options: readonly string[];
}

/** Describes a line in the terms of `pg_hba_file_rules`. */
function ruleOf(text: string): Rule {
  const line = parseHbaLine(text);
  const [address = null] = line.addressFields.map(textOf);
  const isPeer = line.type === 'local' && methodOf(line) === 'ident';
  return {
    type: line.type,
    databases: line.databases.map((token) => token.text),
    users: line.users.map((token) => token.text),
    address: line.address?.replace(/^(.*)\/(\d+)$/, withNetmask) ?? address,
    method: isPeer ? 'peer' : methodOf(line),
    options: line.method.slice(1).flatMap((field) => field.map((token) => token.text)),
  };
}

function withNetmask(_: string, network: string, prefix: string): string {
  const ones = network.includes(':') ? Array(8).fill('ffff').join(':') : '255.255.255.255';
  return `${network} ${normalizeAddressRange(`${ones}/${prefix}`)!.split('/')[0]!}`;
}

const RULES_SQL = `
  select line_number, type, database as databases, user_name as users, address, netmask,
         auth_method as method, options
  from pg_hba_file_rules where type is not null`;

/** The options that PostgreSQL adds by default. */
const IMPLIED_OPTIONS = /^(include_realm|clientcert|ldapscope)=/;

describe('pg_hba.conf lines', () => {
  let server: BareServer;
  let client: Client | undefined;
  const file = (base: string): string => join(server.directory, base);

  /** Returns PostgreSQL's rule for each line, or undefined if the line is invalid. */
  async function parseInPostgres(lines: readonly string[]): Promise<readonly (Rule | undefined)[]> {
    // The empty lines absorb continuations. The view reads the file without a reload.
    writeFileSync(file('pg_hba.conf'), lines.map((line) => `${line}\n\n`).join(''));
    type Row = Omit<Rule, 'options'> & {
      line_number: number;
      netmask: string | null;
      options: string[] | null;
    };
    const { rows } = await client!.query<Row>(RULES_SQL);
    const rules = new Map(
      rows.map(({ line_number: number, netmask, options, ...rule }): [number, Rule] => [
        (number - 1) / 2,
        {
          ...rule,
          address: netmask === null ? rule.address : normalizeAddressRange(rule.address!, netmask),
          options: (options ?? []).filter((option) => !IMPLIED_OPTIONS.test(option)),
        },
      ]),
    );
    return lines.map((_, index) => rules.get(index));
  }

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    await server.start();
    client = new Client({ host: server.directory, port: server.address.port, user: 'postgres' });
    await client.connect();
  });

  after(async () => {
    if (client === undefined) return;
    await client.end();
    await server.quiet();
    await server.gone();
    server.remove();
  });

  it('are split into the same fields as in PostgreSQL', async () => {
    const lines = LINES.filter((line) => !line.endsWith('\\'));
    const rules = await parseInPostgres(lines);
    for (const [index, line] of lines.entries()) {
      if (rules[index] !== undefined) expect(ruleOf(line), line).to.deep.equal(rules[index]);
    }
    expect(rules.filter((rule) => rule !== undefined)).to.have.length.above(1000);
  });

  it('pass validation if PostgreSQL loads them and pgswarm does not forbid them', async () => {
    const rules = await parseInPostgres(LINES);
    for (const [index, line] of LINES.entries()) {
      const [errors, rule] = [errorsOf(line), rules[index]];
      const isForbidden = errors.some((message) => FORBIDDEN.test(message));
      if (!isForbidden) expect(errors.length === 0, line).to.equal(rule !== undefined);
      if (errors.length === 0) expect(rule?.method, line).not.to.match(/^(trust|md5|password)$/);
      // PostgreSQL takes any text that is not an IP address for a host name.
      if (rule !== undefined && errors.some((message) => message.startsWith('invalid address'))) {
        expect(rule.address, line).not.to.match(
          /^(all|same\w+|[a-z.]+\.com|[\d.]+ [\d.]+|[\da-f:]+ [\da-f:]+)$/,
        );
      }
    }
    expect(ACCEPTED.length).to.be.within(1000, LINES.length - 1000);
  });

  it('fail validation if they continue on the next line', async () => {
    const [first, second] = ['host all all all reject # \\', 'host all all all scram-sha-256'];
    await parseInPostgres([`${first}\n${second}`]);
    expect((await client!.query(RULES_SQL)).rows).to.have.length(1);
    expect(errorsOf(first)).to.have.length(1);
    expect(ACCEPTED.filter((line) => line.endsWith('\\'))).to.deep.equal([]);
  });

  it('change only their method when MD5 passwords are allowed', async () => {
    const rules = await parseInPostgres(ACCEPTED.map((line) => admitMd5Passwords(line, true)));
    for (const [index, line] of ACCEPTED.entries()) {
      const rule = ruleOf(line);
      const expected = { ...rule, method: rule.method.replace('scram-sha-256', 'md5') };
      expect(rules[index], line).to.deep.equal(expected);
    }
  });

  it("keep their meaning when the address is replaced with the proxy's", async () => {
    const proxied = ACCEPTED.flatMap((line) => {
      const result = deriveProxyAccess([line]);
      return 'access' in result ? result.access.rules.map((rule) => ({ line, ...rule })) : [];
    });
    const rules = await parseInPostgres(
      proxied.map((rule) => `${rule.type} ${rule.databases} ${rule.users} all ${rule.method}`),
    );
    for (const [index, { line }] of proxied.entries()) {
      expect(rules[index], line).to.deep.equal({ ...ruleOf(line), address: 'all' });
      expect(rules[index]?.method, line).not.to.equal('reject');
    }
    expect(proxied).to.have.length.above(100);
  });

  it('are translated into rules that PgBouncer loads', async function () {
    if (!existsSync(PGBOUNCER)) this.skip();
    const rules = ACCEPTED.flatMap((line) => translateHbaForPgBouncer(line).rules);
    expect(rules).to.have.length.above(100);
    // The first line is invalid, which shows that PgBouncer reports the lines that it skips.
    writeFileSync(file('hba'), ['invalid', ...rules, ''].join('\n'));
    const settings = [
      '[pgbouncer]',
      `listen_port = ${await freePort()}`,
      `unix_socket_dir = ${server.directory}`,
      `logfile = ${file('pgbouncer.log')}`,
      'auth_type = hba',
      `auth_hba_file = ${file('hba')}`,
    ];
    writeFileSync(file('pgbouncer.ini'), `${settings.join('\n')}\n`);
    server.help(PGBOUNCER, [file('pgbouncer.ini')]);
    const readLog = (): string =>
      existsSync(file('pgbouncer.log')) ? readFileSync(file('pgbouncer.log'), 'utf8') : '';
    await until(() => readLog().includes('process up'));
    const reported = new Set(readLog().match(/(?<=WARNING.* line #?)\d+/g));
    expect([...reported], readLog()).to.deep.equal(['1']);
  });
});
