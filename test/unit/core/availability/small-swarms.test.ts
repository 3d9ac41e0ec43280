/** Swarms with one or two managers. The primary pg1 runs on n1, and pg2 on n2. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runCli } from '../../../../src/cli/main';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { type NodeDiagnostics } from '../../../../src/core/reporting/doctor/diagnostics';
import { checkCriticalNodes } from '../../../../src/core/reporting/doctor/managers';
import { SWARM_LEADERSHIP_TRANSFER_LABEL } from '../../../../src/core/availability/failover/swarm-lead';
import { isPairOnOnlyManagers } from '../../../../src/core/availability/failover/two-managers';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { computeReliabilityEstimates } from '../../../../src/core/reporting/what-if/expectations';
import { decodeStateRecord, encodeStateRecord } from '../../../../src/adapters/stored/state-record';
import {
  findCriticalNodes,
  plannedLayout,
} from '../../../../src/core/reporting/what-if/quorum-loss';
import { buildQuorumWarning } from '../../../../src/core/reporting/what-if/quorum-warning';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import { running, settle, spec, withReport, withSwarm } from '../../../support/world';

const servers = [1, 2, 3].map((n) => ({ name: `pg${n}`, node: { hostname: `n${n}` }, port: 5432 }));
const failover = { ...spec().failover, mode: 'automatic' } as const;
const pair = running({ failover, servers: servers.slice(0, 2) });
const pairSpec = pair.record.spec;
const PREFERRED = { synchronous: { mode: 'any', number: 1, durability: 'preferred' } } as const;

const nodesWith = (managers: string) =>
  pair.observation.swarm!.nodes.map((node) => ({
    ...node,
    isManager: managers.includes(node.hostname),
  }));
const settledWith = (managers: string, cluster = pair): ClusterSnapshot =>
  settle(withSwarm(cluster, { nodes: nodesWith(managers) })).situation;

async function cli(cluster: ClusterSnapshot, ...args: string[]): Promise<string> {
  const output = recordingOutput();
  await runCli(args, portsOf(await world(cluster), output));
  return output.text().replaceAll(/\s+/g, ' ');
}

describe('isPairOnOnlyManagers', () => {
  const matching = (declared: typeof pairSpec, state = pair.state) =>
    ['n1', 'n2', 'n3', 'n1 n2', 'n1 n3', 'n2 n3', 'n1 n2 n3'].filter((managers) =>
      isPairOnOnlyManagers(declared, state, nodesWith(managers)),
    );

  it('holds only if the primary and its standby run on the two managers', () => {
    expect(matching(pairSpec)).to.deep.equal(['n1 n2']);
    expect(matching(pairSpec, null)).to.deep.equal(['n1 n2']);
    expect(matching({ ...pairSpec, servers })).to.deep.equal([]);
  });

  it('ignores delayed standbys, and follows the data of a server that is to move', () => {
    const delayed = { replication: 'archive', applyDelayMs: 0, hotStandby: true } as const;
    const [pg1, pg2, pg3] = [servers[0]!, servers[1]!, servers[2]!];
    expect(matching({ ...pairSpec, servers: [pg1, pg2, { ...pg3, delayed }] })).to.deep.equal([
      'n1 n2',
    ]);
    expect(matching({ ...pairSpec, servers: [pg1, { ...pg2, node: pg3.node }] })).to.deep.equal([
      'n1 n2',
    ]);
  });

  it('counts a briefly demoted manager', () => {
    const labels = { [SWARM_LEADERSHIP_TRANSFER_LABEL]: 'moving 2026-01-01' };
    const nodes = nodesWith('n1 n2').map((each) => (each.isManager ? each : { ...each, labels }));
    expect(isPairOnOnlyManagers(pairSpec, pair.state, nodes)).to.equal(false);
  });

  it('follows the record until the Swarm has been observed', () => {
    const leaseless = { ...pair.state!, contract: null };
    expect(isPairOnOnlyManagers(pairSpec, pair.state, undefined)).to.equal(false);
    expect(isPairOnOnlyManagers(pairSpec, leaseless, undefined)).to.equal(true);
  });
});

describe('a pair on the only two managers', () => {
  const cluster = settledWith('n1 n2');

  it('has no lease, and regains it with a third manager', () => {
    expect(cluster.state!.contract).to.equal(null);
    expect(settledWith('n1 n2 n3', cluster).state!.contract).to.deep.equal(pair.state!.contract);
  });

  it('is not offered a lease while the Swarm is unknown', () => {
    const { observation, nowMs } = cluster;
    for (const swarm of [null, { ...observation.swarm!, seenAtMs: nowMs - 120_000 }]) {
      expect(decide({ ...cluster, observation: { ...observation, swarm } }).steps).to.deep.equal(
        [],
      );
    }
  });

  it('lets its primary request a switchover before it shuts down', () => {
    const view = buildClusterView(cluster, cluster.state!);
    expect(buildAssignment(view, view.primary!).task).to.include({ hasSuccessor: true });
  });

  it('does not rely on a lease that an earlier version let the primary renew', () => {
    const state = cluster.state!;
    for (const selfRenewal of ['announced', 'active', 'revoked']) {
      const contractSelfRenewing = {
        ...pair.state!.contract,
        leaderEpoch: state.leaderEpoch,
        selfRenewal,
      };
      expect(
        decodeStateRecord({ ...(encodeStateRecord(state) as object), contractSelfRenewing }),
      ).to.deep.equal(state);
    }
  });

  it('leaves the replacement of an unreachable primary to the user', () => {
    const decision = decide(withReport(cluster, 'pg1', null));
    expect(decision.steps).to.deep.equal([]);
    expect(decision.because).to.include('--primary-is-dead');
  });

  it('is described as having no automatic failover', async () => {
    expect(await cli(cluster, 'why', 'orders')).to.include("the Swarm's only two managers");
    expect(await cli(cluster, 'status'))
      .to.include('no standby can be promoted to replace pg1')
      .and.not.include('has not confirmed');
    expect(await cli(cluster, 'simulate', 'orders', '--lose', 'pg1')).to.include(
      '--primary-is-dead',
    );
  });
});

describe('the predictions for a small Swarm', () => {
  it('promise no automatic failover for a pair on the only two managers', () => {
    const layout = plannedLayout(pairSpec, nodesWith('n1 n2'));
    const { loss, caveat } = computeReliabilityEstimates(pairSpec, null, layout);
    expect(loss.because).to.include('requires user confirmation');
    expect(caveat).to.include('only in a switchover or on request');
  });

  it('include only the failover times that the Swarm can deliver', () => {
    const faults = (managers: string) =>
      computeReliabilityEstimates(pairSpec, null, plannedLayout(pairSpec, nodesWith(managers)))
        .outages.map(({ fault }) => fault)
        .join();
    expect(['n1', 'n1 n2', 'n2', 'n1 n2 n3'].map(faults)).to.deep.equal([
      'container',
      '',
      'container,node',
      'container,node,swarmLeader',
    ]);
  });

  it('are the same in plan, apply, status, doctor and simulate', async () => {
    const cluster = settledWith('n2');
    const directory = mkdtempSync(join(tmpdir(), 'pgswarm-'));
    const file = join(directory, 'orders.yaml');
    const document = {
      apiVersion: 'pgswarm.dev/v1',
      kind: 'PostgresCluster',
      metadata: { name: 'orders' },
      spec: { postgres: { version: 17 }, primary: 'pg1', servers: pairSpec.servers },
    };
    writeFileSync(file, JSON.stringify(document));
    const texts = await Promise.all([
      cli(cluster, 'plan', '-f', file),
      cli(cluster, 'apply', '-f', file),
      cli(cluster, 'status'),
    ]).finally(() => rmSync(directory, { recursive: true }));
    const nodes = nodesWith('n2') as NodeDiagnostics[];
    const findings = checkCriticalNodes({
      nodes,
      clusters: [{ ...pairSpec, state: cluster.state! }],
    });
    for (const text of [...texts, JSON.stringify(findings)]) {
      expect(text)
        .to.include('If n2 fails, writes stop because the primary pg1 cannot renew')
        .and.include('witness')
        .and.include('failover.mode: manual');
    }
    expect(await cli(cluster, 'simulate', 'orders', '--lose', 'n2'))
      .to.include('pg1 stops accepting writes')
      .and.include('no operator can manage');
    expect(await cli(settledWith('n1 n2'), 'simulate', 'orders', '--lose', 'n2')).to.include(
      'pg1 keeps accepting writes',
    );
  });

  it('do not offer manual mode alone if commits would still wait', async () => {
    const synchronous = { ...pairSpec, replication: PREFERRED };
    expect(buildQuorumWarning(plannedLayout(synchronous, nodesWith('n2')))?.remedies).to.include(
      'manual` and set `replication.synchronous: false`',
    );
    expect(
      await cli(settledWith('n1 n2', running(synchronous)), 'simulate', 'orders', '--lose', 'n2'),
    ).to.include('commits block');
  });

  it('match the table in the manual', () => {
    const managers: Record<string, string> = {
      'both nodes': 'n1 n2',
      "primary's node": 'n1',
      "standby's node": 'n2',
    };
    const effects = {
      'no-failover': 'no failover',
      lease: 'the primary stops',
      synchronous: 'commits wait',
    };
    const rows = readFileSync(join(__dirname, '../../../../docs/manual/replication.md'), 'utf8')
      .split('\n')
      .map((line) =>
        line
          .split('|')
          .slice(1, -1)
          .map((cell) => cell.trim()),
      )
      .filter(([first = '']) => first in managers);
    const cases = rows.flatMap(([where, mode, ...documented]) =>
      (mode === 'either' ? ['automatic', 'manual'] : [mode]).map((each) => [
        where,
        each,
        ...documented,
      ]),
    );
    expect(cases).to.have.length(6);
    for (const [where = '', mode = '', ...documented] of cases) {
      const declared = {
        ...pairSpec,
        failover: { mode: mode as 'automatic' | 'manual' },
      };
      const critical = findCriticalNodes(plannedLayout(declared, nodesWith(managers[where]!)));
      const effectOf = (node: string, otherwise: string): string => {
        const obstacle = critical.find(({ hostname }) => hostname === node)?.obstacles[0];
        return obstacle === undefined ? otherwise : effects[obstacle];
      };
      expect([effectOf('n1', `${mode} failover`), effectOf('n2', 'writes continue')]).to.deep.equal(
        documented,
      );
    }
  });
});
