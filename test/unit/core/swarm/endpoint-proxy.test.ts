/** The decisions behind `pooling: none`. */
import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { checkEndpointSpec } from '../../../../src/core/swarm/endpoint/checks';
import {
  hasSlots,
  isSupportedHaproxy,
  SLOT_COUNT,
} from '../../../../src/core/swarm/endpoint/haproxy';
import { deriveProxyAccess } from '../../../../src/core/swarm/endpoint/proxy-access';
import { renderHba } from '../../../../src/core/databases/access/hba-file';
import { type Assignment } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type EndpointSpec } from '../../../../src/core/model/spec/spec';
import { createProxyReporter } from '../../../../src/instance/endpoint-report';
import { round, running, settle, spec, withReport, withSpec } from '../../../support/world';

const none: EndpointSpec = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'none',
  clientsMax: 500,
  networks: [],
};
const session: EndpointSpec = { ...none, pooling: 'session' };
const postgres = { ...spec().postgres, hba: ['host all all all scram-sha-256'] };
const transparent = running({ endpoint: none, postgres });
const PROXY_NETWORK = 'pgswarm-orders_proxy';

function assignmentOf(situation: ClusterSnapshot): Assignment {
  const view = buildClusterView(situation, situation.state!);
  return buildAssignment(view, view.servers[0]!);
}

const servicesWith = ({ observation }: ClusterSnapshot, text: string): readonly string[] =>
  observation
    .swarm!.services.filter((service) => JSON.stringify(service.spec).includes(text))
    .map(({ name }) => name.replace('pgswarm-orders-', ''));

describe('access rules for a transparent endpoint', () => {
  it('admits ranges at the proxy and leaves the rest to PostgreSQL', () => {
    expect(
      deriveProxyAccess([
        'host all all 10.1.2.3/16 reject',
        'hostssl shop +staff,"a b" 10.0.0.0 255.0.0.0 ldap ldapserver=x # comment',
        'host all all ::/0 scram-sha-256',
      ]),
    ).to.deep.equal({
      access: {
        ranges: { '0.0.0.0/0': false, '10.0.0.0/8': true, '10.1.0.0/16': false },
        rules: [
          {
            type: 'hostssl',
            databases: 'shop',
            users: '+staff,"a b"',
            method: 'ldap ldapserver=x',
          },
        ],
      },
    });
  });

  it('accepts a line that makes no difference', () => {
    const hba = ['host app app 10.0.0.0/8 scram-sha-256', 'host all all all scram-sha-256'];
    expect(deriveProxyAccess(hba)).to.have.property('access');
  });

  for (const [line, problem] of [
    ['host all web 10.0.0.0/8 reject', 'from 10.0.0.0/8 and from other addresses have different'],
    ['host all all samenet reject', 'its address is not an IP range'],
    ['host all all "all" reject', 'its address is not an IP range'],
    ['host all all 10.0.0.0 255.0.255.0 reject', 'its address is not an IP range'],
    ['hostssl all all all ident', "ident authentication depends on the client's address"],
  ] as const) {
    it(`rejects a file with: ${line}`, () => {
      const hba = ['local all all peer', line, 'host all all all scram-sha-256'];
      const findings = checkEndpointSpec({ endpoint: { pooling: 'none' }, postgres: { hba } });
      expect(findings.map(({ path }) => path)).to.deep.equal(['spec.postgres.hba[1]']);
      expect(findings[0]?.message).to.include(problem);
    });
  }

  it('rejects proxied clients after the pooling mode has changed', () => {
    const { settings } = assignmentOf(running({ endpoint: session }));
    const lines = renderHba(settings, [], '10.9.0.0/24').split('\n');
    const proxied = lines.filter((line) => line.includes('10.9.0.0/24'));
    expect(proxied.map((line) => line.split(/ +/).at(-1))).to.deep.equal(['reject']);
  });

  it('offers the server to proxies only while PostgreSQL has their rules', () => {
    const report = createProxyReporter(() => '10.9.0.4');
    const offer = { address: '10.9.0.4', ranges: { '0.0.0.0/0': true } };
    const pooled = assignmentOf(running({ endpoint: session })).settings;
    const sequence = [null, assignmentOf(transparent).settings, null, pooled];
    expect(sequence.map((each) => report(each, undefined))).to.deep.equal([
      undefined,
      offer,
      offer,
      undefined,
    ]);
  });

  it('admits only the addresses of both the old and the new rules until the new ones are loaded', () => {
    const { settings } = assignmentOf(transparent);
    const admitting = (ranges: Record<string, boolean>): typeof settings => ({
      ...settings,
      endpoint: { ...settings.endpoint!, proxy: { ranges, rules: [] } },
    });
    const before = { '0.0.0.0/0': true, '10.1.2.0/24': false };
    const after = { '0.0.0.0/0': false, '10.1.0.0/16': true };
    const report = createProxyReporter(() => '10.9.0.4');
    expect(report(admitting(before), admitting(after))).to.eql({
      address: '10.9.0.4',
      ranges: { '0.0.0.0/0': false, '10.1.0.0/16': true, '10.1.2.0/24': false },
      isNarrowed: true,
    });
    const unchanged = { address: '10.9.0.4', ranges: after };
    expect(report(admitting(after), admitting(after))).to.eql(unchanged);
    expect(report(admitting(after), admitting({ '0.0.0.0/0': true }))).to.eql(unchanged);
  });
});

describe('deploying a transparent endpoint', () => {
  it('attaches servers and endpoints to the proxy network', () => {
    expect(decide(transparent).rule).to.equal('steady');
    expect(servicesWith(transparent, PROXY_NETWORK)).to.have.members([
      'pg1',
      'pg2',
      'pg1_rw',
      'pg2_rw',
    ]);
  });

  it("puts the endpoints' names into the servers' certificates", () => {
    expect(assignmentOf(transparent).names).to.include.members(['orders', 'orders-ro', 'n1', 'n2']);
    expect(assignmentOf(running({ endpoint: session })).names).not.to.include('n2');
  });

  it('replaces PgBouncer only after all servers have joined the proxy network', () => {
    let situation = withSpec(running({ endpoint: session }), { endpoint: none });
    for (let count = 0; count < 100; count += 1) {
      situation = round(situation).situation;
      if (servicesWith(situation, 'PGSWARM_PROXY_CLIENTS=500').length > 0) break;
    }
    expect(servicesWith(situation, 'PGSWARM_PROXY_CLIENTS=500')).to.have.length(1);
    expect(servicesWith(situation, 'PGSWARM_PROXY_SUBNET')).to.have.members(['pg1', 'pg2']);
  });

  it('returns to PgBouncer without restarting the servers', () => {
    const { situation } = settle(withSpec(transparent, { endpoint: session }));
    expect(servicesWith(situation, 'PGSWARM_PROXY_CLIENTS')).to.deep.equal([]);
    expect(situation.state?.term).to.equal(transparent.state?.term);
  });

  it('serves proxied clients until the last HAProxy has been replaced', () => {
    const seen = new Set<string>();
    settle(withSpec(transparent, { endpoint: session }), (situation) => {
      const { settings, names } = assignmentOf(situation);
      const proxies = servicesWith(situation, 'PGSWARM_PROXY_CLIENTS').length;
      seen.add([proxies, 'proxy' in settings.endpoint!, names?.includes('orders')].join());
    });
    expect([...seen]).to.deep.equal(['2,true,true', '1,true,true', '0,false,false']);
  });

  it('serves proxied clients while a replaced HAProxy is still in contact', () => {
    const hasRules = (more: { readonly waitedMs?: number }): boolean => {
      const load = { clients: 0, waiting: 0, connections: 0, ...more };
      const endpoints = [{ kind: 'ro', node: 'n2', servers: ['pg2'], load }] as const;
      const situation = withReport(running({ endpoint: session }), 'pg2', { endpoints });
      return 'proxy' in assignmentOf(situation).settings.endpoint!;
    };
    expect([hasRules({}), hasRules({ waitedMs: 0 })]).to.deep.equal([true, false]);
  });
});

describe("HAProxy's output", () => {
  it('confirms a route only if exactly its slots are enabled', () => {
    const output = (...states: readonly number[]): string =>
      [
        '1\n# be_id be_name srv_name srv_addr srv_admin_state srv_port',
        ...Array.from(
          { length: SLOT_COUNT },
          (_, at) => `3 postgres s${at} 10.0.0.2 ${states[at] ?? 5} 5432`,
        ),
      ].join('\n');
    const slots = new Map([[0, { server: 'pg1', address: '10.0.0.2', port: 5432 }]]);
    const outputs = [output(4), output(12), output(5), output(4, 4), ''];
    expect(outputs.map((each) => hasSlots(each, slots, false))).to.deep.equal([
      true,
      false,
      false,
      false,
      false,
    ]);
    expect(hasSlots(output(12), slots, true)).to.equal(true);
  });

  it('identifies supported versions', () => {
    const texts = ['HA-Proxy version 2.2.9', 'HAProxy version 2.4.0', 'HAProxy version 3.0.11', ''];
    expect(texts.map(isSupportedHaproxy)).to.deep.equal([false, true, true, false]);
  });
});
