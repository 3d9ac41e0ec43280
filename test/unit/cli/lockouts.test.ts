/** The sessions that `plan` names before a change of the access rules. */
import { expect } from 'chai';
import { findBypassingClients, forecastLockouts } from '../../../src/cli/lockouts';
import { type CliOutput } from '../../../src/cli/text/output';
import { type CliPorts, type OperatorClient } from '../../../src/cli/ports';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { resolveClients, type ClientGroup } from '../../../src/core/swarm/endpoint/clients';
import { judgeLogin } from '../../../src/core/databases/access/hba-admission';
import { PROTOCOL_0_6_0 } from '../../../src/core/model/protocol';
import { type Spec } from '../../../src/core/model/spec/spec';
import { portsOf, world } from '../../support/cli-ports';
import { running, spec, withReport } from '../../support/world';

const ALLOW = 'host all all all scram-sha-256';
const WEB = { role: 'web', database: 'shop', address: '10.1.2.3', isEncrypted: false };
const GROUP: ClientGroup = { ...WEB, isThroughEndpoint: true, count: 2 };
const withHba = (...hba: string[]): Spec => spec({ postgres: { ...spec().postgres, hba } });

describe('the verdict on a login', () => {
  for (const [hba, expected] of [
    [[], 'rejected'],
    [['host shop web 10.1.0.0/16 scram-sha-256'], 'admitted'],
    [['host shop web 10.1.0.0 255.255.0.0 scram-sha-256'], 'admitted'],
    [['host shop web 10.2.0.0/16 scram-sha-256'], 'rejected'],
    [['host all all ::/0 scram-sha-256', 'local all all peer'], 'rejected'],
    [['hostssl all all all scram-sha-256'], 'rejected'],
    [['host all "all" all scram-sha-256'], 'rejected'],
    [['host all ada,web all reject', ALLOW], 'rejected'],
    [['host all +staff all reject', ALLOW], 'unknown'],
    [['host all +staff all scram-sha-256', ALLOW], 'admitted'],
    [['host all all .example.com scram-sha-256'], 'unknown'],
  ] as const) {
    it(`is ${expected} for: ${hba.join('; ')}`, () => {
      expect(judgeLogin(hba, WEB)).to.equal(expected);
    });
  }
});

describe("a server's clients", () => {
  const here = { server: 'pg1', proxySubnet: '10.9.0.0/24' };
  const status = { kind: 'rw', node: 'n1', servers: ['pg1'] } as const;
  const from = (address: string, port: number) => ({ ...WEB, address, port });

  it('have their own addresses behind a proxy, or none if the proxy did not answer', () => {
    const sessions = [from('10.9.0.2', 1), from('10.9.0.2', 2), from('10.9.0.3', 1)];
    const clients = [1, 2].map((port) => ({ address: WEB.address, via: `10.9.0.2:${port}` }));
    expect(resolveClients(sessions, [{ status, clients }], here).groups).to.deep.equal([
      GROUP,
      { ...GROUP, address: null, count: 1 },
    ]);
  });

  it("replace a pooler's connections, and do not count for another server", () => {
    const peer = { id: 1, address: '10.0.200.7', port: 5432 };
    const endpoints = [
      { status: { ...status, peer }, clients: [GROUP] },
      { status: { ...status, peer, servers: ['pg2'] }, clients: [GROUP] },
      { status: { ...status, peer, node: 'n2' }, clients: null },
    ];
    expect(resolveClients([from(peer.address, 1)], endpoints, here)).to.deep.equal({
      groups: [GROUP],
      unread: ['the endpoint on n2'],
    });
  });
});

describe('the forecast of lockouts', () => {
  async function portsWith(clients: OperatorClient['clients']): Promise<CliPorts> {
    const ports = portsOf(await world(running()), {} as CliOutput);
    const access = ports.connect();
    const attachedTo = () => Promise.resolve(['shop_web']);
    return {
      ...ports,
      connect: () => ({ ...access, attachedTo, operator: { ...access.operator, clients } }),
    };
  }
  const forecast = async (after: Spec, clients: OperatorClient['clients']) =>
    await forecastLockouts(await portsWith(clients), spec(), after, []);
  const answer = () => Promise.resolve({ groups: [GROUP], unread: [] });
  const fail = () => Promise.reject(new Error('timeout'));

  it('names the sessions of all servers that the rules or the TLS mode reject', async () => {
    const sessions =
      'will lock out 4 sessions of role "web" in database "shop" from 10.1.2.3 (through an endpoint, without TLS)';
    expect(await forecast(withHba('host all ada all scram-sha-256'), answer)).to.deep.equal([
      `postgres.hba ${sessions}`,
    ]);
    expect(await forecast(spec({ tls: { mode: 'required' } }), answer)).to.deep.equal([
      `tls.mode ${sessions}`,
    ]);
    expect(await forecast(withHba('host all web all scram-sha-256'), answer)).to.deep.equal([]);
  });

  it("says if the rules reject pgswarm psql, which connects from the operators' network", async () => {
    const ports = await portsWith(() => Promise.resolve({ groups: [], unread: [] }));
    const networks = [
      {
        ...running().observation.swarm!.networks[0]!,
        name: 'pgswarm_control',
        subnets: ['10.0.1.0/24'],
      },
    ];
    const forecastFor = async (range: string): Promise<readonly string[]> => {
      const after = withHba(`host all all ${range} scram-sha-256`);
      return await forecastLockouts(ports, withHba(ALLOW), after, networks);
    };
    expect(await forecastFor('192.168.0.0/24')).to.deep.equal([
      'postgres.hba will lock out pgswarm psql, unless you add --superuser, because it connects from 10.0.1.0/24',
    ]);
    expect(await forecastFor('10.0.0.0/8')).to.deep.equal([]);
  });

  it('says so if the sessions cannot be read, unless the rules are unchanged', async () => {
    expect(await forecast(withHba('host all web all scram-sha-256'), fail)).to.deep.equal([
      'it is unknown whether this change locks out the clients of pg1 (timeout), pg2 (timeout)',
    ]);
    expect(await forecast(spec(), fail)).to.deep.equal([]);
  });

  it('names the applications on the private network until every server is upgraded', async () => {
    const ports = await portsWith(answer);
    const endpoint = {
      pooling: 'none',
      port: 6432,
      readOnlyPort: null,
      clientsMax: 9,
      networks: [],
    } as const;
    const find = async (protocol: number, ...hba: string[]): Promise<string | null> => {
      const current = withReport(running(), 'pg1', { protocol: PROTOCOL_0_6_0 });
      const situation = withReport(current, 'pg2', { protocol });
      const view = buildClusterView(situation, situation.state!);
      return await findBypassingClients(ports, view, { ...withHba(...hba), endpoint });
    };
    const narrow = 'host all web all scram-sha-256';
    const restoring = `host all all ${spec().network.subnet} scram-sha-256`;
    expect(await find(19, narrow)).to.include('bypass postgres.hba: shop_web.');
    expect(await find(PROTOCOL_0_6_0, narrow)).to.equal(null);
    expect(await find(19, restoring, narrow)).to.equal(null);
    expect(await find(19, ALLOW)).to.equal(null);
  });
});
