import { expect } from 'chai';
import { type InstanceSettings } from '../../../../src/core/model/protocol';
import { renderHba } from '../../../../src/core/databases/access/hba-file';
import {
  parseUpstreamConfig,
  renderMainConfig,
  renderRecoveryConfig,
  renderSettings,
  parseSynchronizedStandbySlots,
  renderSlotSyncConfig,
  renderUpstreamConfig,
  applyRequiredStandbyLimits,
  type ServerEnvironment,
} from '../../../../src/core/databases/settings';
import { type Upstream } from '../../../../src/core/postgres/replication-types';

const GIGABYTE = 1024 ** 3;

const machine = (changes: Partial<ServerEnvironment> = {}): ServerEnvironment => ({
  server: 'pg1',
  majorVersion: 17,
  port: 5432,
  socketDirectory: '/run/pgswarm',
  passfile: '/run/pgswarm/passfile',
  volumeBytes: 100 * GIGABYTE,
  wal: { command: '/usr/local/bin/pgswarm-wal', socket: '/run/pgswarm/wal.sock' },
  ...changes,
});

const settings = (changes: Partial<InstanceSettings> = {}): InstanceSettings => ({
  parameters: {},
  hba: [],
  subnet: '10.0.200.0/24',
  database: 'app',
  owner: 'app',
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
  ...changes,
});

const upstream: Upstream = {
  server: 'pg2',
  host: 'pg2',
  port: 5432,
  slot: 'pgswarm_pg1',
  systemIdentifier: '1',
};

/** Returns a setting's last assignment, which is the one PostgreSQL uses. */
function valueOf(text: string, name: string): string | undefined {
  const line = text.split('\n').findLast((each) => each.startsWith(`${name} = `));
  return line?.slice(name.length + 3);
}

describe('limits in an existing configuration', () => {
  const before = renderSettings(settings({ parameters: { Max_Connections: '40' } }), machine());
  const raised = (primary: Readonly<Record<string, number>>, name: string): string | undefined =>
    valueOf(applyRequiredStandbyLimits(primary, before), name);

  it("are raised to the primary's values", () => {
    expect(raised({ max_connections: 60 }, 'max_connections')).to.equal("'60'");
    expect(raised({ max_prepared_transactions: 5 }, 'max_prepared_transactions')).to.equal("'5'");
    expect(raised({ max_wal_senders: 17 }, 'max_wal_senders')).to.equal("'17'");
  });

  it('are unchanged if they are high enough', () => {
    const enough = { max_connections: 40, max_worker_processes: 8, max_wal_senders: 10 };
    expect(applyRequiredStandbyLimits(enough, before)).to.equal(before);
    const twice = applyRequiredStandbyLimits({ max_connections: 60 }, before);
    expect(applyRequiredStandbyLimits({ max_connections: 60 }, twice)).to.equal(twice);
    expect(applyRequiredStandbyLimits({}, before)).to.equal(before);
  });
});

describe('generated configuration', () => {
  it('matches the expected text', () => {
    const parameters = { work_mem: '8MB', max_connections: '200' };
    expect(renderSettings(settings({ parameters }), machine())).to.equal(`\
# Written by pgswarm from the spec. Changes made here are lost.

# pgswarm's defaults
jit = 'off'
lc_messages = 'C'
max_replication_slots = '16'
max_slot_wal_keep_size = '25600MB'
max_wal_senders = '16'
recovery_init_sync_method = 'syncfs'
restart_after_crash = 'off'
wal_keep_size = '128MB'

# spec.postgres.parameters
max_connections = '200'
work_mem = '8MB'

# what pgswarm relies on
allow_alter_system = 'off'
archive_command = '[ ! -e /run/pgswarm/wal.sock.leave ] || exit 130; exec /usr/local/bin/pgswarm-wal /run/pgswarm/wal.sock archive "%f" "%p"'
archive_mode = 'always'
archive_timeout = '300s'
cluster_name = 'pg1'
hot_standby = 'on'
listen_addresses = '*'
log_destination = 'stderr'
log_line_prefix = '[%n|%p|%e|%b] %q<%u@%d> '
log_timezone = 'UTC'
logging_collector = 'off'
password_encryption = 'scram-sha-256'
port = '5432'
recovery_target_timeline = 'latest'
restore_command = 'case %f in *.history) [ -e /run/pgswarm/wal.sock.histories/%f ] || exit 1; exec cp /run/pgswarm/wal.sock.histories/%f "%p" ;; esac; [ ! -e /run/pgswarm/wal.sock.promote ] || exit 1; exec /usr/local/bin/pgswarm-wal /run/pgswarm/wal.sock restore "%f" "%p"'
tcp_keepalives_count = '3'
tcp_keepalives_idle = '5'
tcp_keepalives_interval = '2'
unix_socket_directories = '/run/pgswarm'
wal_level = 'replica'
wal_log_hints = 'on'
wal_sender_timeout = '5s'
`);
  });

  it('forces segment switches only for archive-fed standbys', () => {
    const timeout = (changes: Parameters<typeof settings>[0]): string =>
      /^archive_timeout = .*$/m.exec(renderSettings(settings(changes), machine()))?.[0] ?? '';
    expect(timeout({})).to.equal("archive_timeout = '300s'");
    expect(timeout({ leavesSegmentsOpen: true })).to.equal("archive_timeout = '0s'");
  });

  it('configures slot synchronization, which the user can override', () => {
    const entry = renderMainConfig();
    expect(entry.indexOf('pgswarm-subscribers.conf')).to.be.below(entry.indexOf("'pgswarm.conf'"));
    for (const slots of [[], ['pgswarm_pg2'], ['pgswarm_pg2', 'pgswarm_pg3']]) {
      const text = renderSlotSyncConfig(slots);
      expect(valueOf(text, 'sync_replication_slots')).to.equal("'on'");
      expect(parseSynchronizedStandbySlots(text)).to.deep.equal(slots);
    }
    const copying = renderUpstreamConfig(upstream, machine(), { copiesSlots: true });
    expect(valueOf(copying, 'primary_conninfo')).to.match(/ dbname=postgres'$/);
    const isolated = renderUpstreamConfig(null, machine(), { copiesSlots: true });
    expect(valueOf(isolated, 'sync_replication_slots')).to.equal("'off'");
  });

  it('configures the upstream in a separate file', () => {
    expect(renderMainConfig()).to.include("include_if_exists 'pgswarm-upstream.conf'");
    expect(renderUpstreamConfig(upstream, machine())).to.equal(`\
# Written by pgswarm from the spec. Changes made here are lost.
primary_conninfo = 'host=pg2 port=5432 user=pgswarm_replication passfile=/run/pgswarm/passfile.stream application_name=pg1 sslmode=prefer require_auth=scram-sha-256 connect_timeout=3 tcp_user_timeout=5000 keepalives=1 keepalives_idle=2 keepalives_interval=1 keepalives_count=3'
primary_slot_name = 'pgswarm_pg1'
`);
  });

  it('requires channel binding from an upstream that offers TLS', () => {
    const text = renderUpstreamConfig({ ...upstream, isEncrypted: true }, machine());
    expect(text).to.include(' sslmode=require channel_binding=require ');
  });

  it('parses the upstream from its file', () => {
    const systemIdentifier = '7';
    const before = { ...upstream, server: 'pg2', systemIdentifier };
    for (const each of [before, { ...before, address: '10.0.200.3' }]) {
      expect(
        parseUpstreamConfig(renderUpstreamConfig(each, machine()), systemIdentifier),
      ).to.deep.equal(each);
    }
    const shipped = renderUpstreamConfig({ ...upstream, slot: null }, machine());
    expect(parseUpstreamConfig(shipped, systemIdentifier)).to.equal(null);
    expect(parseUpstreamConfig('', systemIdentifier)).to.equal(null);
  });

  it('disables WAL recycling until promotion, regardless of user settings', () => {
    const entry = renderMainConfig();
    expect(entry.indexOf('pgswarm-recovery.conf')).to.be.greaterThan(
      entry.indexOf("'pgswarm.conf'"),
    );
    expect(valueOf(renderRecoveryConfig({ isPrimary: false }), 'wal_recycle')).to.equal("'off'");
    expect(valueOf(renderRecoveryConfig({ isPrimary: true }), 'wal_recycle')).to.equal(undefined);
  });

  it('disables zero-filling only just before a switchover', () => {
    for (const isPrimary of [true, false]) {
      const near = renderRecoveryConfig({ isPrimary, isRoleChangeImminent: true });
      expect(valueOf(near, 'wal_init_zero')).to.equal("'off'");
      expect(valueOf(renderRecoveryConfig({ isPrimary }), 'wal_init_zero')).to.equal(undefined);
    }
  });

  it("avoids DNS lookups if the upstream's address is known", () => {
    const text = renderUpstreamConfig({ ...upstream, address: '10.0.200.3' }, machine());
    expect(valueOf(text, 'primary_conninfo')).to.match(
      /^'host=pg2 hostaddr=10\.0\.200\.3 port=5432/,
    );
  });

  it('applies the delay and disables streaming for an archive-fed standby', () => {
    const late = { replication: 'archive', hotStandby: false, applyDelayMs: 3_600_000 } as const;
    const text = renderSettings(settings({ delayed: late }), machine());
    expect(valueOf(text, 'hot_standby')).to.equal("'off'");
    expect(valueOf(text, 'recovery_min_apply_delay')).to.equal("'3600000ms'");
    expect(valueOf(renderSettings(settings(), machine()), 'recovery_min_apply_delay')).to.equal(
      undefined,
    );
    const shipped = renderUpstreamConfig({ ...upstream, slot: null }, machine());
    expect(valueOf(shipped, 'primary_conninfo')).to.equal("''");
    expect(valueOf(shipped, 'primary_slot_name')).to.equal("''");
  });

  it("restricts the replication role to the cluster's network, ahead of user rules", () => {
    const hba = ['host all all 0.0.0.0/0 scram-sha-256'];
    expect(renderHba(settings({ hba }))).to.equal(`\
# Written by pgswarm from the spec. Changes made here are lost.
local replication,all postgres                               peer
local all             all                                    scram-sha-256
host  replication,all pgswarm_replication 10.0.200.0/24      scram-sha-256
host  replication,all pgswarm_replication 127.0.0.1/32       scram-sha-256
host  replication,all pgswarm_replication ::1/128            scram-sha-256
host  replication,all pgswarm_replication all                reject
host  replication     all                 all                reject
host  all             postgres            all                reject
host  all             pgswarm_superuser   all                reject

# spec.postgres.hba
host all all 0.0.0.0/0 scram-sha-256
`);
  });

  it("admits superusers from the operators' network on request", () => {
    const more = renderHba(settings({}), ['10.0.1.0/24']).split('\n');
    const lines = more.filter((line) => line.includes('pgswarm_superuser'));
    expect(lines.map((line) => line.replaceAll(/ +/g, ' '))).to.deep.equal([
      'host all pgswarm_superuser 10.0.1.0/24 scram-sha-256',
      'host all pgswarm_superuser all reject',
    ]);
  });

  it('lets the user override defaults but not managed parameters', () => {
    const parameters = { JIT: 'on', Port: '1', wal_level: 'logical', max_wal_senders: '3' };
    const text = renderSettings(settings({ parameters }), machine());
    expect(valueOf(text, 'jit')).to.equal("'on'");
    expect(valueOf(text, 'max_wal_senders')).to.equal("'3'");
    expect(valueOf(text, 'port')).to.equal("'5432'");
    expect(valueOf(text, 'wal_level')).to.equal("'logical'");
  });

  it('sets short WAL receiver timeouts only on standbys', () => {
    expect(valueOf(renderRecoveryConfig({ isPrimary: false }), 'wal_receiver_timeout')).to.equal(
      "'5s'",
    );
    const primary = `${renderSettings(settings({}), machine())}${renderRecoveryConfig({ isPrimary: true })}`;
    expect(valueOf(primary, 'wal_receiver_timeout')).to.equal(undefined);
  });

  it('reserves superuser connections unless max_connections is very low', () => {
    const reserved = (parameters: Readonly<Record<string, string>>): string | undefined =>
      valueOf(
        renderSettings(settings({ parameters }), machine()),
        'superuser_reserved_connections',
      );
    expect(reserved({ superuser_reserved_connections: '0' })).to.equal("'3'");
    expect(reserved({ superuser_reserved_connections: '5' })).to.equal("'5'");
    const few = { superuser_reserved_connections: '0', max_connections: '5' };
    expect(reserved(few)).to.equal("'0'");
  });

  it('never lowers wal_level below what a standby needs', () => {
    const text = renderSettings(settings({ parameters: { wal_level: 'minimal' } }), machine());
    expect(valueOf(text, 'wal_level')).to.equal("'replica'");
  });

  const quoted: readonly { readonly value: string; readonly text: string }[] = [
    { value: "it's", text: "'it''s'" },
    { value: 'C:\\path', text: "'C:\\\\path'" },
    { value: "a\nport = '1'", text: "'a\\nport = ''1'''" },
    { value: '', text: "''" },
  ];
  for (const { value, text } of quoted) {
    it(`quotes ${JSON.stringify(value)}, so that it stays one value`, () => {
      const rendered = renderSettings(settings({ parameters: { search_path: value } }), machine());
      expect(valueOf(rendered, 'search_path')).to.equal(text);
    });
  }

  const volumes: readonly { readonly volumeBytes: number; readonly kept: string }[] = [
    { volumeBytes: 0, kept: '1024MB' },
    { volumeBytes: GIGABYTE / 2, kept: '256MB' },
    { volumeBytes: 2 * GIGABYTE, kept: '1024MB' },
    { volumeBytes: 40 * GIGABYTE, kept: '10240MB' },
  ];
  for (const { volumeBytes, kept } of volumes) {
    it(`lets slots keep ${kept} of WAL on a volume of ${volumeBytes / GIGABYTE} GB`, () => {
      const text = renderSettings(settings(), machine({ volumeBytes }));
      expect(valueOf(text, 'max_slot_wal_keep_size')).to.equal(`'${kept}'`);
    });
  }

  it('omits settings that the version does not support', () => {
    const text = renderSettings(settings(), machine({ majorVersion: 15 }));
    expect(valueOf(text, 'allow_alter_system')).to.equal(undefined);
  });
});
