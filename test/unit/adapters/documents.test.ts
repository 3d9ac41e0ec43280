import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import {
  parseDocument,
  readDocument,
  validateDocument,
} from '../../../src/adapters/files/documents';
import { hasErrors, type ValidationFinding } from '../../../src/core/model/spec/findings';
import { findClosestMatch } from '../../../src/core/base/suggestions';

const HEAD = 'apiVersion: pgswarm.dev/v1\nkind: PostgresCluster\nmetadata: { name: orders }\n';
const SPEC = `spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.200.0/24 }
  primary: pg1
  servers:
    - { name: pg1, node: { hostname: n1 } }
`;

/** Parses the text and, if that succeeds, validates the document, as the CLI does. */
function findingsOf(text: string): readonly ValidationFinding[] {
  const parsed = parseDocument(text, 'orders.yaml');
  return parsed.findings.length > 0 ? parsed.findings : validateDocument(parsed.document).findings;
}

const short = (findings: readonly ValidationFinding[]): string[] =>
  findings.map(({ path, message, hint }) => `${path}: ${message} → ${hint}`);

const TEXTS = [
  {
    name: 'nothing',
    text: '',
    findings: [
      'orders.yaml: the file is empty → define a PostgresCluster; see examples/ for sample files',
    ],
  },
  {
    name: 'comments only',
    text: '# later\n---\n',
    findings: [
      'orders.yaml: the file is empty → define a PostgresCluster; see examples/ for sample files',
    ],
  },
  {
    name: 'two documents',
    text: `${HEAD}---\n${HEAD}`,
    findings: [
      'orders.yaml: the file contains 2 YAML documents, but only one is allowed → put each cluster in a separate file',
    ],
  },
  {
    name: 'not YAML',
    text: `${HEAD}spec:\n  primary: pg1\n   servers: []\n`,
    findings: [
      'orders.yaml:6:11: invalid YAML: bad indentation of a mapping entry → check this line: "servers: []"',
    ],
  },
  ...[
    [
      'no space after a colon',
      ['spec:', '  postgres:', '    version:17', '    parameters: {}'],
      'orders.yaml:6:13: invalid YAML: a space is missing after "version:" → change the field to "version: 17"',
    ],
    [
      'a no-break space',
      ['spec:', '  primary:\u00a0 pg1', '  servers: []'],
      'orders.yaml:5:11: invalid YAML: the line contains a Unicode space character (U+00A0) that YAML does not treat as whitespace → replace the character with an ordinary space',
    ],
    [
      'a schedule that begins with @',
      ['spec:', '  schedule: @daily'],
      'orders.yaml:5:13: invalid YAML: a value that begins with @ must be quoted → change the field to "schedule: \'@daily\'"',
    ],
    [
      'a schedule that begins with *',
      ['spec:', '  schedule: */15 * * * *'],
      'orders.yaml:5:13: invalid YAML: a value that begins with * must be quoted → change the field to "schedule: \'*/15 * * * *\'"',
    ],
    [
      'a partially quoted value, as in postgresql.conf',
      ['spec:', '  search_path: "$user", public'],
      'orders.yaml:5:16: invalid YAML: unexpected text after the closing quotation mark; the entire value must be quoted → change the field to "search_path: \'\\"$user\\", public\'"',
    ],
  ].map(([name, lines, finding]) => ({
    name: name as string,
    text: `${HEAD}${(lines as string[]).join('\n')}\n`,
    findings: [finding as string],
  })),
  {
    name: 'a duplicate key',
    text: `${HEAD}kind: x\n`,
    findings: [
      'orders.yaml:4:1: invalid YAML: duplicated mapping key → check this line: "kind: x"',
    ],
  },
  {
    name: 'a list',
    text: '- a\n',
    findings: [
      'orders.yaml: the file must contain a YAML mapping, but contains a list → start the file with `apiVersion: pgswarm.dev/v1` and `kind: PostgresCluster`',
    ],
  },
  {
    name: 'a scalar',
    text: 'orders\n',
    findings: [
      'orders.yaml: the file must contain a YAML mapping, but contains a single value → start the file with `apiVersion: pgswarm.dev/v1` and `kind: PostgresCluster`',
    ],
  },
  {
    name: 'a recursive alias',
    text: 'a: &a [*a]\n',
    findings: [
      'orders.yaml: the document is too large after expanding YAML aliases → replace the aliases with explicit values',
    ],
  },
  {
    name: 'aliases of aliases',
    text: [
      'a0: &a0 [x, x, x, x, x, x, x, x, x, x]',
      ...[1, 2, 3, 4, 5, 6, 7].map(
        (level) =>
          `a${level}: &a${level} [${Array(9)
            .fill(`*a${level - 1}`)
            .join(', ')}]`,
      ),
    ].join('\n'),
    findings: [
      'orders.yaml: the document is too large after expanding YAML aliases → replace the aliases with explicit values',
    ],
  },
  {
    name: 'a chain of aliases, each a level deeper',
    text: [
      'a0: &a0 [x]',
      ...Array.from({ length: 101 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}]`),
    ].join('\n'),
    message: 'orders.yaml:102:15: invalid YAML: aliases exceeded maxAliases (100)',
  },
  {
    name: 'an invalid label name',
    text: `${HEAD}${SPEC.replace('hostname: n1', 'labels: { "rack=b": c }')}`,
    findings: [
      'spec.servers[0].node.labels["rack=b"]: "rack=b" is not a valid label name → use a name without `=` or spaces, for example `rack: b`',
    ],
  },
  {
    name: 'excessive nesting',
    text: `${'['.repeat(60)}${']'.repeat(60)}`,
    message: 'orders.yaml:1:50: invalid YAML: nesting exceeded maxDepth (50)',
  },
  {
    name: 'a tag',
    text: 'a: !!js/function x\n',
    message: 'orders.yaml:1:4: invalid YAML: unknown scalar tag !<tag:yaml.org,2002:js/function>',
  },
  {
    name: 'a known but unsupported kind',
    text: 'apiVersion: pgswarm.dev/v1\nkind: ScheduledBackup\nspec: { x: 1 }\n',
    findings: [
      'kind: the kind ScheduledBackup is not supported by this version of pgswarm → define the schedule under spec.backup.schedules in the PostgresCluster document',
    ],
  },
  {
    name: 'an unknown kind',
    text: 'apiVersion: apps/v1\nkind: Deployment\n',
    findings: ['kind: unknown kind "Deployment" → use `kind: PostgresCluster`'],
  },
  {
    name: 'a wrong apiVersion and a misspelled kind',
    text: `apiVersion: pgswarm.dev/v2\nkind: PostgressCluster\nmetadata: { name: a }\n${SPEC}`,
    findings: [
      'apiVersion: invalid value "pgswarm.dev/v2" → use pgswarm.dev/v1',
      'kind: invalid value "PostgressCluster" → use PostgresCluster',
    ],
  },
  {
    name: 'everything missing',
    text: 'kind: PostgresCluster\n',
    findings: [
      'apiVersion: this field is required → add the field, for example `apiVersion: pgswarm.dev/v1` (Version of the file format)',
      'metadata: this field is required → add the field (Metadata that identifies the cluster)',
      'spec: this field is required → add the field (Desired configuration of the cluster)',
    ],
  },
  {
    name: 'invalid schedules',
    text: `${HEAD}${SPEC}  backup:
    drill: { remote: true }
    retention: { keep: 0, maxAge: 7 }
    schedules:
      - { name: a, schedule: "0 0 2 * * *", timeZone: Mars/Olympus }
      - { name: a, schedule: "0 2 * * *", method: dump, incremental: true, server: pg7 }
      - { name: B, schedule: "@daily", incremental: true }
      - { name: c, schedule: "@daily", method: snapshot, incremental: true }
`,
    findings: [
      'spec.backup.drill.remote: an off-site restore drill requires an off-site destination → configure `archive.remote`, or set `remote: false`',
      'spec.backup.retention.keep: must be at least 1 → use a larger number',
      'spec.backup.retention.maxAge: invalid duration "7": the unit is missing → use numbers followed by ms, s, m (minutes), h, d or w, such as 5s, 1m30s or 90d',
      'spec.backup.schedules[0].schedule: invalid schedule "0 0 2 * * *": expected 5 fields (minute, hour, day of month, month, day of week), but found 6 → use a cron expression, such as "0 2 * * *" for daily at 02:00',
      'spec.backup.schedules[0].timeZone: unknown time zone "Mars/Olympus" → use an IANA name, such as Europe/Berlin or UTC',
      'spec.backup.schedules[1].incremental: a dump cannot be incremental → remove this field, or set `method: base`',
      'spec.backup.schedules[1].name: schedule a is already declared at spec.backup.schedules[0] → give each schedule a unique name',
      'spec.backup.schedules[1].server: unknown server "pg7" → specify a declared server (pg1), or remove this field',
      'spec.backup.schedules[2].name: "B" is not a valid name → use up to 30 lowercase letters, digits and hyphens, for example pg1',
      'spec.backup.schedules[3].incremental: a snapshot cannot be incremental → remove this field, or set `method: base`',
      'spec.backup.schedules[2].incremental: WAL summarization is disabled, so this schedule will take full backups → set `summarize_wal: on` under spec.postgres.parameters',
    ],
  },
  {
    name: 'a field that is misspelt, and one that is unknown',
    text: `${HEAD}${SPEC}  zzzzzz: 1\n  fail-over: {}\n`,
    findings: [
      'spec.fail-over: unknown field "fail-over" → did you mean `failover`?',
      'spec.zzzzzz: unknown field "zzzzzz" → valid fields are: image, postgres, roles, databases, publications, subscriptions, network, primary, servers, sharedStorage, endpoint, tls, bootstrap, replication, switchover, update, failover, archive, resources, stopGracePeriod, ulimits, logging, deletionPolicy, backup',
    ],
  },
  {
    name: 'JavaScript prototype properties as field names',
    text: `${HEAD}${SPEC}  __proto__: { primary: pg2 }\n  constructor: 1\n`,
    messages: [
      'spec.__proto__: unknown field "__proto__"',
      'spec.constructor: unknown field "constructor"',
    ],
  },
  {
    name: 'ambiguous and empty node selectors',
    text: `${HEAD}${SPEC}    - { name: pg2, node: { hostname: n2, labels: { rack: b } } }\n    - { name: pg3, node: {} }\n`,
    findings: [
      'spec.servers[1].node: only one node selector is allowed, but found 2: hostname, labels → specify exactly one of `hostname`, `id` or `labels`',
      'spec.servers[2].node: no node is specified → specify exactly one of `hostname`, `id` or `labels`',
    ],
  },
  {
    name: 'strings in place of numbers, and vice versa',
    text: `${HEAD}${SPEC.replace('17', '"17"')}    - { name: 2, node: { labels: { rack: 2 } }, port: '5432' }\n  switchover: { maxLag: 16, timeout: true }\n`,
    findings: [
      'spec.postgres.version: expected an integer, but found a string → remove the quotation marks around 17',
      'spec.servers[1].port: expected an integer, but found a string → remove the quotation marks around 5432',
      'spec.switchover.maxLag: invalid size "16": the unit is missing → use a number followed by B, kB, MB, GB or TB (multiples of 1024, as in PostgreSQL), such as 16MB',
      'spec.switchover.timeout: invalid duration "true" → use numbers followed by ms, s, m (minutes), h, d or w, such as 5s, 1m30s or 90d',
    ],
  },
  {
    name: 'values that are left empty',
    text: `${HEAD}${SPEC.replace('primary: pg1', 'primary:')}    -\n`,
    findings: [
      'spec.primary: the field has no value → specify a value, such as `pg1`, or remove the field',
      'spec.servers[1]: the field has no value → specify a value, or remove the field',
    ],
  },
  {
    name: 'invalid names',
    text: `${HEAD.replace('orders', 'Or_ders')}${SPEC}    - { name: pg_2, node: { hostname: 'n 2' }, port: 70000 }\n`,
    messages: [
      'metadata.name: "Or_ders" is not a valid name',
      'spec.servers[1].name: "pg_2" is not a valid name',
      'spec.servers[1].node.hostname: "n 2" is not a valid hostname',
      'spec.servers[1].port: must be at most 65535',
    ],
  },
  {
    name: 'an unsupported version',
    text: `${HEAD}${SPEC.replace('17', '20')}`,
    findings: ['spec.postgres.version: invalid value "20" → use 15 or 16 or 17 or 18 or 19'],
  },
  {
    name: 'schema and consistency errors together',
    text: `${HEAD}${SPEC.replace('primary: pg1', 'primary: pg7').replace('200.0', '200.9')}  switchover: []\n`,
    messages: [
      'spec.network.subnet: invalid IPv4 subnet "10.0.200.9/24": the address has host bits set',
      'spec.primary: unknown server "pg7"',
      'spec.switchover: expected a mapping (`name: value` lines), but found a list (lines that begin with `-`)',
    ],
  },
  {
    name: 'invalid replication and failover settings',
    text: `${HEAD}${SPEC}  replication: { synchronous: { mode: quorum, durability: always } }\n  failover: { failback: later, delay: 5, priorities: { pg1: 1.5 } }\n`,
    findings: [
      'spec.failover.delay: invalid duration "5": the unit is missing → use numbers followed by ms, s, m (minutes), h, d or w, such as 5s, 1m30s or 90d',
      'spec.failover.failback: invalid value "later" → use hold or auto or adopt',
      'spec.failover.priorities.pg1: expected an integer, but found the number 1.5 → specify an integer',
      'spec.replication.synchronous.durability: invalid value "always" → use required or preferred',
      'spec.replication.synchronous.mode: invalid value "quorum" → use any or first',
      'spec.replication.synchronous.number: this field is required → add the field, for example `number: 1` (Number of standbys that must confirm a commit before it is acknowledged)',
    ],
  },
  {
    name: 'parameters that PostgreSQL would refuse',
    text: `${HEAD}${SPEC.replace('17 }', '17, parameters: { work_men: 8MB, shared_buffers: 64mb, checkpoint_timeout: 5m, huge_pages: maybe, jit: perhaps, max_connections: 10MB, port: x, autovacuum_naptime: 0, io_method: sync } }')}`,
    findings: [
      'spec.postgres.parameters.autovacuum_naptime: value "0" is out of range for autovacuum_naptime → use a value from 1s to 2147483s',
      'spec.postgres.parameters.checkpoint_timeout: invalid value "5m" for checkpoint_timeout: unknown unit m → use 5min',
      'spec.postgres.parameters.huge_pages: invalid value "maybe" for huge_pages → use one of off, on, try',
      'spec.postgres.parameters.jit: jit requires a Boolean value → use on or off',
      'spec.postgres.parameters.max_connections: invalid value "10MB" for max_connections: this parameter does not accept a unit → use 10',
      "spec.postgres.parameters.port: port is managed by pgswarm: PostgreSQL always listens on port 5432 inside its container → set the server's `port` under `spec.servers`",
      'spec.postgres.parameters.shared_buffers: invalid value "64mb" for shared_buffers: unknown unit mb → use 64MB',
      'spec.postgres.parameters.work_men: PostgreSQL 17 has no parameter work_men → did you mean work_mem?',
      'spec.postgres.parameters.io_method: PostgreSQL 17 has no parameter io_method → remove this parameter, which exists only in PostgreSQL 18, 19',
    ],
  },
  {
    name: 'a parameter that PostgreSQL would refuse, although it also has a warning',
    text: `${HEAD}${SPEC.replace('17 }', '17, parameters: { shared_buffers: 4G } }')}  resources: { limits: { memory: 4G } }\n`,
    findings: [
      'spec.postgres.parameters.shared_buffers: invalid value "4G" for shared_buffers: unknown unit G → use 4GB',
      'spec.postgres.parameters.shared_buffers: 4G is more than half of the memory limit, so PostgreSQL may run out of memory and be killed → typical values for this limit are `shared_buffers: 1024MB` and `effective_cache_size: 3072MB`',
    ],
  },
  {
    name: 'names that are not identifiers',
    text: `${HEAD}${SPEC.replace('17 }', `17, database: 'a"; DROP DATABASE b', owner: ${'a'.repeat(64)} }`)}`,
    findings: [
      'spec.postgres.database: "a\\"; DROP DATABASE b" is not a valid name for a role or database → use up to 63 letters, digits, underscores and hyphens',
      `spec.postgres.owner: "${'a'.repeat(60)}…" is not a valid name for a role or database → use up to 63 letters, digits, underscores and hyphens`,
    ],
  },
  {
    name: 'settings of roles and databases that PostgreSQL would refuse',
    text: `${HEAD}${SPEC}  roles: [{ name: web, settings: { statement_timeout: 5m, role: app } }]\n  databases: [{ name: shop, settings: { work_mem: 64M, lc_time: de_DE.UTF-8, lc_numeric: en_US.utf8 } }]\n`,
    findings: [
      'spec.databases[0].settings.work_mem: invalid value "64M" for work_mem: unknown unit M → use 64MB',
      'spec.roles[0].settings.statement_timeout: invalid value "5m" for statement_timeout: unknown unit m → use 5min',
      'spec.databases[0].settings.lc_time: the default image lacks the locale "de_DE.UTF-8" → use C.UTF-8 or en_US.UTF-8, unless your image adds this locale',
    ],
  },
  {
    name: 'an unknown locale, and an encoding that is not used',
    text: `${HEAD}${SPEC}  databases: [{ name: a, locale: english }, { name: b, locale: de_DE.ISO-8859-1 }, { name: template1, locale: en_US.UTF-8 }]\n`,
    findings: [
      'spec.databases[2].name: the name "template1" is reserved by PostgreSQL or pgswarm → use a different name',
      'spec.databases[0].locale: ICU has no locale "english", so a new database gets a generic sort order → use C.UTF-8, or a language and region such as en-US',
      'spec.databases[1].locale: a new database uses UTF-8 instead of this encoding → use C.UTF-8, or a language and region such as en-US',
    ],
  },
  {
    name: 'radius with PostgreSQL 19',
    text: `${HEAD}${SPEC.replace('17 }', "19, hba: ['hostssl all all all radius radiusservers=r radiussecrets=s'] }")}  endpoint: false\n`,
    findings: [
      'spec.postgres.hba[0]: PostgreSQL 19 has removed radius authentication → use scram-sha-256',
    ],
  },
  {
    name: 'an unlimited number of open files',
    text: `${HEAD}${SPEC}  ulimits: { nofile: -1, memlock: -1 }\n`,
    findings: [
      'spec.ulimits.nofile: Linux does not allow an unlimited number of open files → use a limit such as 65536',
    ],
  },
  {
    name: 'an empty server list',
    text: `${HEAD}${SPEC.replace(/servers:[^]*/, 'servers: []\n')}`,
    findings: ['spec.servers: must have 1 or more items → add an item'],
  },
];

describe('documents', () => {
  for (const row of TEXTS) {
    it(row.name, () => {
      const findings = findingsOf(row.text);
      expect(hasErrors(findings)).to.equal(true);
      for (const { hint } of findings) expect(hint).not.to.equal('');
      const messages = findings.map(({ path, message }) => `${path}: ${message}`);
      if (row.findings !== undefined) expect(short(findings)).to.deep.equal(row.findings);
      else expect(messages).to.deep.equal(row.messages ?? [row.message]);
    });
  }

  it('returns a spec despite warnings, but not despite errors', () => {
    const warned = parseDocument(
      `${HEAD}${SPEC}  failover: { mode: manual, failback: auto }\n`,
      'a.yaml',
    );
    const sound = validateDocument(warned.document);
    expect(sound.findings.map(({ severity }) => severity)).to.deep.equal(['warning']);
    expect(sound.spec?.failover.mode).to.equal('manual');
    expect(
      validateDocument(warned.document, [{ cluster: 'b', subnet: '10.0.0.0/16' }]).spec,
    ).to.equal(null);
  });

  it('warns about parameters that depend on the minor release or on Docker', () => {
    const severities = (version: number, parameter: string): readonly string[] =>
      findingsOf(HEAD + SPEC.replace('17 }', `${version}, parameters: { ${parameter} } }`)).map(
        ({ severity }) => severity,
      );
    expect(severities(15, 'output_plugin_libraries: wal2json')).to.deep.equal([]);
    expect(severities(15, 'transaction_timeout: 1s')).to.deep.equal(['warning']);
    expect(severities(17, 'old_snapshot_threshold: 1')).to.deep.equal(['error']);
    expect(severities(18, 'io_method: IO_URING')).to.deep.equal(['warning']);
    expect(severities(18, 'io_method: worker')).to.deep.equal([]);
  });

  it('limits the number of reported errors', () => {
    const junk = Array.from({ length: 300 }, (_, index) => `  key${index}: 1\n`).join('');
    const findings = findingsOf(`${HEAD}${SPEC}${junk}`);
    expect(findings).to.have.length(201);
    expect(short(findings.slice(-1))).to.deep.equal([
      'document: the file has more than 200 errors → check that this is the right file, fix the errors above, and try again',
    ]);
  });

  it('does not change the document', () => {
    const { document } = parseDocument(`${HEAD}${SPEC}  archive: {}\n`, 'a.yaml');
    const before = structuredClone(document);
    expect(validateDocument(document).document).to.equal(document);
    expect(document).to.deep.equal(before);
  });

  for (const value of [null, undefined, 1, 'x', [], true]) {
    it(`rejects ${JSON.stringify(value)} as a document`, () => {
      const { spec, findings } = validateDocument(value);
      expect(spec).to.equal(null);
      expect(findings.map(({ message }) => message)).to.deep.equal([
        'the document must be a YAML mapping',
      ]);
    });
  }

  it('preserves strings that look like numbers', () => {
    const parameters = [
      'app.release: 1.10',
      'app.branch: 00123',
      'app.commit: 1234e5',
      'app.id: 12345678901234567890',
      'max_connections: 0050',
      'jit: false',
      'application_name: 1.10',
      'TimeZone: +02',
      'default_text_search_config: true',
      'log_file_mode: 0640',
    ];
    const text = SPEC.replace('17 }', `17, parameters: { ${parameters.join(', ')} } }`).replace(
      'hostname: n1',
      'labels: { rack: 01, ssd: true, zone: b }',
    );
    const { spec } = validateDocument(parseDocument(`${HEAD}${text}`, 'a.yaml').document);
    expect(spec?.postgres.parameters).to.deep.equal({
      'app.release': '1.10',
      'app.branch': '00123',
      'app.commit': '1234e5',
      'app.id': '12345678901234567890',
      max_connections: '50',
      jit: 'off',
      application_name: '1.10',
      TimeZone: '+02',
      default_text_search_config: 'true',
      log_file_mode: '0640',
    });
    expect(spec?.servers[0]!.node).to.deep.equal({
      labels: { rack: '01', ssd: 'true', zone: 'b' },
    });
  });

  it('preserves the source text of every string field', () => {
    const text = SPEC.replace('pg1', '007')
      .replace('pg1', '007')
      .replace('hostname: n1', 'hostname: 0x10');
    const more =
      '  roles:\n    - { name: web, settings: { application_name: 2.50, work_mem: 4096 } }\n';
    const { spec, findings } = validateDocument(
      parseDocument(`${HEAD}${text}${more}`, 'a.yaml').document,
    );
    expect(short(findings)).to.deep.equal([]);
    expect([spec?.primary, spec?.servers[0]!.name, spec?.servers[0]!.node]).to.deep.equal([
      '007',
      '007',
      { hostname: '0x10' },
    ]);
    expect(spec?.roles?.[0]?.settings).to.deep.equal({
      application_name: '2.50',
      work_mem: '4096',
    });
  });

  it('supports YAML merge keys', () => {
    const text = `${HEAD}${SPEC.replace('- {', '- &one {')}    - { <<: *one, name: pg2, node: { hostname: n2 } }\n`;
    const { spec, findings } = validateDocument(parseDocument(text, 'a.yaml').document);
    expect(findings).to.deep.equal([]);
    expect(spec?.servers.map(({ name, port }) => `${name} ${port}`)).to.deep.equal([
      'pg1 5432',
      'pg2 5432',
    ]);
  });

  it('preserves parameters and labels named like JavaScript properties', () => {
    const text = SPEC.replace('17 }', '17, parameters: { constructor: 1 } }').replace(
      'hostname: n1',
      'labels: { toString: "", disk: very fast }',
    );
    const { spec } = validateDocument(parseDocument(`${HEAD}${text}`, 'a.yaml').document);
    expect(spec?.postgres.parameters).to.deep.equal({ constructor: '1' });
    expect(spec?.servers[0]!.node).to.deep.equal({
      labels: { toString: '', disk: 'very fast' },
    });
  });

  describe('files', () => {
    let folder: string;
    beforeEach(() => {
      folder = mkdtempSync(join(tmpdir(), 'pgswarm-documents-'));
    });
    afterEach(() => rmSync(folder, { recursive: true }));

    const messages = (path: string): string[] => readDocument(path).findings.map((f) => f.message);

    it('reports a missing file', () =>
      expect(messages(join(folder, 'none.yaml'))).to.deep.equal(['the file does not exist']));

    it('reports a directory', () =>
      expect(messages(folder)).to.deep.equal(['the path is a directory']));

    it('reports a binary file', () => {
      const path = join(folder, 'picture.yaml');
      for (const bytes of [
        [0x61, 0xff, 0xfe],
        [0, 255, 254, 1],
      ]) {
        writeFileSync(path, Buffer.from(bytes));
        expect(messages(path)).to.deep.equal(['the file is not valid UTF-8 text']);
      }
    });

    it('refuses UTF-16, but reads UTF-8 with a byte order mark and Windows line ends', () => {
      const text = `# f\u00fcr uns\n${HEAD}${SPEC}`;
      const little = Buffer.from(`\ufeff${text}`, 'utf16le');
      const { document } = parseDocument(text, 'a.yaml');
      const forms = [little, Buffer.from(little).swap16(), little.subarray(2)];
      const path = join(folder, 'windows.yaml');
      for (const bytes of forms) {
        writeFileSync(path, bytes);
        expect(messages(path)).to.deep.equal(['the file is not valid UTF-8 text']);
      }
      writeFileSync(path, `\ufeff${text.replaceAll('\n', '\r\n')}`);
      expect(readDocument(path)).to.deep.include({ document, findings: [] });
    });

    it('refuses a large file without parsing it', () => {
      const path = join(folder, 'large.yaml');
      // Parsing these 10 MB of comments would report an empty file instead.
      writeFileSync(path, '#\n'.repeat(5 * 1024 * 1024));
      expect(messages(path)).to.deep.equal(['the file is larger than 1 MB']);
    });

    it('accepts a file of exactly 1 MB', () => {
      const path = join(folder, 'full.yaml');
      const text = `${HEAD}${SPEC}`;
      writeFileSync(path, text + '#'.repeat(1024 * 1024 - text.length));
      expect(readDocument(path).findings).to.deep.equal([]);
    });

    it('rejects an endless device', () =>
      expect(messages('/dev/zero')).to.deep.equal(['the file is larger than 1 MB']));
  });

  describe('examples', () => {
    const folder = join(__dirname, '../../../examples');
    const examples = readdirSync(folder)
      .filter((file) => file.endsWith('.yaml'))
      .map((file) => ({ file, ...readDocument(join(folder, file)) }));

    it('exist', () =>
      expect(examples.map(({ file }) => file)).to.include.members([
        'one-node.yaml',
        'pair.yaml',
        'trio.yaml',
      ]));

    for (const { file, document, findings } of examples) {
      it(`${file} is valid alongside all other examples`, () => {
        const others = examples.flatMap((other) => {
          const spec = other.file === file ? null : validateDocument(other.document).spec;
          return spec === null ? [] : [{ ...spec, subnet: spec.network.subnet }];
        });
        expect(others).to.have.length(examples.length - 1);
        expect([...findings, ...validateDocument(document, others).findings]).to.deep.equal([]);
      });
    }
  });
});

describe('nearest', () => {
  for (const { word, meant } of [
    { word: 'subent', meant: 'subnet' },
    { word: 'max_lag', meant: 'maxLag' },
    { word: 'Primary', meant: 'primary' },
    { word: 'hostnme', meant: 'hostname' },
    { word: 'tll', meant: 'ttl' },
    { word: 'xyz', meant: null },
    { word: '', meant: null },
    { word: 'p'.repeat(100_000), meant: null },
  ]) {
    it(`to ${word.slice(0, 20)} is ${meant ?? 'nothing'}`, () =>
      expect(findClosestMatch(word, ['subnet', 'maxLag', 'primary', 'hostname', 'ttl'])).to.equal(
        meant,
      ));
  }
});
