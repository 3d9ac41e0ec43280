import { expect } from 'chai';
import { checkSpec } from '../../../../src/core/reconcile/cluster-file/checks';
import { type ExistingCluster } from '../../../../src/core/model/spec/existing-clusters';
import { decide } from '../../../../src/core/reconcile/decide';
import {
  findFreeSubnet,
  EMPTY_VALIDATION_CONTEXT,
  chooseClusterSubnet,
  listUsedSubnets,
} from '../../../../src/core/reconcile/cluster-file/free-subnet';
import { type ObservedNetwork } from '../../../../src/core/model/observation';
import { document } from '../../../support/documents';
import { node } from '../../../support/swarm-objects';
import { empty, running, settle, withSwarm } from '../../../support/world';

const network = (name: string, subnet: string, driver = 'overlay'): ObservedNetwork => ({
  ...{ id: name, name, cluster: null, driver },
  subnets: subnet === '' ? [] : [subnet],
});

const around = (...networks: readonly ObservedNetwork[]) => ({ nodes: [], networks });
const orders: ExistingCluster = { cluster: 'orders', subnet: '10.0.200.0/24' };

const found = (
  ...[others, networks]: [readonly ExistingCluster[], readonly ObservedNetwork[]]
): readonly string[] =>
  checkSpec(document(), others, around(...networks)).map(
    ({ path, message, hint }) => `${path}: ${message} → ${hint}`,
  );

describe('a subnet conflict', () => {
  for (const driver of ['overlay', 'bridge']) {
    it(`names the ${driver} network and suggests a free subnet`, () => {
      expect(found([], [network('shop_default', '10.0.200.128/25', driver)])).to.deep.equal([
        'spec.network.subnet: 10.0.200.0/24 overlaps 10.0.200.128/25, the subnet used by Docker network shop_default → choose an unused private range, such as 10.0.201.0/24',
      ]);
    });
  }

  const sound: Readonly<Record<string, [readonly ExistingCluster[], readonly ObservedNetwork[]]>> =
    {
      "for the cluster's own network": [[], [network('pgswarm-orders', '10.0.200.0/24')]],
      'for a cluster that already uses the subnet': [[orders], [network('shop', '10.0.200.0/24')]],
      'for networks that do not overlap': [
        [],
        [network('shop', '10.0.1.0/24'), network('six', 'fd00::/64')],
      ],
    };
  for (const [name, neighbours] of Object.entries(sound)) {
    it(`is not reported ${name}`, () => expect(found(...neighbours)).to.deep.equal([]));
  }

  it('with another cluster is reported once', () => {
    const ledger = { cluster: 'ledger', subnet: '10.0.200.0/24' };
    const findings = found([ledger], [network('pgswarm-ledger', '10.0.200.0/24')]);
    expect(findings).to.have.length(1);
    expect(findings[0]).to.include('the subnet used by cluster ledger');
  });

  it("with a node's address is a warning", () => {
    const nodes = [node({ id: 'n1', address: '10.0.200.7' })];
    const findings = checkSpec(document(), [], { nodes, networks: [] });
    expect(findings.map(({ severity, hint }) => [severity, hint])).to.deep.equal([
      ['warning', 'choose an unused private range, such as 10.1.0.0/24'],
    ]);
  });
});

describe('a cluster without a declared subnet', () => {
  it('gets the first free subnet', () => {
    expect(chooseClusterSubnet('new', [], EMPTY_VALIDATION_CONTEXT)).to.equal('10.0.200.0/24');
    const networks = around(network('shop', '10.0.201.64/26'));
    expect(chooseClusterSubnet('new', [orders], networks)).to.equal('10.0.202.0/24');
  });

  it('keeps the subnet of its record or network', () => {
    const own = network('pgswarm-orders', '10.7.0.0/24');
    const moved = { ...orders, subnet: '10.8.0.0/24' };
    expect(chooseClusterSubnet('orders', [moved], around(own))).to.equal('10.8.0.0/24');
    expect(chooseClusterSubnet('orders', [], around(own))).to.equal('10.7.0.0/24');
  });

  it('never gets a subnet that is in use', () => {
    const networks = around(network('all', '10.0.0.0/9'));
    expect(findFreeSubnet(listUsedSubnets('new', [], networks), networks)).to.equal(
      '10.128.0.0/24',
    );
  });
});

describe('the operator, when another network uses the subnet', () => {
  const rival = network('shop_default', '10.0.0.0/16');

  it('creates nothing and names the conflicting network', () => {
    const { decision, situation } = settle(withSwarm(empty(), { networks: [rival] }));
    expect(decision.rule).to.equal('network-overlaps');
    expect(decision.because).to.equal(
      'subnet 10.0.200.0/24 overlaps the existing network shop_default (10.0.0.0/16): remove the conflicting network, or apply the cluster file with a different subnet, such as 10.1.0.0/24',
    );
    expect(situation.observation.swarm?.services).to.deep.equal([]);
  });

  it('reports the conflict if Swarm never allocated the cluster network', () => {
    const networks = [rival, network('pgswarm-orders', '', '')];
    const decision = decide(withSwarm(running(), { networks }));
    expect(decision.rule).to.equal('network-overlaps');
    expect(decision.because).to.include('delete the cluster (the volumes are kept)');
  });

  it('ignores a local network that overlaps a running cluster', () => {
    const own = network('pgswarm-orders', '10.0.200.0/24');
    const bridge = network('bridge', '10.0.0.0/16', 'bridge');
    expect(decide(withSwarm(running(), { networks: [own, bridge] })).findings).to.deep.equal([]);
  });

  it('waits for address allocation on a new network', () => {
    const networks = [network('pgswarm-orders', '', '')];
    expect(decide(withSwarm(running(), { networks })).findings).to.deep.equal([]);
  });
});

describe('an existing network with different options', () => {
  const subnet = '10.0.200.0/24';
  const made = (options?: Readonly<Record<string, string>>) => ({
    ...network('pgswarm-orders', subnet),
    ...(options === undefined ? {} : { options }),
  });

  it('is reported with a hint', () => {
    const asked = running({ network: { subnet } });
    const spec = { ...asked.record.spec, network: { subnet, mtu: 1420, encrypted: true as const } };
    const situation = { ...asked, record: { ...asked.record, spec } };
    const decision = decide(withSwarm(situation, { networks: [made()] }));
    expect(decision.rule).to.equal('network-differs');
    expect(decision.because).to.match(
      /mtu=\(Docker default\), but the spec requires 1420; it was created without the option encrypted/,
    );
    const options = { 'com.docker.network.driver.mtu': '1420', encrypted: '' };
    expect(decide(withSwarm(situation, { networks: [made(options)] })).rule).to.equal('steady');
  });

  it('is accepted if the spec omits those options', () => {
    const networks = [made({ 'com.docker.network.driver.mtu': '1400' })];
    expect(decide(withSwarm(running(), { networks })).rule).to.equal('steady');
  });
});
