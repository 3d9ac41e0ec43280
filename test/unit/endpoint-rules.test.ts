/**
 * Endpoints are created after initialization and updated one at a time, without blocking the
 * servers.
 */
import { expect } from 'chai';
import { decide, RULES } from '../../src/core/decide';
import { type ClusterSnapshot } from '../../src/core/situation';
import { type EndpointSpec } from '../../src/core/spec/spec';
import { type DesiredServiceSpec } from '../../src/core/steps';
import { running, settle, withReport, withSpec, withSwarm } from '../support/world';

const endpoint: EndpointSpec = {
  port: 6432,
  readOnlyPort: 6433,
  pooling: 'session',
  clientsMax: 1000,
};
const with_ = running({ endpoint });
const { networks, secrets, services, tasks } = with_.observation.swarm!;
const ENDPOINTS = [
  'pgswarm-orders-pg1_ro',
  'pgswarm-orders-pg1_rw',
  'pgswarm-orders-pg2_ro',
  'pgswarm-orders-pg2_rw',
];

/** Simulates a manual edit of the service. */
const edited = (name: string, change: (spec: string) => string): ClusterSnapshot =>
  withSwarm(with_, {
    services: services.map((service) =>
      service.name === name
        ? { ...service, spec: JSON.parse(change(JSON.stringify(service.spec))) as unknown }
        : service,
    ),
  });

const CASES: readonly {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string;
  readonly because?: RegExp;
}[] = [
  { name: 'one endpoint exists per node and port', situation: with_, rule: 'steady' },
  {
    name: 'a server runs an earlier version',
    situation: withReport(with_, 'pg2', { protocol: 3 }),
    rule: 'endpoint-too-old',
    because: /^pg2 runs an earlier version.*pgswarm upgrade orders$/,
  },
  {
    name: 'the application network is missing',
    situation: withSwarm(with_, {
      networks: networks.filter(({ name }) => name !== 'pgswarm-orders_apps'),
    }),
    rule: 'endpoint-network-create',
  },
  {
    name: 'the secret is missing',
    situation: withSwarm(with_, {
      secrets: secrets.filter(({ name }) => !name.startsWith('pgswarm.orders.endpoint.')),
    }),
    rule: 'endpoint-secret-create',
  },
  {
    name: 'a service was removed manually',
    situation: withSwarm(with_, {
      services: services.filter(({ name }) => name !== 'pgswarm-orders-pg2_rw'),
    }),
    rule: 'endpoint-create',
    because: /^missing endpoint services: pgswarm-orders-pg2_rw$/,
  },
  {
    name: 'the port changed',
    situation: withSpec(with_, { endpoint: { ...endpoint, port: 6000 } }),
    rule: 'endpoint-update',
    because: /^pgswarm-orders-pg1_rw differs from the spec: port 5432 PublishedPort 6432 → 6000$/,
  },
  {
    name: 'an endpoint is not running',
    situation: withSwarm(with_, {
      tasks: tasks.map((task) =>
        task.service === 'pgswarm-orders-pg1_rw'
          ? { ...task, state: 'rejected', error: 'port is already allocated' }
          : task,
      ),
    }),
    rule: 'endpoint-waits',
    because: /^pgswarm-orders-pg1_rw is not running: port is already allocated$/,
  },
  {
    name: 'a node that does not exist',
    situation: withSpec(with_, { endpoint: { ...endpoint, nodes: [{ hostname: 'edge9' }] } }),
    rule: 'endpoint-node-unresolved',
    because: /^No Swarm node has the host name edge9/,
  },
  {
    name: 'the endpoint was removed from the spec',
    situation: { ...with_, record: running().record },
    rule: 'service-remove',
  },
];

describe('endpoints', () => {
  for (const { name, situation, rule, because } of CASES) {
    it(`${rule}: ${name}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal(rule);
      if (because !== undefined) expect(decision.because).to.match(because);
    });
  }

  it('have a case for every rule', () => {
    const ids = RULES.filter(({ section }) => section === 'endpoints').map(({ id }) => id);
    expect(ids.filter((id) => !CASES.some(({ rule }) => rule === id))).to.deep.equal([]);
  });

  it('are created after the first primary and removed when no longer declared', () => {
    const names = (situation: ClusterSnapshot): readonly string[] =>
      situation.observation
        .swarm!.services.map(({ name }) => name)
        .filter((name) => name.includes('_'))
        .toSorted();
    expect(names(with_)).to.deep.equal(ENDPOINTS);
    const without = settle({ ...with_, record: running().record }).situation;
    expect(names(without)).to.deep.equal([]);
    expect(decide(without).rule).to.equal('steady');
  });

  it('are not restarted while their server list contains a current server', () => {
    const pg3 = { name: 'pg3', node: { hostname: 'n3' }, port: 5432 };
    const servers = [...with_.record.spec.servers, pg3];
    const grown = settle(withSpec(with_, { servers })).situation;
    const listOf = (name: string): unknown => {
      const service = grown.observation.swarm!.services.find((each) => each.name === name);
      const { ContainerSpec } = (service!.spec as DesiredServiceSpec).TaskTemplate;
      return (ContainerSpec['Env'] as readonly string[]).at(-1);
    };
    expect(listOf('pgswarm-orders-pg1_rw')).to.equal('PGSWARM_SERVERS=pg1,pg2');
    expect(listOf('pgswarm-orders-pg3_rw')).to.equal('PGSWARM_SERVERS=pg1,pg2,pg3');
    const strange = edited('pgswarm-orders-pg1_rw', (text) =>
      text.replace('PGSWARM_SERVERS=pg1,pg2', 'PGSWARM_SERVERS=pg8,pg9'),
    );
    expect(decide(strange).rule).to.equal('endpoint-update');
  });
});
