/** Checks that failure predictions match the operator's rules. Each row simulates one failure. */
import { expect } from 'chai';
import { type ObservedNode } from '../../../../src/core/model/observation';
import { type SyncReplicationSpec } from '../../../../src/core/model/spec/spec';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  resolveFailureTargets,
  type FailureTargets,
} from '../../../../src/core/reporting/what-if/failure-targets';
import {
  predictFailureImpact,
  type FailureOutcome,
  type FailurePrediction,
} from '../../../../src/core/reporting/what-if/what-if';
import { running, spec, withReport, withState, withSwarm } from '../../../support/world';
import { canAcknowledgeCommits } from '../../../../src/core/availability/replication/sync';
import { REPLAY_PAUSED } from '../../../../src/core/availability/replication/paused-replay';

const servers = ['pg1', 'pg2', 'pg3'].map((name, index) => ({
  name,
  node: { hostname: `n${index + 1}` },
  port: 5432,
}));
const failover = { ...spec().failover, mode: 'automatic' } as const;
const trio = running({ failover, servers });
const pair = running({ failover, servers: servers.slice(0, 2) });
const byHand = running({ servers });
const synchronous = (durability: SyncReplicationSpec['durability'], number = 1): ClusterSnapshot =>
  running({
    failover,
    servers,
    replication: { synchronous: { mode: 'any', number, durability } },
  });

function lostIn(situation: ClusterSnapshot, names: readonly string[]): FailureTargets {
  const found = resolveFailureTargets(buildClusterView(situation, situation.state!), names);
  if (found.kind === 'problem') throw new Error(found.message);
  return found.lost;
}

const predict = (
  situation: ClusterSnapshot,
  names: string,
  leadingNode: string | null = null,
): FailurePrediction =>
  predictFailureImpact(situation, situation.state!, lostIn(situation, names.split(',')), {
    leadingNode,
  });

const behind = (
  situation: ClusterSnapshot,
  server: string,
  receivedLsn: string,
): ClusterSnapshot => {
  const { postgres } = situation.observation.reports[server]!.report;
  const report = { ...postgres, receivedLsn, replayedLsn: receivedLsn } as typeof postgres;
  return withReport(situation, server, { postgres: report });
};

/** Makes only the given nodes Swarm managers. */
const withManagers = (situation: ClusterSnapshot, managers: readonly string[]): ClusterSnapshot =>
  withSwarm(situation, {
    nodes: situation.observation.swarm!.nodes.map((node): ObservedNode => ({
      ...node,
      isManager: managers.includes(node.hostname),
    })),
  });

const swarmLedBy = (situation: ClusterSnapshot, leader: string): ClusterSnapshot =>
  withSwarm(situation, {
    nodes: situation.observation.swarm!.nodes.map((node): ObservedNode => ({
      ...node,
      isSwarmLeader: node.hostname === leader,
    })),
  });

interface Row {
  readonly name: string;
  readonly in: ClusterSnapshot;
  readonly lose: string;
  readonly leadingNode?: string;
  readonly outcome: FailureOutcome;
  readonly successor?: string;
  readonly because?: RegExp;
}

const rows: readonly Row[] = [
  { name: "the primary's node", in: trio, lose: 'n1', outcome: 'promoted', successor: 'pg2' },
  { name: "the primary's container", in: trio, lose: 'pg1', outcome: 'promoted', successor: 'pg2' },
  { name: 'a standby', in: trio, lose: 'n2', outcome: 'goes-on' },
  {
    name: 'the primary, with one standby ahead of the other',
    in: behind(trio, 'pg2', '0/2FFFFF0'),
    lose: 'n1',
    outcome: 'promoted',
    successor: 'pg3',
  },
  {
    name: 'the primary, with all standbys lagging too far',
    in: behind(behind(trio, 'pg2', '0/1000000'), 'pg3', '0/1000000'),
    lose: 'n1',
    outcome: 'waits',
    because: /exceeds failover\.maxLag/,
  },
  {
    name: 'the primary and a standby, with the only manager surviving',
    in: withManagers(trio, ['n3']),
    lose: 'n1,n2',
    outcome: 'waits',
    because:
      /failover requires a response from pg2\. If you are sure that pg1 is down, run: pgswarm promote orders/,
  },
  {
    name: 'the primary and standby containers, with the exit confirmed by Swarm',
    in: trio,
    lose: 'pg1,pg2',
    outcome: 'waits',
    because: /requires a response from pg2/,
  },
  {
    name: 'the primary, a standby and quorum',
    in: trio,
    lose: 'n1,n2',
    outcome: 'waits',
    because: /1 of 3 managers available \(quorum is 2\)/,
  },
  {
    name: 'both standbys and quorum',
    in: trio,
    lose: 'n2,n3',
    outcome: 'stops',
    because: /nor reach pg2 and pg3/,
  },
  {
    name: 'the only manager, which has no server',
    in: withManagers(pair, ['n3']),
    lose: 'n3',
    outcome: 'goes-on',
    because: /can still reach pg2/,
  },
  {
    name: 'quorum, with manual failover and no lease',
    in: byHand,
    lose: 'n2,n3',
    outcome: 'goes-on',
    because: /does not require a lease/,
  },
  {
    name: 'the primary, with manual failover',
    in: byHand,
    lose: 'n1',
    outcome: 'waits',
  },
  {
    name: 'the only standby and the operator leader',
    in: pair,
    lose: 'n2',
    leadingNode: 'n2',
    outcome: 'pauses',
    because: /nor reach pg2/,
  },
  {
    name: 'the only standby and the Swarm leader',
    in: swarmLedBy(pair, 'n2'),
    lose: 'n2',
    outcome: 'pauses',
  },
  {
    name: 'one of two standbys and the operator leader',
    in: trio,
    lose: 'n2',
    leadingNode: 'n2',
    outcome: 'goes-on',
  },
  {
    name: 'one of two standbys and the Swarm leader',
    in: swarmLedBy(trio, 'n2'),
    lose: 'n2',
    outcome: 'goes-on',
  },
  {
    name: 'one of two standbys and the only manager',
    in: withManagers(trio, ['n2']),
    lose: 'n2',
    outcome: 'goes-on',
    because: /pg1 keeps accepting writes because it can still reach pg3/,
  },
  {
    name: 'a required synchronous standby',
    in: synchronous('required', 2),
    lose: 'n2',
    outcome: 'commits-wait',
  },
  {
    name: 'one of two standbys when only one is required',
    in: synchronous('required'),
    lose: 'n2',
    outcome: 'goes-on',
  },
  {
    name: 'a synchronous standby with preferred durability',
    in: synchronous('preferred', 2),
    lose: 'n2',
    outcome: 'goes-on',
  },
  {
    name: 'the primary of a synchronous cluster',
    in: synchronous('required'),
    lose: 'pg1',
    outcome: 'promoted',
    successor: 'pg2',
  },
  {
    name: 'the primary, leaving too few synchronous standbys',
    in: synchronous('required', 2),
    lose: 'pg1',
    outcome: 'promoted',
    successor: 'pg2',
    because: /after the promotion, commits block until/,
  },
  {
    name: 'the primary and a standby that may have the only copy of a commit',
    in: synchronous('required'),
    lose: 'pg1,pg2',
    outcome: 'waits',
    because: /failover requires a response from pg2.*--accept-data-loss/,
  },
];

describe('simulated loss', () => {
  for (const row of rows) {
    it(row.name, () => {
      const found = predict(row.in, row.lose, row.leadingNode);
      expect(found.outcome, found.because).to.equal(row.outcome);
      expect(found.successor).to.equal(row.successor ?? null);
      if (row.because !== undefined) expect(found.because).to.match(row.because);
    });
  }

  it('reports the known amount of lost WAL', () => {
    const found = predict(behind(pair, 'pg2', '0/2FFFC00'), 'pg1');
    expect(found.outcome).to.equal('promoted');
    expect(found.loss?.knownBytes).to.equal(1024);
  });

  it('predicts no data loss with synchronous replication', () => {
    expect(predict(synchronous('required'), 'pg1').loss?.because).to.match(
      /^none \(every acknowledged commit is replicated to/,
    );
  });

  it('bases the downtime on what fails together with the primary', () => {
    const faults = [
      predict(trio, 'pg1'),
      predict(trio, 'n1'),
      predict(trio, 'n1', 'n1'),
      predict(swarmLedBy(trio, 'n1'), 'n1', 'n1'),
    ].map(({ outage }) => outage?.fault);
    expect(faults).to.deep.equal(['container', 'node', 'operatorLeader', 'swarmLeader']);
  });

  it('lists the rules that the operator would apply', () => {
    const rules = predict(trio, 'n1').story.map(({ rule }) => rule);
    expect(rules).to.include.members(['failover-begin', 'failover-promote', 'promotion-finish']);
  });

  it('predicts no steps for a paused cluster', () => {
    const paused = withState(trio, { paused: { since: '2026-01-01T00:00:00Z', by: 'ada' } });
    const found = predict(paused, 'n1');
    expect([found.outcome, found.story]).to.deep.equal(['waits', []]);
    expect(found.because).to.match(/paused by ada/);
  });
});

describe('failure targets', () => {
  const find = (name: string, situation = trio): ReturnType<typeof resolveFailureTargets> =>
    resolveFailureTargets(buildClusterView(situation, situation.state!), [name]);

  it('include the server on a lost node', () =>
    expect(lostIn(trio, ['n2'])).to.deep.equal({ servers: ['pg2'], nodes: ['id-n2'] }));
  it('ignore the obsolete entry of a node that has rejoined, and reject two working nodes', () => {
    const { nodes } = trio.observation.swarm!;
    const withTwin = (state: string): ClusterSnapshot =>
      withSwarm(trio, { nodes: [{ ...nodes[0]!, id: 'old', isManager: false, state }, ...nodes] });
    expect(predict(withTwin('down'), 'n1').outcome).to.equal('promoted');
    expect(lostIn(withTwin('down'), ['old']).nodes).to.deep.equal(['old']);
    expect(find('n1', withTwin('ready')).kind).to.equal('problem');
  });
  it('can be a server without its node', () =>
    expect(lostIn(trio, ['pg2'])).to.deep.equal({ servers: ['pg2'], nodes: [] }));
  it('reject an unknown name', () =>
    expect(find('pg4')).to.deep.equal({
      kind: 'problem',
      message:
        'No server or node is named pg4. Did you mean pg1? Valid names: pg1, pg2, pg3, n1, n2, n3.',
    }));
  it('require a prefix for an ambiguous name', () => {
    const named = servers.map((each, index) => (index === 0 ? { ...each, name: 'n1' } : each));
    const twins = running({ failover, servers: named, primary: 'n1' });
    expect(find('n1', twins)).to.have.property('kind', 'problem');
    expect(lostIn(twins, ['server:n1'])).to.deep.equal({ servers: ['n1'], nodes: [] });
    expect(lostIn(twins, ['node:n1']).nodes).to.deep.equal(['id-n1']);
  });
});

describe('a prediction for a synchronous cluster', () => {
  const situation = synchronous('required');
  const { reports } = situation.observation;
  const changed = (from: ClusterSnapshot, server: string, fields: object) =>
    withReport(from, server, { postgres: { ...reports[server]!.report.postgres, ...fields } });

  it("does not mistake a standby's older report for lost WAL", () => {
    const lsn = '9/0';
    const primaryPosition = { term: situation.state!.term, lsn, confirmed: { pg2: lsn, pg3: lsn } };
    const busy = { ...situation, observation: { ...situation.observation, primaryPosition } };
    expect(predict(busy, 'n1').outcome).to.equal('promoted');
  });

  it('does not count on a standby that runs but cannot stream', () => {
    const stalled = changed(changed(situation, 'pg3', { receiver: null }), 'pg1', { standbys: [] });
    expect(predict(stalled, 'n2').outcome).to.equal('commits-wait');
  });

  it('predicts no end of the downtime if the remaining standby has paused its replay', () => {
    const paused = changed(situation, 'pg3', { heldBy: REPLAY_PAUSED });
    expect(predict(situation, 'n1').outage).to.not.equal(null);
    expect(predict(paused, 'n1')).to.include({ successor: 'pg2', outage: null });
    expect(predict(changed(situation, 'pg2', { heldBy: REPLAY_PAUSED }), 'n1').outage).to.equal(
      null,
    );
    expect(predict(paused, 'n2').outcome).to.equal('goes-on');
  });

  it('expects no acknowledgement from paused standbys that still stream the former timeline', () => {
    const held = { heldBy: REPLAY_PAUSED };
    const paused = changed(changed(situation, 'pg2', held), 'pg3', held);
    const { reports } = changed(paused, 'pg1', { timeline: 2 }).observation;
    expect(canAcknowledgeCommits(situation.state!, reports)).to.equal(false);
  });

  it("expects no acknowledgement from a standby on the primary's former timeline", () => {
    const can = (timeline: number) =>
      canAcknowledgeCommits(
        situation.state!,
        changed(situation, 'pg1', { standbys: [], timeline }).observation.reports,
      );
    expect([can(1), can(2)]).to.deep.equal([true, false]);
  });
});
