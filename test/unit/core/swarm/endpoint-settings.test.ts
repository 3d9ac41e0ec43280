import { expect } from 'chai';
import {
  renderPgBouncerConfig,
  parsePgBouncerVersion,
} from '../../../../src/core/swarm/endpoint/pgbouncer';
import { type ServerRoutingReport } from '../../../../src/core/swarm/endpoint/route';
import { buildEndpointSettings } from '../../../../src/core/swarm/endpoint/settings';
import { renderHba } from '../../../../src/core/databases/access/hba-file';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { type PostgresCluster } from '../../../../src/core/model/spec/generated';
import { checkSpec } from '../../../../src/core/reconcile/cluster-file/checks';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { running } from '../../../support/world';
import { withDirectAccess } from '../../../support/documents';

const documentWith = (
  spec: Partial<PostgresCluster['spec']>,
  postgres: Partial<PostgresCluster['spec']['postgres']> = {},
): PostgresCluster =>
  withDirectAccess({
    apiVersion: 'pgswarm.dev/v1',
    kind: 'PostgresCluster',
    metadata: { name: 'orders' },
    spec: {
      postgres: { version: 17, ...postgres },
      primary: 'pg1',
      servers: [
        { name: 'pg1', node: { hostname: 'n1' } },
        { name: 'pg2', node: { hostname: 'n2' } },
      ],
      endpoint: {},
      ...spec,
    },
  });
const settingsOf = (spec: Spec): ReturnType<typeof buildEndpointSettings> =>
  buildEndpointSettings(spec, spec.endpoint!);

describe('endpoint settings', () => {
  it('divide max_connections among endpoints and keep a reserve', () => {
    const { connectionsMax } = settingsOf(applySpecDefaults(documentWith({})));
    expect(connectionsMax).to.equal(42);
    const parameters = { max_connections: 500 };
    expect(settingsOf(applySpecDefaults(documentWith({}, { parameters }))).connectionsMax).to.equal(
      242,
    );
  });

  it('include the HBA rules unless all clients are allowed', () => {
    expect(settingsOf(applySpecDefaults(documentWith({})))).not.to.have.property('hba');
    const hba = [
      'local all all scram-sha-256',
      'host app app 10.1.0.0/16   scram-sha-256 # the office',
      'host all all all reject',
    ];
    expect(settingsOf(applySpecDefaults(documentWith({}, { hba }))).hba).to.deep.equal([
      'host "app" "app" 10.1.0.0/16 scram-sha-256',
      'host all all 0.0.0.0/0 reject',
      'host all all ::/0 reject',
    ]);
  });

  it('are rejected for port conflicts and unsupported HBA rules', () => {
    const document = documentWith(
      { endpoint: { port: 5432, readOnlyPort: 5432 } },
      { hba: ['host all +staff all scram-sha-256'] },
    );
    expect(checkSpec(document).map(({ path }) => path)).to.deep.equal([
      'spec.endpoint.port',
      'spec.endpoint.readOnlyPort',
      'spec.endpoint.readOnlyPort',
      'spec.postgres.hba[0]',
    ]);
  });
});

describe('endpoint ports', () => {
  it('are rejected if another cluster uses them', () => {
    const other = applySpecDefaults(documentWith({ endpoint: { readOnlyPort: 6433 } }));
    const others = [{ ...other, cluster: 'invoices', subnet: '10.0.201.0/24' }];
    const mine = documentWith({
      servers: [{ name: 'pg1', node: { hostname: 'n2' }, port: 6433 }],
    });
    const found = checkSpec(mine, others).map(({ path, message }) => `${path}: ${message}`);
    expect(found).to.include.members([
      'spec.endpoint.port: port 6432 on this node is already used by the endpoint for cluster invoices',
      'spec.servers[0].port: port 6433 on this node is already used by the endpoint for cluster invoices',
    ]);
  });
});

describe('pg_hba.conf with endpoints', () => {
  const settings = {
    parameters: {},
    hba: ['host all all 10.1.0.0/16 scram-sha-256'],
    subnet: '10.0.200.0/24',
    database: 'app',
    owner: 'app',
    archive: { compression: 'zstd', timeoutMs: 0 },
    retention: { keep: null, maxAgeMs: null },
  } as const;
  const linesOf = (text: string): readonly string[] =>
    text.split('\n').map((line) => line.replaceAll(/\s+/g, ' ').trim());

  it("admits password lookups, but no client, from the cluster's network", () => {
    const endpoint = { pooling: 'session', clientsMax: 10, connectionsMax: 5 } as const;
    const plain = linesOf(renderHba(settings));
    const more = linesOf(renderHba({ ...settings, endpoint })).filter(
      (line) => !plain.includes(line),
    );
    expect(more).to.deep.equal([
      'host postgres +pgswarm_endpoint 10.0.200.0/24 scram-sha-256',
      'host app +pgswarm_endpoint 10.0.200.0/24 scram-sha-256',
      'host all +pgswarm_endpoint all reject',
    ]);
  });
});

describe('the configuration of PgBouncer', () => {
  const to = (address: string): ServerRoutingReport => ({
    server: 'pg1',
    term: 1,
    serves: 'writes',
    isEnding: false,
    address,
    port: 5432,
    servers: ['pg1'],
    database: 'app',
    settings: { pooling: 'transaction', clientsMax: 1000, connectionsMax: 28 },
  });
  const files = {
    directory: '/run/x',
    users: '/run/x/users.txt',
    hba: '/run/x/hba.conf',
    tls: null,
  };
  const machine = {
    port: 5432,
    role: 'pgswarm_endpoint_1',
    files,
    version: [1, 24],
    lookupDatabase: 'lookup',
    peerId: 1,
  } as const;

  it("names the route's server", () => {
    const text = renderPgBouncerConfig([to('10.0.0.5')], machine);
    expect(text).to.include('* = host=10.0.0.5 port=5432\n');
    expect(text).to.include('pool_mode = transaction\n');
    expect(text).to.include('max_client_conn = 1002\n');
    expect(text).to.include('default_pool_size = 28\n');
  });

  it('detects dead peers without a timeout that slow readers would hit', () => {
    expect(renderPgBouncerConfig([], machine).match(/^tcp_.*/gm)).to.deep.equal([
      'tcp_keepalive = 1',
      'tcp_keepidle = 5',
      'tcp_keepintvl = 2',
      'tcp_keepcnt = 3',
    ]);
    const { endpoint } = applySpecDefaults(documentWith({}));
    const { services } = running({ endpoint: endpoint! }).observation.swarm!;
    expect(services.find(({ name }) => name.endsWith('_rw'))).to.have.deep.nested.property(
      'spec.TaskTemplate.ContainerSpec.Sysctls',
      { 'net.ipv4.tcp_retries2': '5' },
    );
  });

  it('uses a placeholder until a server is known', () => {
    expect(renderPgBouncerConfig([], machine)).to.include('* = host=127.0.0.1 port=1\n');
  });

  it('omits settings that the installed version does not support', () => {
    expect(parsePgBouncerVersion('PgBouncer 1.18.0\nlibevent 2.1.12')).to.deep.equal([1, 18]);
    const roles = new Map([['web', 5]]);
    const limits = { databases: new Map([['app', 3]]), overLimit: ['app'], roles, peers: [] };
    const newer = /server_lifetime|max_user_connections/g;
    expect(renderPgBouncerConfig([], { ...machine, version: [1, 23] }, limits)).not.to.match(newer);
    expect(renderPgBouncerConfig([], machine, limits).match(newer)).to.have.length(2);
  });
});
