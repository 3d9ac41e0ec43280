/** Tests how the upstream of a cascading standby is chosen from the servers' reports. */
import { expect } from 'chai';
import { buildAssignment, collectFlushLsns } from '../../../../src/core/reconcile/assignment';
import { desiredLeaseContract } from '../../../../src/core/availability/failover/contract';
import {
  RECONNECT_TIMEOUT_MS,
  updateUpstreamConnections,
  type UpstreamConnections,
} from '../../../../src/core/model/upstream-connections';
import { type PostgresReport, type StandbyReport } from '../../../../src/core/model/protocol';
import {
  chooseUpstream,
  buildUpstreamStatus,
  isReceivingWal,
  UPSTREAM_STABILIZATION_MS,
} from '../../../../src/core/availability/replication/cascade';
import { getUpstreamChain } from '../../../../src/core/availability/replication/tree';
import {
  type ServerView,
  type ClusterSnapshot,
  type ClusterView,
} from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { decide } from '../../../../src/core/reconcile/decide';
import { NOW_MS, running, settle, spec, withReport, withSpec } from '../../../support/world';

const SERVERS: Spec['servers'] = [
  { name: 'pg1', node: { hostname: 'n1' }, port: 5432 },
  { name: 'pg2', node: { hostname: 'n2' }, port: 5432 },
  { name: 'pg3', node: { hostname: 'n3' }, port: 5432, upstream: 'pg2' },
];
const SYNCHRONOUS: Partial<Spec> = {
  replication: { synchronous: { number: 1, mode: 'any', durability: 'required' } },
  failover: { ...spec().failover, mode: 'automatic' },
};

const feed = (
  sinceMs = 0,
  from: string | null = null,
  isStreaming = true,
): UpstreamConnections[string] => ({
  from,
  isStreaming,
  sinceMs,
});

const withFeeds = (situation: ClusterSnapshot, feeds: UpstreamConnections): ClusterSnapshot => ({
  ...situation,
  observation: { ...situation.observation, feeds },
});

/** Returns a converged cluster in which both standbys have been streaming for a long time. */
const settled = (changes: Partial<Spec> = {}): ClusterSnapshot => {
  const fresh = running({ servers: SERVERS, ...changes });
  const { situation } = settle(withFeeds(fresh, { pg2: feed(), pg3: feed() }));
  return withFeeds(situation, { pg2: feed(), pg3: feed(NOW_MS, 'pg2') });
};

/** Changes every standby's report to show that it streams from the primary. */
const allDirect = (situation: ClusterSnapshot, nowMs = NOW_MS): ClusterSnapshot => {
  const reports = Object.fromEntries(
    Object.entries(situation.observation.reports).map(([name, { report }]) => {
      const { follows: _, ...direct } = report;
      return [name, { report: direct, seenAtMs: nowMs }];
    }),
  );
  return { ...situation, nowMs, observation: { ...situation.observation, reports } };
};

const view = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);
const serverIn = (situation: ClusterSnapshot, name = 'pg3'): ServerView =>
  view(situation).servers.find((server) => server.name === name)!;
const followed = (situation: ClusterSnapshot, name = 'pg3'): string =>
  chooseUpstream(view(situation), serverIn(situation, name)).server;
const why = (situation: ClusterSnapshot): string | null =>
  chooseUpstream(view(situation), serverIn(situation)).because;

const standbyOf = (situation: ClusterSnapshot, name: string): StandbyReport => {
  const postgres = situation.observation.reports[name]?.report.postgres;
  if (postgres?.state !== 'standby') throw new Error(`${name} is not a standby`);
  return postgres;
};

describe('a standby with an upstream', () => {
  const tree = settled();

  it('streams from the upstream through a slot, and checks divergence against the primary', () => {
    const { task } = buildAssignment(view(tree), serverIn(tree));
    expect(task).to.have.nested.include({
      'upstream.server': 'pg1',
      'upstream.through.server': 'pg2',
      'upstream.slot': 'pgswarm_pg3',
    });
    const upstream = buildAssignment(view(tree), serverIn(tree, 'pg2')).task;
    expect(upstream).to.deep.include({ slots: ['pgswarm_pg1', 'pgswarm_pg3'] });
  });

  it('keeps an idle slot on the primary that advances with its reported LSN', () => {
    const { task } = buildAssignment(view(tree), serverIn(tree, 'pg1'));
    expect(task).to.deep.include({ idleSlots: ['pgswarm_pg3'] });
    const ahead = { ...standbyOf(tree, 'pg3'), receivedLsn: '0/9000000' };
    expect(collectFlushLsns(view(withReport(tree, 'pg3', { postgres: ahead })))).to.include({
      pg3: '0/9000000',
    });
  });

  it('keeps its upstream while a new operator leader waits for reports', () => {
    const reports = { pg3: tree.observation.reports['pg3']! };
    const observation = { ...tree.observation, reports, leadingSinceMs: NOW_MS, feeds: {} };
    expect(followed({ ...tree, observation })).to.equal('pg2');
    expect(followed({ ...tree, observation, nowMs: NOW_MS + 5_000 })).to.equal('pg1');
  });

  const stopped: PostgresReport = { state: 'stopped', control: null, standbySignal: true };
  for (const { name, situation, because } of [
    {
      name: 'is not reporting',
      situation: withReport(tree, 'pg2', null),
      because: /is not responding/,
    },
    {
      name: 'is stopped',
      situation: withReport(tree, 'pg2', { postgres: stopped }),
      because: /is not running as a standby/,
    },
    {
      name: 'is fenced',
      situation: { ...tree, state: { ...tree.state!, fenced: ['pg2'] } },
      because: /fence/,
    },
    {
      name: 'has replayed WAL that the primary never wrote',
      situation: withReport(tree, 'pg2', { strayLsn: '0/3000000' }),
      because: /diverges from its upstream's WAL/,
    },
    {
      name: 'has become a delayed standby',
      situation: withSpec(tree, {
        servers: SERVERS.map((server) =>
          server.name === 'pg2'
            ? {
                ...server,
                delayed: { replication: 'streaming', hotStandby: true, applyDelayMs: 60_000 },
              }
            : server,
        ),
      }),
      because: /is a delayed standby/,
    },
    {
      name: 'sends no WAL',
      situation: withFeeds(tree, {
        pg2: feed(),
        pg3: feed(NOW_MS - RECONNECT_TIMEOUT_MS, 'pg2', false),
      }),
      because: /no WAL was received from pg2/,
    },
  ] as const) {
    it(`follows the primary when the upstream ${name}`, () => {
      expect(followed(situation)).to.equal('pg1');
      expect(why(situation)).to.match(because);
    });
  }

  it('falls back to the nearest usable ancestor', () => {
    const chain = [
      ...SERVERS.slice(0, 2),
      { name: 'pg4', node: { hostname: 'n3' }, port: 5433, upstream: 'pg2' },
      { name: 'pg3', node: { hostname: 'n3' }, port: 5432, upstream: 'pg4' },
    ];
    const four = running({ servers: chain });
    const feeds = { pg2: feed(), pg4: feed(), pg3: feed() };
    expect(followed(withFeeds(four, feeds))).to.equal('pg4');
    expect(followed(withFeeds(withReport(four, 'pg4', null), feeds))).to.equal('pg2');
  });

  it('returns once the upstream is stable, and tolerates a brief interruption', () => {
    const away = allDirect(tree);
    const young = { pg2: feed(NOW_MS - UPSTREAM_STABILIZATION_MS + 1), pg3: feed() };
    expect(followed(withFeeds(away, young))).to.equal('pg1');
    expect(
      followed(withFeeds(away, { ...young, pg2: feed(NOW_MS - UPSTREAM_STABILIZATION_MS) })),
    ).to.equal('pg2');
    const broken = { pg2: feed(NOW_MS - 1000, null, false), pg3: feed(0, 'pg2') };
    expect(followed(withFeeds(tree, broken))).to.equal('pg2');
  });

  it('reconnects to the primary before it is promoted', () => {
    const { because } = buildClusterStatus(view(tree), decide(tree)).servers[2]!;
    expect(because).to.equal('pg3 is streaming from pg2 and must reconnect to pg1 first');
    const wanted = withSpec(tree, { primary: 'pg3' });
    expect(followed(wanted)).to.equal('pg1');
    expect(settle(wanted).situation.state?.primary).to.equal('pg3');
  });

  it("stays a switchover target while its upstream waits for the primary's port", () => {
    const withPorts = (first: number, second: number): Spec['servers'] => [
      { name: 'pg1', node: { hostname: 'n1' }, port: first },
      { name: 'pg2', node: { hostname: 'n1' }, port: second },
      ...SERVERS.slice(2),
    ];
    const before = settled({ servers: withPorts(5432, 5433) });
    expect(followed(before)).to.equal('pg2');
    const edited = withSpec(before, { servers: withPorts(5434, 5432), primary: 'pg2' });
    expect(followed(edited)).to.equal('pg1');
  });

  it('uses the primary during startup', () => {
    const starting: PostgresReport = { state: 'starting', recoveryBytes: null };
    expect(followed(withReport(tree, 'pg3', { postgres: starting }))).to.equal('pg1');
  });

  it('shows its actual upstream in the status, with the reason for a fallback', () => {
    expect(buildUpstreamStatus(view(tree), serverIn(tree))).to.deep.equal({ server: 'pg2' });
    const alone = settle(withReport(tree, 'pg2', null)).situation;
    const { servers, decision } = buildClusterStatus(view(alone), decide(alone));
    expect(servers[2]).to.deep.include({
      state: 'streaming',
      follows: { server: 'pg1', because: 'pg2 is not responding' },
    });
    expect(decision.because).to.include('pg2');
  });

  it('counts as streaming only if its upstream confirms it', () => {
    expect(isReceivingWal(serverIn(tree), view(tree))).to.equal(true);
    const { standbys: _, ...postgres } = standbyOf(tree, 'pg2');
    const refused = withReport(tree, 'pg2', { postgres });
    expect(isReceivingWal(serverIn(refused), view(refused))).to.equal(false);
  });
});

describe('a cascading standby under synchronous replication', () => {
  const tree = settled(SYNCHRONOUS);

  it('is excluded from the synchronous set', () => {
    expect(tree.state?.sync.wanted).to.deep.equal({ number: 1, names: ['pg2'] });
    expect(tree.state?.sync.guaranteed).to.deep.equal({ number: 1, names: ['pg2'] });
    expect(followed(tree)).to.equal('pg2');
  });

  it('streams from the primary until it has left both synchronous sets', () => {
    const sync = { ...tree.state!.sync, guaranteed: { number: 1, names: ['pg2', 'pg3'] } };
    const before = { ...tree, state: { ...tree.state!, sync } };
    expect(followed(before)).to.equal('pg1');
    expect(why(before)).to.match(/still a synchronous standby/);
  });

  it('becomes synchronous when no other standby streams from the primary', () => {
    const later = { ...tree, now: '2026-01-01T00:20:00.000Z' };
    const alone = settle(withReport(later, 'pg2', null)).situation;
    expect(alone.state?.sync.wanted).to.deep.equal({ number: 1, names: ['pg3'] });
  });

  it('reconnects to the primary immediately if its upstream blocks commits', () => {
    const { postgres } = tree.observation.reports['pg1']!.report;
    if (postgres.state !== 'primary') throw new Error('pg1 is not a primary');
    const lonely = withReport(tree, 'pg1', { postgres: { ...postgres, standbys: [] } });
    expect(followed(lonely)).to.equal('pg1');
    expect(why(lonely)).to.match(/commits are waiting for pg2, which is not streaming/);
  });

  it('is a failover candidate', () => {
    expect(desiredLeaseContract(view(tree))?.peers).to.deep.equal(['pg2', 'pg3']);
  });
});

describe('upstream connection tracking', () => {
  const tree = settled();
  const { report } = tree.observation.reports['pg3']!;
  const problem = { reason: 'NotStreaming', message: 'requested starting point is ahead' } as const;

  it('treats a rejected connection as broken even if PostgreSQL reports streaming', () => {
    const feeds = updateUpstreamConnections(
      { pg3: feed(0, 'pg2') },
      { ...report, problem },
      NOW_MS,
    );
    expect(feeds['pg3']).to.deep.equal({ from: 'pg2', isStreaming: false, sinceMs: NOW_MS });
  });

  it('retries a failing upstream with exponential backoff', () => {
    const { follows: _, ...direct } = report;
    let feeds: UpstreamConnections = {};
    for (const [atMs, said] of [
      [0, { ...report, problem }],
      [RECONNECT_TIMEOUT_MS, direct],
      [80_000, { ...report, problem }],
      [80_000 + RECONNECT_TIMEOUT_MS, direct],
    ] as const) {
      feeds = updateUpstreamConnections(feeds, said, atMs);
    }
    expect(feeds['pg3']?.failure).to.deep.equal({ upstream: 'pg2', times: 2, atMs: 90_000 });
    const at = (nowMs: number): string =>
      followed(withFeeds(allDirect(tree, nowMs), { pg2: feed(), ...feeds }));
    expect(at(90_000 + 119_000)).to.equal('pg1');
    expect(at(90_000 + 121_000)).to.equal('pg2');
  });
});

describe('the ancestors of a standby', () => {
  const servers = [
    { name: 'pg1' },
    { name: 'pg2', upstream: 'pg1' },
    { name: 'pg3', upstream: 'pg2' },
  ];
  for (const [primary, above] of [
    ['pg1', ['pg2']],
    ['pg2', []],
    ['pg4', ['pg2', 'pg1']],
  ] as const) {
    it(`stop before the primary ${primary}`, () => {
      expect(getUpstreamChain('pg3', { primary, servers })).to.deep.equal(above);
    });
  }
});
