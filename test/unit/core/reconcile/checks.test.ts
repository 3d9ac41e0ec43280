import { expect } from 'chai';
import { checkSpec } from '../../../../src/core/reconcile/cluster-file/checks';
import { type ExistingCluster } from '../../../../src/core/model/spec/existing-clusters';
import {
  createFieldError,
  formatFindings,
  hasErrors,
  sortFindings,
  createFieldWarning,
} from '../../../../src/core/model/spec/findings';
import { type SyncReplicationSpec } from '../../../../src/core/model/spec/spec';
import { type PostgresCluster, type Server } from '../../../../src/core/model/spec/generated';
import { MANAGED_PARAMETER_NAMES } from '../../../../src/core/databases/settings';
import { document, server, withPostgres } from '../../../support/documents';
import { node } from '../../../support/swarm-objects';

interface Row {
  readonly name: string;
  readonly document: PostgresCluster;
  readonly others?: readonly ExistingCluster[];
  /** All expected findings, formatted as `path: message`. */
  readonly findings: readonly string[];
  /** A part of the first finding's hint. */
  readonly hint?: string;
}

const parameters = (
  name: string,
  value: string | number | boolean,
  ...findings: readonly string[]
): Row => ({
  name: `parameter ${name} = ${JSON.stringify(value)}`,
  document: withPostgres({ parameters: { [name]: value } }),
  findings: findings.map((message) => `spec.postgres.parameters.${name}: ${message}`),
});

const hba = (line: string, ...findings: readonly string[]): Row => ({
  name: `hba line ${JSON.stringify(line)}`,
  document: document({ postgres: { version: 17, hba: [line] }, endpoint: false }),
  findings: findings.map((message) => `spec.postgres.hba[0]: ${message}`),
});

const ledger: ExistingCluster = {
  cluster: 'ledger',
  subnet: '10.0.200.128/25',
  servers: [{ name: 'pg1', node: { hostname: 'n1' }, port: 5432 }],
};

const labelled = (name: string, labels: Record<string, string>, port?: number) => ({
  name,
  node: { labels },
  ...(port === undefined ? {} : { port }),
});

/** Builds a valid two-server cluster with two additional, customizable servers. */
const withLate = (
  pg3: Partial<Server>,
  pg4: Partial<Server>,
  changes: Partial<PostgresCluster['spec']> = {},
): PostgresCluster =>
  document({
    servers: [
      server('pg1', 'n1'),
      server('pg2', 'n2'),
      { ...server('pg3', 'n3'), ...pg3 },
      { ...server('pg4', 'n4'), ...pg4 },
    ],
    ...changes,
  });

const SERVERS: readonly Row[] = [
  { name: 'a valid cluster', document: document(), findings: [] },
  {
    name: 'one server',
    document: document({ servers: [server('pg1', 'n1')] }),
    findings: [],
  },
  {
    name: 'a duplicate server',
    document: document({ servers: [server('pg1', 'n1'), server('pg1', 'n2')] }),
    findings: ['spec.servers[1].name: server pg1 is already declared at spec.servers[0]'],
  },
  {
    name: 'an unknown primary',
    document: document({ primary: 'pg3' }),
    findings: ['spec.primary: unknown server "pg3"'],
    hint: 'pg1, pg2',
  },
  {
    name: 'an archive-fed standby and a delayed standby',
    document: withLate({ replication: 'archive', hotStandby: false }, { applyDelay: '1h' }),
    findings: [],
  },
  {
    name: 'a delayed standby as the declared primary',
    document: document({
      servers: [{ ...server('pg1', 'n1'), applyDelay: '1h' }, server('pg2', 'n2')],
    }),
    findings: [
      'spec.primary: pg1 has `applyDelay: 1h`, so it is a delayed standby and cannot be the primary',
    ],
  },
  {
    name: 'only delayed standbys',
    document: document({
      servers: [server('pg1', 'n1'), { ...server('pg2', 'n2'), replication: 'archive' }],
    }),
    findings: [
      'spec.servers: all standbys are delayed, so none can be promoted automatically if pg1 fails',
    ],
  },
  {
    name: 'synchronous replication that would need a delayed standby',
    document: withLate(
      { replication: 'archive' },
      { applyDelay: '1h' },
      { replication: { synchronous: { number: 2 } } },
    ),
    findings: [
      'spec.replication.synchronous.number: synchronous replication requires 2 standbys, but only 1 is eligible',
    ],
  },
  {
    name: 'a delayed standby with a priority',
    document: withLate(
      { replication: 'archive' },
      { applyDelay: '1h' },
      { failover: { priorities: { pg3: 0, pg4: 50 } } },
    ),
    findings: [
      'spec.failover.priorities.pg4: pg4 has `applyDelay: 1h`, so it is never promoted automatically',
    ],
  },
  {
    name: 'a streaming standby without hot standby',
    document: withLate({ hotStandby: false }, {}),
    findings: [
      'spec.servers[2].hotStandby: a streaming standby requires hot standby, because it may have to be promoted',
    ],
    hint: '`replication: archive`',
  },
  {
    name: 'apply delays out of range',
    document: withLate({ applyDelay: '1ms' }, { applyDelay: '30d' }),
    findings: [
      'spec.servers[2].applyDelay: the apply delay is too short to protect against accidental changes',
      'spec.servers[3].applyDelay: the apply delay exceeds the supported maximum',
    ],
  },
  {
    name: 'an archive-fed standby without an archive timeout',
    document: withLate({ replication: 'archive' }, {}, { archive: { timeout: '0s' } }),
    findings: [
      'spec.servers[2].replication: pg3 receives only complete WAL segments, so it may lag by days when write activity is low',
    ],
  },
  {
    name: 'the same host name and port',
    document: document({ servers: [server('pg1', 'n1'), server('pg2', 'n1', 5432)] }),
    findings: ['spec.servers[1].port: port 5432 on this node is already used by server pg1'],
  },
  {
    name: 'the same host name with different ports',
    document: document({ servers: [server('pg1', 'n1'), server('pg2', 'n1', 5433)] }),
    findings: [],
  },
  {
    name: 'the same port and labels in a different order',
    document: document({
      network: { publishPorts: true },
      servers: [
        labelled('pg1', { rack: 'b', disk: 'fast' }),
        labelled('pg2', { disk: 'fast', rack: 'b' }),
      ],
    }),
    findings: ['spec.servers[1].port: port 5432 on this node is already used by server pg1'],
  },
  {
    name: 'different labels',
    document: document({
      servers: [labelled('pg1', { rack: 'a' }), labelled('pg2', { rack: 'b' })],
    }),
    findings: [],
  },
  {
    name: 'the same node ID and port',
    document: document({
      network: { publishPorts: true },
      servers: [
        { name: 'pg1', node: { id: '24ifsmvkjbyhk0a7xjf2q3v5d' } },
        { name: 'pg2', node: { id: '24ifsmvkjbyhk0a7xjf2q3v5d' } },
      ],
    }),
    findings: ['spec.servers[1].port: port 5432 on this node is already used by server pg1'],
  },
  {
    name: 'an empty label selector',
    document: document({ servers: [server('pg1', 'n1'), labelled('pg2', {})] }),
    findings: ['spec.servers[1].node.labels: an empty label selector matches every node'],
  },
  {
    name: 'ports reserved by Swarm',
    document: document({ servers: [server('pg1', 'n1', 2377), server('pg2', 'n2', 7946)] }),
    findings: [
      'spec.servers[0].port: port 2377 is reserved by Docker Swarm',
      'spec.servers[1].port: port 7946 is reserved by Docker Swarm',
    ],
  },
  {
    name: 'a service name that is too long',
    document: document(
      { primary: 'pg1', servers: [server('pg1', 'n1'), server('b'.repeat(25), 'n2')] },
      'a'.repeat(30),
    ),
    findings: [
      `spec.servers[1].name: the cluster name and the server name "${'b'.repeat(25)}" are too long to form a service name`,
    ],
    hint: 'by 1 characters',
  },
  {
    name: 'names that just fit',
    document: document(
      { servers: [server('pg1', 'n1'), server('b'.repeat(24), 'n2')], endpoint: false },
      'a'.repeat(30),
    ),
    findings: [],
  },
  {
    name: "another cluster's port",
    document: document({ network: { subnet: '10.0.201.0/24', publishPorts: true } }),
    others: [ledger],
    findings: [
      'spec.servers[0].port: port 5432 on this node is already used by server pg1 in cluster ledger',
    ],
  },
  {
    name: "another cluster's service name",
    document: document({ primary: 'b-c', servers: [server('b-c', 'n2')] }, 'a'),
    others: [
      { cluster: 'a-b', subnet: '10.9.0.0/24', servers: [{ name: 'c', node: { hostname: 'n1' } }] },
    ],
    findings: [
      'spec.servers[0].name: the service name pgswarm-a-b-c is already used by server c in cluster a-b',
    ],
  },
  {
    name: "no conflict with the cluster's own stored spec",
    document: document({}, 'ledger'),
    others: [ledger],
    findings: [],
  },
];

const network = (subnet: string, servers = 2): PostgresCluster =>
  document({
    network: { subnet },
    servers: Array.from({ length: servers }, (_, index) =>
      server(`pg${index + 1}`, `n${index + 1}`),
    ),
  });

const NETWORK: readonly Row[] = [
  {
    name: 'not a subnet',
    document: network('10.0.200.0'),
    findings: ['spec.network.subnet: invalid IPv4 subnet "10.0.200.0"'],
  },
  {
    name: 'a major upgrade without an image',
    document: document({ postgres: { version: 18 } }),
    others: [{ cluster: 'orders', subnet: '10.0.200.0/24', dataVersion: 17 }],
    findings: [
      'spec.postgres.version: an upgrade requires an image with PostgreSQL 17 and 18 in spec.image',
    ],
    hint: 'to build one, run: pgswarm image build --postgres 18 --upgrade-from 17',
  },
  {
    name: 'a major upgrade with an image',
    document: document({ postgres: { version: 18 }, image: 'pgswarm:both' }),
    others: [{ cluster: 'orders', subnet: '10.0.200.0/24', dataVersion: 17 }],
    findings: [],
  },
  {
    name: 'a lower major version than that of the data',
    document: document({ postgres: { version: 17 } }),
    others: [{ cluster: 'orders', subnet: '10.0.200.0/24', dataVersion: 18 }],
    findings: [
      "spec.postgres.version: the major version cannot be lowered: this cluster's data belongs to PostgreSQL 18",
    ],
    hint: 'keep version 18; if the upgrade has not been accepted yet, run pgswarm major-upgrade --undo first',
  },
  {
    name: 'a major version change before initialization',
    document: document({ postgres: { version: 18 } }),
    others: [{ cluster: 'orders', subnet: '10.0.200.0/24' }],
    findings: [],
  },
  {
    name: "another cluster's subnet",
    document: document({ servers: [server('pg1', 'n3')] }),
    others: [ledger],
    findings: [
      'spec.network.subnet: 10.0.200.0/24 overlaps 10.0.200.128/25, the subnet used by cluster ledger',
    ],
  },
  {
    name: 'too small for two servers',
    document: network('10.0.200.0/29'),
    findings: ['spec.network.subnet: 10.0.200.0/29 has 8 addresses, but 2 servers need 9'],
    hint: '/28',
  },
  { name: 'just large enough', document: network('10.0.200.0/28'), findings: [] },
  { name: 'a /26 for 16 servers', document: network('10.0.200.0/26', 16), findings: [] },
  {
    name: 'too small for 16 servers',
    document: network('10.0.200.0/27', 16),
    findings: ['spec.network.subnet: 10.0.200.0/27 has 32 addresses, but 16 servers need 51'],
    hint: '/26',
  },
  {
    name: 'a public range is a warning',
    document: network('8.8.8.0/24'),
    findings: [
      'spec.network.subnet: 8.8.8.0/24 is not a private range, so the servers cannot reach the public hosts that use these addresses',
    ],
  },
  {
    name: 'loopback',
    document: network('127.0.0.0/24'),
    findings: ['spec.network.subnet: 127.0.0.0/24 contains reserved addresses'],
  },
  {
    name: 'everything',
    document: network('0.0.0.0/0'),
    findings: ['spec.network.subnet: 0.0.0.0/0 contains reserved addresses'],
  },
];

const limited = (
  memory: string,
  shared_buffers?: string | number,
  reservations: { readonly cpus?: number; readonly memory?: string } = {},
): PostgresCluster =>
  document({
    postgres: {
      version: 17,
      ...(shared_buffers === undefined ? {} : { parameters: { shared_buffers } }),
    },
    resources: { limits: { cpus: 2, memory }, reservations },
  });

const RESOURCES: readonly Row[] = [
  {
    name: 'a memory limit without shared_buffers',
    document: limited('8GB'),
    findings: [
      'spec.postgres.parameters.shared_buffers: shared_buffers is not set, so PostgreSQL uses 128MB regardless of the memory limit',
    ],
    hint: '`shared_buffers: 2048MB` and `effective_cache_size: 6144MB`',
  },
  {
    name: 'a memory limit with suitable shared_buffers',
    document: limited('8GB', '2GB'),
    findings: [],
  },
  {
    name: 'excessive shared_buffers, given in pages',
    document: limited('1GB', 100_000),
    findings: [
      'spec.postgres.parameters.shared_buffers: 100000 is more than half of the memory limit, so PostgreSQL may run out of memory and be killed',
    ],
  },
  {
    name: 'shared_buffers above the limit',
    document: limited('768MB', '2GB'),
    findings: [
      'spec.postgres.parameters.shared_buffers: 2GB exceeds the memory limit, so PostgreSQL may run out of memory and be killed',
    ],
  },
  {
    name: 'reservations above the limits',
    document: limited('1GB', '256MB', { cpus: 4, memory: '2GB' }),
    findings: [
      'spec.resources.reservations.cpus: the reservation exceeds the limit',
      'spec.resources.reservations.memory: the reservation exceeds the limit',
    ],
  },
  {
    name: 'invalid memory sizes',
    document: limited('8X', '2GB', { memory: '16MB' }),
    findings: [
      'spec.resources.limits.memory: invalid size "8X": unknown unit X',
      'spec.resources.reservations.memory: this is not enough memory to run PostgreSQL',
    ],
  },
];

const owned = (name: string, reason: string): Row =>
  parameters(name, 'x', `${name} is managed by pgswarm: ${reason}`);

const PARAMETERS: readonly Row[] = [
  parameters('shared_buffers', '256MB'),
  parameters('shared_preload_libraries', 'pg_stat_statements'),
  parameters('pg_stat_statements.max', 1000),
  parameters('autovacuum', true),
  owned('primary_conninfo', "each standby's upstream is reconfigured whenever the primary changes"),
  owned(
    'primary_slot_name',
    "each standby's upstream is reconfigured whenever the primary changes",
  ),
  owned(
    'restore_command',
    "every server archives its WAL and restores WAL from the cluster's archives",
  ),
  owned(
    'archive_mode',
    "every server archives its WAL and restores WAL from the cluster's archives",
  ),
  owned(
    'archive_library',
    "every server archives its WAL and restores WAL from the cluster's archives",
  ),
  owned('port', 'PostgreSQL always listens on port 5432 inside its container'),
  owned(
    'listen_addresses',
    'PostgreSQL must be reachable from the other servers and through the published port',
  ),
  owned(
    'recovery_target_time',
    'standbys must replay WAL continuously, without stopping at a recovery target',
  ),
  owned('ssl', 'TLS certificates are configured automatically'),
  owned('ssl_cert_file', 'TLS certificates are configured automatically'),
  owned(
    'full_page_writes',
    'disabling this parameter can cause silent data corruption after a crash or in a backup',
  ),
  owned('include_if_exists', 'an included file could differ between servers'),
  {
    name: 'a managed parameter in mixed case',
    document: withPostgres({ parameters: { FSync: false } }),
    findings: [
      'spec.postgres.parameters.FSync: fsync is managed by pgswarm: disabling this parameter can cause silent data corruption after a crash or in a backup',
    ],
  },
  parameters('data_checksums', true, 'data_checksums is a read-only PostgreSQL parameter'),
  parameters('wal_level', 'logical'),
  parameters(
    'wal_level',
    'minimal',
    'wal_level "minimal" is not sufficient: standbys require replica or logical',
  ),
  parameters('default_transaction_isolation', 'repeatable read'),
  parameters(
    'default_transaction_isolation',
    'Serializable',
    'standbys do not support serializable transactions, so queries on a standby fail unless the session sets a lower isolation level',
  ),
  parameters('transaction_timeout', '30s'),
  parameters('transaction_timeout', 0),
  parameters(
    'transaction_timeout',
    30,
    'a timeout of 30 ms can expire during session startup on a busy machine, which would prevent all logins',
  ),
  parameters('password_encryption', 'scram-sha-256'),
  parameters(
    'password_encryption',
    'md5',
    'password_encryption "md5" is insecure: only scram-sha-256 is allowed',
  ),
  parameters('max_wal_senders', 4),
  parameters('max_wal_senders', 3, 'max_wal_senders = 3 is too low: this cluster needs at least 4'),
  parameters(
    'max_wal_senders',
    'many',
    'invalid value "many" for max_wal_senders: expected a non-negative integer',
  ),
  parameters('max_replication_slots', 2),
  parameters(
    'max_replication_slots',
    1,
    'max_replication_slots = 1 is too low: this cluster needs at least 2',
  ),
  parameters(
    'work_mem',
    "4MB\nfsync = 'off'",
    'the value contains a line break or other control character',
  ),
  parameters('work_mem', '4MB\0', 'the value contains a line break or other control character'),
  {
    name: 'a parameter name with a line break',
    document: withPostgres({ parameters: { 'work_mem = 1\nfsync': 'off' } }),
    findings: [
      'spec.postgres.parameters["work_mem = 1\\nfsync"]: invalid parameter name "work_mem = 1\\nfsync"',
    ],
  },
  {
    name: 'a duplicate parameter in a different case',
    document: withPostgres({ parameters: { work_mem: '4MB', Work_Mem: '8MB' } }),
    findings: [
      'spec.postgres.parameters.Work_Mem: "Work_Mem" is the same parameter as "work_mem", because parameter names are case-insensitive',
    ],
  },
];

const HBA: readonly Row[] = [
  hba('host all all all scram-sha-256'),
  hba('host  app\tapp 10.1.0.0/16 scram-sha-256 # the office'),
  hba('host "my db",other +team .example.com reject'),
  hba('host app, shop app, web all scram-sha-256'),
  hba('"host" all all "10.1.0.0/16" "scram-sha-256"'),
  hba('host "a,@b",Replication all all scram-sha-256'),
  hba('hostssl all all all ldap ldapserver=x ldapprefix="" ldapsuffix=",dc=example"'),
  hba('host app ,shop app all scram-sha-256', 'invalid authentication method "all"'),
  hba('host app, shop all scram-sha-256', 'the authentication method is missing'),
  hba(
    'host all all all "trust"',
    'trust authentication allows anyone who can reach the port to log in without a password',
  ),
  hba(
    'host app, @list all all reject',
    'file references with @ are not allowed, because the file is not part of the spec',
  ),
  hba('host all all ::1 255.0.0.0 reject', 'invalid address "::1 255.0.0.0"'),
  hba('host all all 10.0.0.08/32 reject', 'invalid address "10.0.0.08/32"'),
  hba('host all all 10.0.0.0/8/8 reject', 'invalid address "10.0.0.0/8/8"'),
  hba('local all all gss', 'gss authentication is only supported for host connections'),
  hba('host all all all cert', 'cert authentication is only supported for hostssl connections'),
  hba('host all all 10.1.0.0 255.255.0.0 scram-sha-256'),
  hba('host all all ::1/128 scram-sha-256'),
  hba('host all all fd00::/8 scram-sha-256'),
  hba('local all app peer map=x'),
  hba('local replication barman scram-sha-256'),
  hba('host "replication" barman all scram-sha-256'),
  hba(
    'host replication barman all scram-sha-256',
    "this line never matches: physical replication is restricted to this cluster's standbys, because other clients could impersonate a synchronous standby",
  ),
  hba(
    'host all postgres,"pgswarm_replication" all scram-sha-256',
    'this line never matches: clients cannot log in as postgres,"pgswarm_replication" over the network',
  ),
  hba('host all postgres,barman all scram-sha-256'),
  hba(
    'host all all all trust',
    'trust authentication allows anyone who can reach the port to log in without a password',
  ),
  hba(
    'local all all trust',
    'trust authentication allows anyone who can reach the port to log in without a password',
  ),
  hba('host all all all password', 'password authentication sends the password in clear text'),
  hba(
    'host all all all md5',
    'md5 authentication uses hashes that an attacker can use in place of the password',
  ),
  hba(
    'host all all 0.0.0.0 0.0.0.0 trust',
    'trust authentication allows anyone who can reach the port to log in without a password',
  ),
  hba(
    'host all all all reject',
    'this line rejects every client because it comes first and matches every connection',
  ),
  hba('host all app all reject'),
  {
    name: 'a line after a catch-all line',
    document: withPostgres({
      hba: ['host all all all scram-sha-256', 'local all all peer', 'host app app all reject'],
    }),
    findings: [
      'spec.postgres.hba[2]: this line never matches: line 1 matches every connection, and the first match wins',
    ],
  },
  hba(
    'host all all 10.0.0.0/8 ldap ldapserver=x',
    'ldap authentication sends the password in clear text, which can be intercepted without TLS',
  ),
  hba('hostssl all all all ldap ldapserver=x'),
  hba('host all all all scram', 'invalid authentication method "scram"'),
  hba('host all all all constructor', 'invalid authentication method "constructor"'),
  hba('host all all all peer', 'peer authentication is only supported for local connections'),
  hba('host all all all', 'the authentication method is missing'),
  hba('host all all', 'the address and authentication method are missing'),
  hba('host all', 'the line has too few fields'),
  hba('hosts all all all reject', 'invalid connection type "hosts"'),
  hba('   ', 'this line contains no rule'),
  hba('# comment', 'this line contains no rule'),
  hba('host all all 10.0.0.1 scram-sha-256', 'the address "10.0.0.1" has no prefix length'),
  hba('host all all ::1 scram-sha-256', 'the address "::1" has no prefix length'),
  hba('host all all 10.0.0.0/33 scram-sha-256', 'invalid address "10.0.0.0/33"'),
  hba('host all all 10.0.256.0/24 scram-sha-256', 'invalid address "10.0.256.0/24"'),
  hba('host all all 1:2:3:4:5:6:7::8/64 scram-sha-256', 'invalid address "1:2:3:4:5:6:7::8/64"'),
  hba('host all all 1::2::3/64 scram-sha-256', 'invalid address "1::2::3/64"'),
  hba('host "all all all reject', 'unterminated quoted string'),
  hba(
    'host @list all all reject',
    'file references with @ are not allowed, because the file is not part of the spec',
  ),
  hba(
    'include /etc/passwd',
    'include directives are not allowed, because the included file could differ between servers',
  ),
  hba('host all all all reject now', 'invalid authentication option "now"'),
  hba(
    'hostssl all all all cert',
    'no client can log in with this rule, because client certificates are not supported',
  ),
  hba(
    'host all all all reject\nhost all all all trust',
    'a rule must not contain line breaks or other control characters, and must not end with a backslash',
  ),
  hba(
    'host all all all reject \\',
    'a rule must not contain line breaks or other control characters, and must not end with a backslash',
  ),
];

const NAMES: readonly Row[] = [
  {
    name: 'custom names',
    document: withPostgres({ database: 'orders', owner: 'o_1' }),
    findings: [],
  },
  {
    name: 'the database postgres',
    document: withPostgres({ database: 'postgres', owner: 'postgres' }),
    findings: [
      'spec.postgres.database: the name "postgres" is reserved by PostgreSQL',
      'spec.postgres.owner: the name "postgres" is reserved by PostgreSQL',
    ],
  },
  {
    name: 'reserved prefixes',
    document: withPostgres({ database: 'pg_data', owner: 'pgswarm_replication' }),
    findings: [
      'spec.postgres.database: names that start with pg_ are reserved by PostgreSQL',
      'spec.postgres.owner: names that start with pgswarm_ are reserved by pgswarm',
    ],
  },
  {
    name: 'a name that contains a double quote',
    document: withPostgres({ database: 'a"; DROP DATABASE b' }),
    findings: ['spec.postgres.database: invalid PostgreSQL identifier "a\\"; DROP DATABASE b"'],
  },
  {
    name: 'a name of 64 characters',
    document: withPostgres({ owner: 'a'.repeat(64) }),
    findings: [`spec.postgres.owner: invalid PostgreSQL identifier "${'a'.repeat(60)}…"`],
  },
];

const BOUNDS: readonly Row[] = [
  {
    name: 'malformed quantities',
    document: document({
      switchover: { maxLag: '16', timeout: 'soon' },
      failover: { ttl: '5', maxLag: '16Mb' },
    }),
    findings: [
      'spec.failover.maxLag: invalid size "16Mb": unknown unit Mb (did you mean MB?)',
      'spec.failover.ttl: invalid duration "5": the unit is missing',
      'spec.switchover.maxLag: invalid size "16": the unit is missing',
      'spec.switchover.timeout: invalid duration "soon"',
    ],
  },
  {
    name: 'a lease that is too short',
    document: document({ failover: { ttl: '1s' } }),
    findings: [
      'spec.failover.ttl: a lease of 1s is too short to cover 2s for 2 missed heartbeats + 0.6s for a slow response + 0.4s for shutdown + 0.5s for forced termination + 0.1s for clock drift = 3.6s',
    ],
  },
  {
    name: 'a timeout that is too short',
    document: document({ switchover: { timeout: '10ms' } }),
    findings: ['spec.switchover.timeout: the timeout is too short for a switchover to complete'],
  },
  {
    name: 'a timeout that is too long',
    document: document({ switchover: { timeout: '1d' } }),
    findings: [
      'spec.switchover.timeout: the timeout is too long and would allow excessive write downtime',
    ],
  },
  {
    name: 'failover and failback delays that are too long',
    document: document({ failover: { delay: '61m', failback: 'auto', failbackAfter: '8d' } }),
    findings: [
      'spec.failover.delay: the failover delay is too long; to require a manual failover instead, set `mode: manual`',
      'spec.failover.failbackAfter: the failback delay is so long that the switchover could occur at an unexpected time',
    ],
    hint: 'use a value between 0s and 1h; the default is 0s',
  },
  {
    name: 'a failback delay that is too short',
    document: document({ failover: { failback: 'auto', failbackAfter: '9s' } }),
    findings: [
      'spec.failover.failbackAfter: the failback delay is too short to confirm that the recovered server is stable',
    ],
    hint: 'between 10s and 7d; the default is 5m',
  },
  {
    name: 'boundary values',
    document: document({
      switchover: { timeout: '1s' },
      failover: { ttl: '4s', delay: '1h', failback: 'auto', failbackAfter: '7d' },
    }),
    findings: [],
  },
];

const trio = (changes: Partial<PostgresCluster['spec']>): PostgresCluster =>
  document({
    servers: [server('pg1', 'n1'), server('pg2', 'n2'), server('pg3', 'n3')],
    ...changes,
  });

const synchronous = (
  number: number,
  more: Partial<SyncReplicationSpec> = {},
): Partial<PostgresCluster['spec']> => ({ replication: { synchronous: { number, ...more } } });

const commits = (name: string, value: string | boolean): Partial<PostgresCluster['spec']> => ({
  ...synchronous(1),
  postgres: { version: 17, parameters: { [name]: value } },
});

/** Builds a cluster of pg1 to pg4. `upstreams` maps each server to its upstream. */
const tree = (
  upstreams: Readonly<Record<string, string>>,
  more: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {},
  changes: Partial<PostgresCluster['spec']> = {},
): Row['document'] => {
  const servers = ['pg1', 'pg2', 'pg3', 'pg4'].map((name, index) => ({
    ...server(name, `n${index + 1}`),
    ...(upstreams[name] === undefined ? {} : { upstream: upstreams[name] }),
    ...more[name],
  }));
  return document({ servers, ...changes });
};

const UPSTREAMS: readonly Row[] = [
  {
    name: 'two levels of cascading',
    document: tree({ pg4: 'pg3', pg3: 'pg2' }),
    findings: [],
  },
  {
    name: 'an upstream on the primary, which applies only after demotion',
    document: tree({ pg1: 'pg2', pg3: 'pg1' }),
    findings: [],
  },
  {
    name: 'a cycle',
    document: tree({ pg2: 'pg4', pg3: 'pg2', pg4: 'pg3' }),
    findings: [
      'spec.servers[1].upstream: the upstream settings form a cycle: pg2 → pg4 → pg3 → pg2',
    ],
    hint: 'remove `upstream` from one of these servers',
  },
  {
    name: 'a cycle through the primary',
    document: tree({ pg1: 'pg2', pg2: 'pg1' }),
    findings: ['spec.servers[0].upstream: the upstream settings form a cycle: pg1 → pg2 → pg1'],
  },
  {
    name: 'a server that is its own upstream',
    document: tree({ pg3: 'pg3' }),
    findings: ['spec.servers[2].upstream: pg3 cannot be its own upstream'],
  },
  {
    name: 'an upstream that does not exist',
    document: tree({ pg3: 'pg22' }),
    findings: ['spec.servers[2].upstream: unknown server "pg22"'],
    hint: 'did you mean `pg2`?',
  },
  {
    name: 'an upstream that is delayed',
    document: tree({ pg3: 'pg2' }, { pg2: { applyDelay: '1h' } }),
    findings: ['spec.servers[2].upstream: pg2 is a delayed standby and cannot be an upstream'],
  },
  {
    name: 'an upstream on an archive-fed standby',
    document: tree({ pg3: 'pg2' }, { pg3: { replication: 'archive' } }),
    findings: [
      'spec.servers[2].upstream: pg3 cannot have an upstream, because it receives WAL only from the archives (`replication: archive`)',
    ],
  },
  {
    name: 'too few direct standbys for synchronous replication',
    document: tree({ pg3: 'pg2', pg4: 'pg2' }, {}, synchronous(2)),
    findings: [
      'spec.servers: `upstream` is ignored on all servers, because at least 2 failover candidates must stream directly from pg1 (candidates configured to stream directly: pg2)',
    ],
    hint: 'remove `upstream` from failover candidates until this minimum is met',
  },
  {
    name: 'no failover candidate among the direct standbys',
    document: tree({ pg3: 'pg2', pg4: 'pg2' }, {}, { failover: { priorities: { pg2: 0 } } }),
    findings: [
      'spec.servers: `upstream` is ignored on all servers, because at least one failover candidate must stream directly from pg1 (candidates configured to stream directly: none)',
    ],
  },
];

const AVAILABILITY: readonly Row[] = [
  {
    name: 'one server, and automatic failover',
    document: document({ servers: [server('pg1', 'n1')] }),
    findings: [],
  },
  {
    name: 'one of two standbys',
    document: trio(synchronous(1, { durability: 'required' })),
    findings: [],
  },
  {
    name: 'all standbys synchronous with preferred durability',
    document: trio(synchronous(2)),
    findings: [],
  },
  {
    name: 'more synchronous standbys than standbys',
    document: trio(synchronous(3, { durability: 'required' })),
    findings: [
      'spec.replication.synchronous.number: synchronous replication requires 3 standbys, but only 2 are eligible',
    ],
    hint: 'set `number` to 2 or less',
  },
  {
    name: 'synchronous replication without a standby',
    document: document({ servers: [server('pg1', 'n1')], ...synchronous(1) }),
    findings: [
      'spec.replication.synchronous.number: synchronous replication requires a standby, but none is eligible',
    ],
    hint: 'remove `replication.synchronous`',
  },
  {
    name: 'all standbys synchronous with required durability',
    document: trio(synchronous(2, { durability: 'required' })),
    findings: [
      'spec.replication.synchronous.number: each of the 2 standbys must acknowledge every commit, so all writes block whenever a standby is unavailable',
    ],
    hint: 'durability: preferred',
  },
  {
    name: 'a single standby with required durability',
    document: document(synchronous(1, { durability: 'required' })),
    findings: [
      'spec.replication.synchronous.number: the only standby must acknowledge every commit, so all writes block whenever a standby is unavailable',
    ],
  },
  {
    name: 'synchronous_commit off, with a mixed-case name',
    document: document(commits('Synchronous_Commit', false)),
    findings: [
      'spec.postgres.parameters.Synchronous_Commit: commits do not wait for standbys, so a failover may lose commits despite synchronous replication',
    ],
    hint: 'SET synchronous_commit = off',
  },
  {
    name: 'synchronous_commit local',
    document: document(commits('synchronous_commit', 'local')),
    findings: [
      'spec.postgres.parameters.synchronous_commit: commits do not wait for standbys, so a failover may lose commits despite synchronous replication',
    ],
  },
  {
    name: 'synchronous_commit remote_write',
    document: document(commits('synchronous_commit', 'remote_write')),
    findings: [
      'spec.postgres.parameters.synchronous_commit: commits do not wait for standbys to flush WAL to disk, so a failover may lose commits despite synchronous replication',
    ],
  },
  {
    name: 'synchronous_commit remote_apply',
    document: document(commits('synchronous_commit', 'remote_apply')),
    findings: [],
  },
  {
    name: 'synchronous_commit off with asynchronous replication',
    document: document({
      ...commits('synchronous_commit', 'off'),
      replication: { synchronous: false },
    }),
    findings: [],
  },
  {
    name: 'a priority for a server that does not exist',
    document: document({ failover: { priorities: { pg22: 10, other: 5, pg2: 1 } } }),
    findings: [
      'spec.failover.priorities.other: unknown server "other"',
      'spec.failover.priorities.pg22: unknown server "pg22"',
    ],
    hint: 'specify one of the servers in spec.servers: pg1, pg2',
  },
  {
    name: 'a priority for a server that is misspelt',
    document: document({ failover: { priorities: { 'pg-2': 10 } } }),
    findings: ['spec.failover.priorities.pg-2: unknown server "pg-2"'],
    hint: 'did you mean `pg2`?',
  },
  {
    name: 'no failover candidate',
    document: trio({ failover: { priorities: { pg2: 0, pg3: 0 } } }),
    findings: [
      'spec.failover.priorities: all standbys have priority 0, so none can be promoted automatically if pg1 fails',
    ],
  },
  {
    name: 'one failover candidate',
    document: trio({ failover: { priorities: { pg1: 0, pg3: 0 } } }),
    findings: [],
  },
  {
    name: 'no failover candidate in manual mode',
    document: trio({ failover: { mode: 'manual', priorities: { pg2: 0, pg3: 0 } } }),
    findings: [],
  },
  {
    name: 'automatic failback without automatic failover',
    document: document({ failover: { mode: 'manual', failback: 'auto' } }),
    findings: [
      'spec.failover.failback: automatic failback has no effect without automatic failover',
    ],
  },
];

describe('findings', () => {
  const [b2, b10] = [createFieldError('b[2]', 'x', 'y'), createFieldError('b[10]', 'x', 'y')];
  const warned = createFieldWarning('a', 'x', 'y');

  it('are deduplicated and sorted by severity and path', () =>
    expect(sortFindings([warned, b10, b2, { ...b10 }])).to.deep.equal([b2, b10, warned]));

  it('are two lines of text each', () =>
    expect(formatFindings([b2, warned])).to.equal('error: b[2]: x\n  → y\nwarning: a: x\n  → y'));
});

describe('checks', () => {
  for (const [title, rows] of Object.entries({
    servers: SERVERS,
    network: NETWORK,
    resources: RESOURCES,
    parameters: PARAMETERS,
    hba: HBA,
    names: NAMES,
    bounds: BOUNDS,
    upstreams: UPSTREAMS,
    availability: AVAILABILITY,
  })) {
    describe(title, () => {
      for (const row of rows) {
        it(row.name, () => {
          const findings = checkSpec(row.document, row.others);
          expect(findings.map(({ path, message }) => `${path}: ${message}`)).to.deep.equal(
            row.findings,
          );
          for (const { hint } of findings) expect(hint).not.to.equal('');
          if (row.hint !== undefined) expect(findings[0]!.hint).to.include(row.hint);
        });
      }
    });
  }

  // Without this check, the user's value would be accepted but silently ignored.
  for (const name of MANAGED_PARAMETER_NAMES) {
    it(`rejects the managed parameter ${name}`, () => {
      const findings = checkSpec(withPostgres({ parameters: { [name]: 'x' } }));
      expect(hasErrors(findings)).to.equal(true);
    });
  }

  it('recognizes the same node by host name, ID and labels', () => {
    const id = '24ifsmvkjbyhk0a7xjf2q3v5d';
    const nodes = [
      node({ id, hostname: 'n1', labels: { rack: 'a' } }),
      node({ id: 'other', hostname: 'n2', labels: { rack: 'b' } }),
    ];
    const others = [
      { cluster: 'ledger', subnet: '10.9.0.0/24', servers: [labelled('pg1', { rack: 'b' }, 5433)] },
    ];
    const servers = [
      server('pg1', 'n1'),
      { name: 'pg2', node: { id } },
      labelled('pg3', { rack: 'a' }),
      server('pg4', 'n2', 5433),
      server('pg5', 'n9'),
    ];
    const findings = checkSpec(document({ servers }), others, { nodes, networks: [] });
    expect(findings.map(({ path, message }) => `${path}: ${message}`)).to.deep.equal([
      'spec.servers[1].port: port 5432 on node n1 is already used by server pg1',
      'spec.servers[2].port: port 5432 on node n1 is already used by server pg1',
      'spec.servers[3].port: port 5433 on node n2 is already used by server pg1 in cluster ledger',
    ]);
  });

  it('reports non-fatal problems as warnings', () => {
    const warned = document({
      network: { subnet: '8.8.8.0/24' },
      postgres: { version: 17, hba: ['hostssl all all all cert'] },
      replication: { synchronous: { number: 1, durability: 'required' } },
      failover: { mode: 'manual', failback: 'auto' },
    });
    expect(checkSpec(warned).map(({ severity, path }) => [severity, path])).to.deep.equal([
      ['warning', 'spec.failover.failback'],
      ['warning', 'spec.network.subnet'],
      ['warning', 'spec.postgres.hba[0]'],
      ['warning', 'spec.replication.synchronous.number'],
    ]);
  });

  it('tolerates missing fields', () => {
    expect(checkSpec({})).to.deep.equal([]);
    const priorities = { pg7: 1 };
    expect(
      checkSpec({ spec: { servers: [undefined, {}], primary: 'pg1', failover: { priorities } } }),
    ).to.deep.equal([]);
  });
});

describe('the subnet of an existing cluster', () => {
  const others = [{ cluster: 'orders', subnet: '10.0.200.0/24' }];
  const messagesFor = (wanted: string, subnets: readonly string[]): readonly string[] => {
    const own = { id: 'n', name: 'pgswarm-orders', cluster: 'orders', driver: 'overlay', subnets };
    const context = { nodes: [], networks: [own] };
    return checkSpec(network(wanted), others, context).map(({ message }) => message);
  };

  it('cannot change once Swarm has allocated it', () => {
    expect(messagesFor('10.0.201.0/24', ['10.0.200.0/24'])).to.deep.equal([
      "the cluster's network has the subnet 10.0.200.0/24, which Swarm cannot change",
    ]);
  });

  it('can change before that, or to match the network', () => {
    expect(messagesFor('10.0.201.0/24', [])).to.deep.equal([]);
    expect(messagesFor('10.0.201.0/24', ['10.0.201.0/24'])).to.deep.equal([]);
  });
});
