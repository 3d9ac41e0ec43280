/** The spec fields that let existing applications keep their connection settings. */
import { expect } from 'chai';
import { CONNECTION_FORMATS } from '../../../../src/cli/text/connection-formats';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { type ObservedNetworkNames } from '../../../../src/core/model/observation';
import { buildRolePrivilegeStatements } from '../../../../src/core/databases/declared';
import { renderHba } from '../../../../src/core/databases/access/hba-file';
import { extendHbaToSecondLogins } from '../../../../src/core/databases/access/login-hba';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  checkAccessAllowlists,
  checkAllowlists,
} from '../../../../src/core/reconcile/cluster-file/allowlists';
import { restrictions } from '../../../support/restrictions';
import { checkSpec } from '../../../../src/core/reconcile/cluster-file/checks';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { type PostgresCluster } from '../../../../src/core/model/spec/generated';
import { resolveJoinedNetworks } from '../../../../src/core/swarm/services/joined-networks';
import { document } from '../../../support/documents';
import { running, withSpec, withState, withSwarm } from '../../../support/world';

const problemsOf = (changes: Partial<PostgresCluster['spec']>): readonly string[] =>
  checkSpec(document(changes))
    .filter(({ path }) => /endpoint|networkSuperuser|roles/.test(path))
    .map(({ severity, path }) => `${severity} ${path}`);
const assignmentOf = (situation: ClusterSnapshot) =>
  findAssignment(buildClusterView(situation, situation.state!), 'pg1')!;

describe('endpoint.networks', () => {
  const endpoint = {
    port: 6432,
    readOnlyPort: null,
    pooling: 'none',
    clientsMax: 9,
    networks: [],
  } as const;
  const backend = { name: 'backend', aliases: ['db'], readOnlyAliases: [] };
  const plain = running({ endpoint });
  const wanted = withSpec(plain, { endpoint: { ...endpoint, networks: [backend] } });
  const network = { id: 'net1', name: 'backend', cluster: null, driver: 'overlay', subnets: [] };
  const existing = withSwarm(wanted, { networks: [...plain.observation.swarm!.networks, network] });
  const OLD = { service: 'shop_postgres', network: 'net1', names: ['shop_postgres', 'DB'] };

  const resolve = (situation: ClusterSnapshot, networkNames?: readonly ObservedNetworkNames[]) => {
    const swarm = { ...situation.observation.swarm!, ...(networkNames && { networkNames }) };
    const { networks, problems } = resolveJoinedNetworks(situation.record.spec, swarm);
    return [networks, problems.map(({ reason }) => reason)];
  };

  it('are not joined while they are missing, unchecked, or have a service with the alias', () => {
    expect(resolve(wanted, [])).to.deep.equal([[], ['NetworkMissing']]);
    expect(resolve(existing)).to.deep.equal([[], ['JoiningNetworks']]);
    expect(resolve(existing, [OLD])).to.deep.equal([[], ['AliasInUse']]);
  });

  it('are joined if the alias is used only on a different network', () => {
    expect(resolve(existing, [{ ...OLD, network: 'net2' }])).to.deep.equal([[backend], []]);
  });

  it('keep their alias if the old service returns', () => {
    const { desired } = buildClusterView(
      withSwarm(existing, { networkNames: [] }),
      existing.state!,
    );
    const services = desired!.endpoints!.services.map(({ name, spec }) => ({
      id: name,
      name,
      version: 1,
      spec,
    }));
    const own = { service: services[0]!.name, network: 'net1', names: ['db'] };
    const joined = withSwarm(existing, { services });
    expect(resolve(joined, [own])).to.deep.equal([[backend], []]);
    expect(resolve(joined, [own, OLD])).to.deep.equal([[backend], ['AliasInUse']]);
  });

  it("add their aliases to the servers' certificates, as does tls.names", () => {
    const { names } = assignmentOf(
      withSpec(wanted, { tls: { mode: 'offered', names: ['db.example.com'] } }),
    );
    expect(names).to.include.members(['db', 'db.example.com']);
  });

  it('are validated', () => {
    const networks = [
      { name: 'pgswarm-billing' },
      { name: 'a', aliases: ['PG1'] },
      { name: 'a' },
      { name: 'b', readOnlyAliases: ['ro'] },
      { name: 'c', aliases: ['db'] },
    ];
    expect(problemsOf({ endpoint: { networks } })).to.have.members(
      ['[0].name', '[1].aliases', '[2].name', '[3].readOnlyAliases'].map(
        (field) => `error spec.endpoint.networks${field}`,
      ),
    );
  });
});

describe('endpoint.drainTimeout', () => {
  it('must leave half of the switchover timeout', () => {
    const endpoint = { drainTimeout: '6s' };
    expect(problemsOf({ endpoint })).to.deep.equal(['error spec.endpoint.drainTimeout']);
    expect(problemsOf({ endpoint, switchover: { timeout: '12s' } })).to.deep.equal([]);
  });
});

describe('superuser access', () => {
  const postgres = { version: 17, networkSuperuser: { passwordSecret: 'su' } } as const;
  const REJECTED = /^host +all +postgres +all +reject$/m;

  it('over the network needs the opt-in, and causes a warning', () => {
    const { roles = [] } = applySpecDefaults(document({ postgres }));
    expect(roles.map(({ name, passwordSecret }) => [name, passwordSecret])).to.deep.equal([
      ['postgres', 'su'],
    ]);
    expect(renderHba(assignmentOf(running()).settings)).to.match(REJECTED);
    expect(renderHba(assignmentOf(withSpec(running(), { roles })).settings)).not.to.match(REJECTED);
    expect(problemsOf({ postgres })).to.deep.equal(['warning spec.postgres.networkSuperuser']);
  });

  it('and networks need an allowlist in files from Git', () => {
    const spec = {
      postgres: { ...postgres, version: 15 },
      roles: [{ name: 'admin', attributes: ['createrole'] }],
      endpoint: { networks: [{ name: 'backend' }] },
    } as const;
    const refused = (allowed: Parameters<typeof restrictions>[0]): readonly string[] =>
      [
        ...checkAllowlists(spec, restrictions(allowed)),
        ...checkAccessAllowlists(spec, 'orders', restrictions(allowed)),
      ].map(({ path }) => path);
    expect(refused({ superuser: 'billing' })).to.deep.equal([
      'spec.postgres.networkSuperuser.passwordSecret',
      'spec.endpoint.networks[0].name',
      'spec.postgres.networkSuperuser',
      'spec.roles[0].attributes',
    ]);
    expect(refused({ superuser: 'ord*', secrets: 'su', networks: 'back*' })).to.deep.equal([]);
  });
});

describe('roles[].attributes', () => {
  it('are granted, and revoked only if pgswarm granted them', () => {
    const [role] = applySpecDefaults(
      document({ roles: [{ name: 'web', attributes: ['bypassrls'] }] }),
    ).roles!;
    const observed = {
      ...{ name: 'web', canLogin: true, connectionLimit: -1, memberOf: [] },
      ...{ canCreateDatabases: true, canCreateRoles: true },
      settings: ['pgswarm.given={"createdb":true}'],
    };
    expect(buildRolePrivilegeStatements(role!, observed)).to.deep.equal([
      'alter role "web" bypassrls',
      'alter role "web" nocreatedb',
      `alter role "web" set pgswarm.given = '{"memberOf":[],"settings":[],"bypassrls":true}'`,
    ]);
  });
});

describe('hba rules after a password rotation', () => {
  it('are repeated for the second login where they would miss it', () => {
    const added = (line: string): readonly string[] =>
      extendHbaToSecondLogins([line], ['web']).slice(1);
    expect(added('host a,b other,"web" 10.0.0.0 255.0.0.0 reject # x')).to.deep.equal([
      'host a,b "web_2" 10.0.0.0 255.0.0.0 reject',
    ]);
    expect(added('hostssl sameuser all all scram-sha-256')).to.deep.equal([
      'hostssl "web" "web_2" all scram-sha-256',
    ]);
    for (const line of ['host all all all reject', 'host web other all reject', '# web', '']) {
      expect(added(line)).to.deep.equal([]);
    }
  });

  it('reach the servers', () => {
    const cluster = running();
    const postgres = { ...cluster.record.spec.postgres, hba: ['host all app all reject'] };
    const logins = { app: { number: 1, isOverlapping: true } };
    expect(
      assignmentOf(withState(withSpec(cluster, { postgres }), { logins })).settings.hba,
    ).to.deep.equal(['host all app all reject', 'host all "app_2" all reject']);
  });
});

describe('connection settings with a CA file', () => {
  it('make each driver verify the server', () => {
    const parts = {
      owner: 'app',
      password: null,
      database: 'app',
      role: 'rw',
      hosts: ['db:5432'],
      isOneAddress: true,
      tls: { sslmode: 'verify-full', sslrootcert: '/etc/my ca.pem' },
    } as const;
    const { uri, env, jdbc, npgsql, django } = CONNECTION_FORMATS;
    expect(uri(parts)).to.equal(
      'postgresql://app@db:5432/app?sslmode=verify-full&sslrootcert=/etc/my%20ca.pem',
    );
    expect(env(parts)).to.include('PGSSLMODE=verify-full\nPGSSLROOTCERT=/etc/my ca.pem');
    expect(jdbc(parts)).to.include('sslmode=verify-full&sslrootcert=%2Fetc%2Fmy+ca.pem');
    expect(npgsql(parts)).to.include('SSL Mode=VerifyFull;Root Certificate="/etc/my ca.pem"');
    expect(django(parts)).to.include("{'sslmode': 'verify-full', 'sslrootcert': '/etc/my ca.pem'}");
  });
});
