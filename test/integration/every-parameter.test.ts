/**
 * pgswarm's sessions must not depend on user settings. Each parameter that a session inherits is
 * set to its extreme values, and the query results must stay the same.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client } from 'pg';
import { LocalConnection } from '../../src/adapters/postgres/local-connection';
import {
  BACKUP_SOURCE_INFO_SQL,
  DATABASES_TO_DUMP_SQL,
  HBA_ERRORS_SQL,
  SERVER_STATUS_SQL,
  SERVER_DETAILS_SQL,
  FIND_ROLE_SQL,
  CURRENT_SETTING_SQL,
  BACKUP_END_TIMELINE_SQL,
} from '../../src/adapters/postgres/sql';
import { eventually } from '../support/eventually';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

interface Parameter {
  readonly name: string;
  readonly vartype: string;
  readonly min_val: string | null;
  readonly max_val: string | null;
  readonly version: number;
  readonly enumvals: readonly string[] | null;
}

interface Value {
  readonly name: string;
  readonly value: string;
}

/** Excludes per-transaction parameters, which sessions do not inherit. */
const PARAMETERS = `
select name, vartype, min_val, max_val, enumvals, current_setting('server_version_num')::int as version
from pg_settings
 where context in ('user', 'superuser') and name not like 'transaction\\_%' or name = 'transaction_timeout'
 order by name`;

/** Test values for string parameters. Values for the other types are generated. */
const TEXTS: Readonly<Record<string, readonly string[]>> = {
  DateStyle: ['SQL, DMY', 'German', 'Postgres, MDY'],
  TimeZone: ['Asia/Kolkata', 'America/St_Johns'],
  application_name: ['example'],
  backtrace_functions: ['errstart'],
  client_encoding: ['LATIN1', 'SJIS'],
  createrole_self_grant: ['set, inherit'],
  default_table_access_method: ['heap'],
  default_tablespace: ['pg_global'],
  default_text_search_config: ['pg_catalog.german'],
  dynamic_library_path: ['/nowhere'],
  extension_control_path: ['/nowhere'],
  lc_messages: ['C.UTF-8'],
  lc_monetary: ['C.UTF-8'],
  lc_numeric: ['C.UTF-8'],
  lc_time: ['C.UTF-8'],
  local_preload_libraries: ['no_such_library'],
  log_min_messages: ['debug5', 'panic'],
  restrict_nonsystem_relation_kind: ['view, foreign-table'],
  search_path: ['nowhere'],
  session_preload_libraries: ['no_such_library'],
  temp_tablespaces: ['pg_default'],
  timezone_abbreviations: ['India'],
  wal_consistency_checking: ['all'],
  // These parameters exist only in some PostgreSQL builds.
  extension_destdir: ['/nowhere'],
  output_plugin_libraries: ['nothing'],
};

const STATEMENTS: readonly (readonly [string, ...string[]])[] = [
  [SERVER_STATUS_SQL],
  [SERVER_DETAILS_SQL, 'app', 'app'],
  [BACKUP_SOURCE_INFO_SQL],
  [DATABASES_TO_DUMP_SQL],
  [BACKUP_END_TIMELINE_SQL],
  [HBA_ERRORS_SQL],
];
const MOVING: readonly string[] = ['lsn', 'sync_names', 'sync_in_force', 'database_bytes'];
const KINDS = `
select '2026-02-01 12:00+00'::timestamptz::text as moment, '1 day 2 h'::interval::text as span,
       0.1::float8 / 3 as number, '\\x00ff'::bytea::text as bytes, 'a''\\' as text, null = null as never`;

const valuesOf = ({
  name,
  vartype,
  min_val,
  max_val,
  enumvals,
  version,
}: Parameter): readonly string[] => {
  // PostgreSQL 19 accepts only `on`.
  if (name === 'standard_conforming_strings' && version >= 190_000) return ['on'];
  if (vartype === 'bool') return ['on', 'off'];
  if (vartype === 'enum') return enumvals ?? [];
  if (vartype === 'string') return TEXTS[name] ?? [];
  // A timeout of 0 is disabled, so use 1. The maximum stack depth would exceed the system limit.
  if (name.endsWith('_timeout')) return ['1', max_val ?? ''];
  return name === 'max_stack_depth' ? ['100'] : [min_val ?? '', max_val ?? ''];
};

describe('every parameter that a session inherits', function () {
  this.timeout(180_000);

  const binDirectory = findBinDirectory();
  let server: BareServer;
  let admin: Client;

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
    await server.start();
    server.sql('create role admin superuser login');
    server.sql('create role app');
    const { socketDirectory: host, port } = server.address;
    admin = new Client({ host, port, user: 'admin', database: 'template1' });
    await admin.connect();
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    await admin.end();
    await server.quiet();
    await server.gone();
    server.remove();
  });

  /**
   * Returns query results that are stable on an idle server, plus samples of each output format.
   */
  async function look(): Promise<string> {
    const connection = new LocalConnection(server.address);
    const ask = async (text: string, values: readonly unknown[] = []): Promise<unknown> => {
      const rows = await connection.query<object>(text, { values, timeoutMs: 5000 });
      return rows.map((row) => Object.entries(row).filter(([name]) => !MOVING.includes(name)));
    };
    try {
      const found: unknown[] = [await ask(FIND_ROLE_SQL, ['app']), await ask(KINDS)];
      for (const [text, ...values] of STATEMENTS) found.push(await ask(text, values));
      return JSON.stringify(found);
    } finally {
      connection.close();
    }
  }

  /** Returns the settings that change the query results or make the queries fail. */
  async function culprits(values: readonly Value[], expected: string): Promise<readonly string[]> {
    const set = values.map(
      ({ name, value }) => `alter role postgres set ${name} = ${admin.escapeLiteral(value)}`,
    );
    await admin.query(['alter role postgres reset all', ...set].join(';'));
    const found = await look().catch((error: unknown) => String(error));
    if (found === expected) return [];
    if (values.length === 1) return [`${values[0]?.name} = ${values[0]?.value}: ${found}`];
    const each: string[] = [];
    for (const value of values) each.push(...(await culprits([value], expected)));
    return each.length === 0 ? [`together: ${found}`] : each;
  }

  it('has a test value', async () => {
    const { rows } = await admin.query<Parameter>(PARAMETERS);
    const missing = rows.filter((row) => valuesOf(row).length === 0).map(({ name }) => name);
    expect(missing).to.deep.equal([]);
  });

  it("has no effect on pgswarm's query results", async () => {
    const { rows } = await admin.query<Parameter>(PARAMETERS);
    const expected = await look();
    const wrong: string[] = [];
    const [most = 0] = rows.map((row) => valuesOf(row).length).toSorted((a, b) => b - a);
    for (let index = 0; index < most; index += 1) {
      const values = rows.flatMap((row) => {
        const value = valuesOf(row)[index];
        return value === undefined ? [] : [{ name: row.name, value }];
      });
      const role = index === 0 ? [{ name: 'role', value: 'app' }] : [];
      wrong.push(...(await culprits([...values, ...role], expected)));
    }
    expect(wrong).to.deep.equal([]);
  });

  it('has no effect when it can be set only in the configuration file', async () => {
    await admin.query('alter role postgres reset all');
    const expected = await look();
    // The last setting confirms that the file was reloaded.
    const lines = ['ignore_system_indexes = on', 'post_auth_delay = 30', 'geqo_seed = 0.5'];
    appendFileSync(join(server.directory, 'postgresql.conf'), `\n${lines.join('\n')}\n`);
    process.kill(server.postmasterPid, 'SIGHUP');
    await eventually(async () => {
      const connection = new LocalConnection(server.address);
      const query = connection.query(CURRENT_SETTING_SQL, {
        values: ['geqo_seed'],
        timeoutMs: 2000,
      });
      const found = await query.finally(() => connection.close());
      expect(found).to.deep.equal([{ value: '0.5' }]);
    });
    expect(await look()).to.equal(expected);
  });
});
