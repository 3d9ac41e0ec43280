/** Edits that change the servers. test/sim/edits covers random ones, with faults and real timing. */
import { expect } from 'chai';
import { type BackupSummary } from '../../../../src/core/model/types/backup';
import { decide } from '../../../../src/core/reconcile/decide';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import { type ArchiveReport } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { simulateParameterChange } from '../../../../src/core/databases/parameter-changes';
import { type ServerSpec, type Spec } from '../../../../src/core/model/spec/spec';
import { buildClusterStatus, type ClusterStatus } from '../../../../src/core/reporting/status';
import { unregisterVolume } from '../../../../src/core/reconcile/transitions/roles';
import {
  afterRecord,
  round,
  running,
  settle,
  spec,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';
import { readPlacement } from '../../../../src/core/swarm/servers/placement';
import { findRestartBlocker } from '../../../../src/core/availability/restarts/rollout';

const on = (name: string, hostname: string, port = 5432): ServerSpec => ({
  name,
  node: { hostname },
  port,
});
const [pg1, pg2, pg3] = [on('pg1', 'n1'), on('pg2', 'n2'), on('pg3', 'n3')];
const failover = { ...spec().failover, mode: 'automatic' } as const;
const replication = { synchronous: { mode: 'any', number: 1, durability: 'required' } } as const;
const resources = {
  limits: { cpus: 0, memoryBytes: 2 ** 31 },
  reservations: { cpus: 0, memoryBytes: 0 },
};

const pair = running({ failover });
const synchronousPair = running({ failover, replication });

const MAJOR_STEPS: readonly (readonly [RegExp, string])[] = [
  [/^clone (\w+) .*/, 'clone $1'],
  [/^record that (\w+) is the primary$/, 'primary $1'],
  [/^update the service pgswarm-orders-([a-z0-9]+):.*/, 'update $1'],
  [/^remove the service pgswarm-orders-([a-z0-9]+)$/, 'remove $1'],
  [/^restart PostgreSQL on (\w+)$/, 'restart $1'],
];

function stepsOf(before: ClusterSnapshot, edit: Partial<Spec>): string {
  const { parameters } = before.record.spec.postgres;
  const { lines, end } = planReconciliation(
    simulateParameterChange(withSpec(before, edit), parameters),
  );
  const steps = lines.flatMap(({ text }) =>
    MAJOR_STEPS.flatMap(([pattern, short]) =>
      pattern.test(text) ? text.replace(pattern, short) : [],
    ),
  );
  return [...steps, end.rule].join(', ');
}

const statusOf = (situation: ClusterSnapshot): ClusterStatus =>
  buildClusterStatus(buildClusterView(situation, situation.state!), decide(situation));

const withParameters = (parameters: Record<string, string>): Partial<Spec> => ({
  postgres: { ...spec().postgres, parameters },
});

describe('an edit that changes several things', () => {
  it('replaces the primary with a new server', () => {
    expect(stepsOf(pair, { servers: [pg2, pg3], primary: 'pg3' })).to.equal(
      'clone pg3, primary pg3, remove pg1, steady',
    );
  });

  it('removes a server that was promoted manually', () => {
    const request = {
      to: 'pg2',
      at: '',
      by: 'ann',
      waitMs: 3_600_000,
      acceptsLoss: false,
      primaryIsDead: false,
    };
    const promoted = settle(
      withState(running({ servers: [pg1, pg2, pg3] }), { request }),
    ).situation;
    expect(stepsOf(promoted, { servers: [pg1, pg3] })).to.equal('primary pg1, remove pg2, steady');
  });

  it('switches over once for a new primary with new resources or parameters', () => {
    expect(stepsOf(pair, { primary: 'pg2', resources })).to.equal(
      'update pg2, primary pg2, update pg1, steady',
    );
    expect(
      stepsOf(pair, { primary: 'pg2', ...withParameters({ shared_buffers: '1GB' }) }),
    ).to.equal('restart pg2, primary pg2, steady');
  });

  it("never replaces the primary's container for a restart that began before the edit", () => {
    const rollout = { because: 'max_connections changed', primary: 'first' } as const;
    const restarting = withState(pair, { restart: { id: 'r', servers: ['pg1', 'pg2'], rollout } });
    expect(stepsOf(restarting, { resources })).to.equal(
      'update pg2, primary pg2, update pg1, primary pg1, steady',
    );
  });

  it('moves three synchronous servers to new names on the ports of the old ones', () => {
    const trio = running({ failover, replication, servers: [pg1, pg2, pg3] });
    const servers = [on('a', 'n2'), on('b', 'n3'), on('c', 'n1')];
    const steps = stepsOf(trio, { servers, primary: 'a' });
    expect(steps).to.match(
      /^clone a, clone b, clone c, .*update a, .*primary a, .*remove pg1, update c, steady$/,
    );
    expect(steps.match(/primary/g)).to.have.length(1);
  });

  it("uses an interim primary if the new one needs the old one's port", () => {
    expect(stepsOf(pair, { servers: [on('a', 'n1'), pg2], primary: 'a' })).to.equal(
      'clone a, primary pg2, remove pg1, update a, primary a, steady',
    );
  });

  it('reports why the interim primary cannot take over', () => {
    const edited = withSpec(pair, { servers: [on('a', 'n1'), pg2], primary: 'a' });
    const refusal = {
      generation: edited.record.generation,
      to: 'pg2',
      because: 'pg1 did not stop',
      at: edited.now,
      attempts: 1,
      hasCausedDowntime: true,
    } as const;
    const { conditions } = statusOf(
      settle(withState(edited, { abortedSwitchover: refusal })).situation,
    );
    expect(conditions.find(({ type }) => type === 'PrimaryAsDeclared')?.message).to.include(
      'pgswarm-orders-pg1 has not released port 5432 yet, which first requires a switchover to pg2: the last attempt was aborted: pg1 did not stop',
    );
  });

  for (const [name, before, edit] of [
    ['replaces the synchronous standby', synchronousPair, { servers: [pg1, pg3] }],
    [
      'adds servers and durability',
      running({ servers: [pg1] }),
      { servers: [pg1, pg2, pg3], replication },
    ],
    [
      'delays the synchronous standby',
      synchronousPair,
      {
        servers: [
          pg1,
          { ...pg2, delayed: { replication: 'streaming', hotStandby: true, applyDelayMs: 1 } },
          pg3,
        ],
      },
    ],
  ] as const) {
    it(`never makes commits wait for a clone when it ${name}`, () => {
      const { situation } = settle(withSpec(before, edit), (each, { steps }) => {
        const awaited = steps.flatMap((step) =>
          step.kind === 'record' ? (step.next.sync.wanted?.names ?? []) : [],
        );
        for (const server of awaited) {
          expect(each.observation.reports[server]?.report.postgres.state).to.equal('standby');
        }
      });
      expect(situation.state?.sync.guaranteed?.names).to.include('pg3');
      expect(situation.state?.durability).to.deep.equal(replication.synchronous);
    });
  }

  it('keeps a removed standby while the preferred synchronous standby restarts', () => {
    const preferred = {
      synchronous: { ...replication.synchronous, durability: 'preferred' },
    } as const;
    const trio = running({ failover, replication: preferred, servers: [pg1, pg2, pg3] });
    expect(stepsOf(trio, { servers: [pg1, on('pg2', 'n2', 5433)] })).to.equal(
      'update pg2, remove pg3, steady',
    );
    const updating = withReport(withSpec(trio, { servers: [pg1, pg2] }), 'pg2', {
      isLeaving: true,
    });
    expect(settle(updating).situation.state?.sync.wanted?.names).to.deep.equal(['pg3']);
  });

  it('updates a pair before it requires the standby', () => {
    expect(stepsOf(pair, { replication, resources })).to.match(/update pg1, primary pg1, steady$/);
  });

  it('updates one standby at a time even if the primary has not read the new limits yet', () => {
    const trio = running({ failover, replication, servers: [pg1, pg2, pg3] });
    const edited = simulateParameterChange(
      withSpec(trio, { resources, ...withParameters({ max_connections: '200' }) }),
      {},
    );
    const { postgres } = trio.observation.reports['pg1']!.report;
    const settings = { heldBack: [], refused: null, generation: trio.record.generation };
    const late = withReport(withReport(edited, 'pg1', { postgres, settings }), 'pg2', {
      isLeaving: true,
    });
    expect(findRestartBlocker(buildClusterView(late, late.state!), 'pg3')).to.equal(
      'the container for pg2 is being replaced',
    );
  });

  it("does not take the old container's port for a failure of the new one", () => {
    const trio = running({ failover, replication, servers: [pg1, pg2, pg3] });
    const { situation } = round(withSpec(trio, { resources, primary: 'pg3' }));
    const error = 'no suitable node (host-mode port already in use on 1 node)';
    const task = { id: 't', service: 'pgswarm-orders-pg2', nodeId: null, createdAt: '9', error };
    const tasks = [{ ...task, state: 'pending', desiredState: 'ready' }];
    const { observation } = withSwarm(withReport(situation, 'pg2', null), { tasks });
    const ruleAfter = (ms: number): string => {
      const updates = { pg2: { atMs: situation.nowMs - ms, bootId: 'old' } };
      return settle({ ...situation, observation: { ...observation, updates } }).situation.state!
        .primary!;
    };
    expect([ruleAfter(8_000), ruleAfter(60_000)]).to.deep.equal(['pg1', 'pg3']);
  });

  it('moves synchronous commits away from a standby before its container stops', () => {
    const sharing = running({ replication, servers: [pg1, pg2, on('pg3', 'n1', 5433)] });
    expect(sharing.state?.sync.wanted?.names).to.deep.equal(['pg2']);
    const leaving = afterRecord(withReport(sharing, 'pg2', { isLeaving: true }));
    expect(leaving.state?.sync.wanted?.names).to.deep.equal(['pg3']);
  });

  it('is not up to date while a container is being replaced', () => {
    const { conditions } = statusOf(withReport(pair, 'pg2', { isLeaving: true }));
    expect(conditions.find(({ type }) => type === 'UpToDate')).to.include({
      reason: 'UpdatePending',
      message: 'the container for pg2 is being replaced',
    });
  });

  it('plans the restart of a new primary that was cloned with the old limits', () => {
    const edit = { servers: [pg2, pg3], primary: 'pg3' };
    expect(stepsOf(pair, { ...edit, ...withParameters({ max_connections: '50' }) })).to.equal(
      'clone pg3, primary pg3, remove pg1, restart pg3, restart pg2, steady',
    );
  });

  it('counts the wait for a synchronous standby as downtime', () => {
    const { writeGap } = planReconciliation(withSpec(synchronousPair, { image: 'pgswarm:new' }));
    expect(writeGap).to.match(/2 times; and .* commits wait for a synchronous standby/);
  });
});

describe('a standby on the node of the primary', () => {
  it('is not needed to confirm that the lease has expired', () => {
    const contractOf = (third: ServerSpec): unknown =>
      settle(withSpec(pair, { servers: [pg1, pg2, third] })).situation.state?.contract;
    const contract = { ttlMs: failover.ttlMs, peers: ['pg2', 'pg3'] };
    expect(contractOf(on('pg3', 'n1', 5433))).to.deep.equal(contract);
    expect(contractOf(pg3)).to.deep.equal({ ...contract, maySkip: 1 });
  });
});

describe('a server whose node has changed', () => {
  const exchanged = withSpec(pair, { servers: [on('pg1', 'n2'), on('pg2', 'n1')] });
  const moved = withSpec(running(), { servers: [pg1, on('pg2', 'n3')] });
  const placesOf = (situation: ClusterSnapshot): readonly string[] =>
    statusOf(settle(situation).situation).servers.map(({ node, address }) => `${node} ${address}`);

  it('keeps running where its data is', () => {
    expect(stepsOf(exchanged, {})).to.equal('node-differs');
    expect(placesOf(exchanged)).to.deep.equal(['n1 10.9.0.1:5432', 'n2 10.9.0.2:5432']);
    expect(placesOf(withReport(exchanged, 'pg2', null))[1]).to.equal('n2 10.9.0.2:5432');
  });

  it('moves once a reclone confirms it', () => {
    const confirmed = { ...moved, state: unregisterVolume(moved.state!, 'pg2') };
    expect(stepsOf(confirmed, {})).to.equal('update pg2, clone pg2, steady');
    expect(settle(confirmed).situation.state?.volumes['pg2']?.nodeId).to.equal('id-n3');
  });

  it('does not register the volume that its removed service reported last', () => {
    const { report } = moved.observation.reports['pg2']!;
    const released = { ...running(), state: unregisterVolume(moved.state!, 'pg2') };
    expect(decide(released).rule).to.equal('record-volume');
    const stale = withReport(released, 'pg2', { ...report, taskId: 'a removed task' });
    expect(decide(stale).rule).not.to.equal('record-volume');
  });

  it('exchanges nodes with a standby that has the same port', () => {
    const trio = running({ failover, replication, servers: [pg1, pg2, pg3] });
    const edited = withSpec(trio, { servers: [pg1, on('pg2', 'n3'), on('pg3', 'n2')] });
    const state = unregisterVolume(unregisterVolume(edited.state!, 'pg2'), 'pg3');
    const { situation } = settle({ ...edited, state }, ({ observation }) => {
      const published = observation
        .swarm!.services.map(readPlacement)
        .flatMap(({ nodeId, port }) => (port === null ? [] : `${nodeId}:${port}`));
      expect(published).to.have.length(new Set(published).size);
    });
    expect(placesOf(situation).slice(1)).to.deep.equal(['n3 10.9.0.3:5432', 'n2 10.9.0.2:5432']);
  });

  it('stops being a synchronous standby before it moves', () => {
    const trio = running({ replication, servers: [pg1, on('pg2', 'n1', 5433), pg3] });
    const edited = withSpec(trio, { servers: [pg1, on('pg2', 'n1', 5433), on('pg3', 'n2')] });
    const confirmed = { ...edited, state: unregisterVolume(edited.state!, 'pg3') };
    expect(trio.state?.sync.wanted?.names).to.deep.equal(['pg3']);
    settle(confirmed, ({ state }, { rule }) => {
      if (rule === 'service-update') expect(state?.sync.guaranteed?.names).to.deep.equal(['pg2']);
    });
  });

  it('moves at once if its node is down', () => {
    const nodes = pair.observation.swarm!.nodes.map((node) =>
      node.hostname === 'n2' ? { ...node, state: 'down' } : node,
    );
    const lost = withSwarm(withReport(moved, 'pg2', null), { nodes });
    expect(decide(lost).because).to.match(/^the service for pg2 differs.*id-n3/);
  });
});

describe('a removed server', () => {
  const backup = { id: '20260101T000000Z', verification: null } as BackupSummary;
  const archive = (hasWalOf: readonly string[]): ArchiveReport => ({
    ...{ last: null, failure: null, waiting: 0, pausedLeftMs: null, room: null, window: null },
    hasWalOf,
  });
  const removed = withSpec(running(), { servers: [pg1] });
  const reasonOf = (situation: ClusterSnapshot): string | undefined =>
    statusOf(situation).conditions.find(({ type }) => type === 'UpToDate')?.message;

  it('stays until its backups and WAL have been copied', () => {
    const holding = withReport(removed, 'pg2', { backups: [backup], archive: archive([]) });
    expect(reasonOf(holding)).to.match(
      /backup 20260101T000000Z has not been copied.*docker service rm pgswarm-orders-pg2/,
    );
    const copying = withReport(holding, 'pg1', { backups: [backup], archive: archive([]) });
    expect(reasonOf(copying)).to.include('its archived WAL has not been copied');
    expect(decide(withReport(copying, 'pg1', { archive: archive(['pg2']) })).rule).to.equal(
      'member-release',
    );
  });

  it('stays with the only copy of a backup when a new leader never hears from it', () => {
    const lost = withReport(
      afterRecord(withReport(removed, 'pg2', { backups: [backup] })),
      'pg2',
      null,
    );
    expect(reasonOf(lost)).to.include('has WAL or backups that no remaining server has');
    const services = lost.observation.swarm!.services.filter(({ name }) => !name.endsWith('pg2'));
    expect(decide(withSwarm(lost, { services })).rule).to.equal('member-release');
  });

  it('stays with the only copy of a backup while its new container opens the archive', () => {
    const holding = withReport(removed, 'pg2', { backups: [backup], archive: archive([]) });
    const recorded = withReport(afterRecord(holding), 'pg1', { archive: archive(['pg2']) });
    const workers = [{ name: 'backup-catalogue', lastSuccessAgeMs: null, failure: null }];
    for (const starting of [{ archive: null }, { workers }]) {
      const restarted = withReport(recorded, 'pg2', { backups: [], ...starting });
      expect(decide(restarted)).to.deep.include({ rule: 'member-retained', steps: [] });
    }
    expect(decide(withReport(recorded, 'pg2', { backups: [] })).rule).to.equal('member-release');
  });

  it('stays while it opens its archive, if it was removed during a restart', () => {
    const copied = withReport(removed, 'pg1', { archive: archive(['pg2']) });
    const ruleWith = (report: Parameters<typeof withReport>[2]): string =>
      decide(withReport(copied, 'pg2', { archive: archive([]), ...report })).rule;
    const worker = { name: 'disk-space', lastSuccessAgeMs: null, failure: null };
    expect(ruleWith({ archive: null, workers: [worker] })).to.equal('member-retained');
    for (const name of ['backup-catalogue', 'upgrade-history']) {
      expect(ruleWith({ workers: [{ ...worker, name }] })).to.equal('member-retained');
      const listed = { ...worker, name, lastSuccessAgeMs: 0 };
      expect(ruleWith({ workers: [listed] })).to.equal('member-release');
    }
  });

  it('stays while a backup that is too old for a report cannot be copied', () => {
    const backups = Array.from({ length: 50 }, (_, index) => ({ ...backup, id: `${index}` }));
    const copied = withReport(withReport(removed, 'pg2', { backups }), 'pg1', { backups });
    expect(decide(copied).rule).to.equal('member-release');
    const failure = { reason: 'NoRoom', message: 'no space', forMs: 0 } as const;
    const workers = [{ name: 'backup-copy', lastSuccessAgeMs: null, failure }];
    expect(reasonOf(withReport(copied, 'pg1', { workers }))).to.include('could not copy');
  });

  describe('with backups from before a major upgrade', () => {
    const unlisted = { version: 17, installed: [17], canLink: true } as const;
    const earlier = { id: backup.id, systemIdentifier: '1', postgresVersion: '16.5' };
    const majorUpgrade = { ...unlisted, earlierBackups: [{ ...backup, ...earlier }] };
    const retiredSystems = [{ systemIdentifier: '1', at: pair.now, hasDumps: false }];
    const holding = withReport(
      withReport(withState(removed, { retiredSystems }), 'pg1', { archive: archive(['pg2']) }),
      'pg2',
      { majorUpgrade, archive: archive([]) },
    );

    it('stays until they expire, unless a remaining server has them', () => {
      expect(reasonOf(holding)).to.match(/16.5.*20260101T000000Z.*docker service rm/);
      const recorded = afterRecord(holding);
      const ruleWith = (name: string, report: Parameters<typeof withReport>[2]): string =>
        decide(withReport(recorded, name, report)).rule;
      expect(ruleWith('pg2', { majorUpgrade: unlisted })).to.equal('member-retained');
      expect(ruleWith('pg2', null)).not.to.equal('member-release');
      expect(ruleWith('pg1', { majorUpgrade })).to.equal('member-release');
      const expired = { ...unlisted, earlierBackups: [] };
      expect(ruleWith('pg2', { majorUpgrade: expired })).to.equal('member-release');
    });

    const copying = (from: readonly string[]): Parameters<typeof withReport>[2] => ({
      majorUpgrade: { ...majorUpgrade, copiedArchives: [{ systemIdentifier: '1', from }] },
    });

    it('stays until their WAL has been copied too', () => {
      const offering = withReport(holding, 'pg2', copying([]));
      expect(reasonOf(withReport(offering, 'pg1', copying([])))).to.include('not been copied');
      expect(decide(withReport(offering, 'pg1', copying(['pg2']))).rule).to.equal('member-release');
    });

    it('is removed in a plan, which expects the copy', () => {
      const offering = withReport(pair, 'pg2', { ...copying([]), archive: archive([]) });
      expect(stepsOf(offering, { servers: [pg1] })).to.include('remove pg2');
    });

    it('gives its port to the new primary meanwhile', () => {
      const single = withReport(running({ servers: [pg1] }), 'pg1', { majorUpgrade });
      expect(stepsOf(single, { primary: 'pg2', servers: [on('pg2', 'n1')] })).to.equal(
        'clone pg2, primary pg2, update pg1, update pg2, member-retained',
      );
    });
  });

  it('is released if it was lost before the edit', () => {
    expect(decide(withReport(removed, 'pg2', null)).rule).to.equal('member-release');
  });

  it('is shown in the status, and stays if its entry is restored', () => {
    const replacing = round(withSpec(pair, { servers: [pg1, pg3] })).situation;
    expect(statusOf(replacing).servers.map(({ removed: isRemoved }) => isRemoved)).to.deep.equal([
      undefined,
      true,
      undefined,
    ]);
    expect(stepsOf(replacing, { servers: [pg1, pg2] })).to.equal('remove pg3, steady');
  });

  it('is replaced as primary even if an earlier version did not record it', () => {
    const state = { ...pair.state!, members: null };
    const volumes = Object.fromEntries(
      Object.entries(state.volumes).map(([name, { volumeId }]) => [name, { volumeId }]),
    );
    const left = { ...pair, state: { ...state, volumes } };
    expect(stepsOf(left, { servers: [pg2], primary: 'pg2' })).to.equal(
      'primary pg2, remove pg1, steady',
    );
  });
});
