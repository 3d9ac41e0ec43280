/**
 * Checks that spec changes reach every server in a safe order, using a table of single decisions
 * and complete rollouts against the model.
 */
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import {
  simulateParameterChange,
  describeParameterEffect,
} from '../../../../src/core/databases/parameter-changes';
import { type DumpLoadTask } from '../../../../src/core/model/types/backup';
import { type ServerProblem } from '../../../../src/core/model/protocol';
import {
  activeRestartId,
  findReplacementBlocker,
} from '../../../../src/core/availability/restarts/gate';
import { ROLLING_RESTART_BACKOFF_THRESHOLD } from '../../../../src/core/reconcile/rules/configuration';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import {
  running,
  settle,
  withReport,
  withSpec,
  withState,
  withSwarm,
} from '../../../support/world';

const pair = running();
const server = (number: number): Spec['servers'][number] => ({
  name: `pg${number}`,
  node: { hostname: `n${number}` },
  port: 5432,
});
const three = running({ servers: [1, 2, 3].map(server) });
const alone = running({ servers: [server(1)] });
const supervised = (situation: ClusterSnapshot): ClusterSnapshot =>
  withSpec(situation, { update: { primary: 'supervised' } });

type Parameters = Readonly<Record<string, string>>;

/** Changes the spec's parameters and delivers them to the servers. */
function told(situation: ClusterSnapshot, parameters: Parameters): ClusterSnapshot {
  const { postgres } = situation.record.spec;
  const changed = withSpec(situation, { postgres: { ...postgres, parameters } });
  return simulateParameterChange(changed, postgres.parameters);
}

const MORE = { max_connections: '200' };
const LESS = { max_connections: '50' };
const waiting = told(pair, MORE);
const begun = (situation: ClusterSnapshot): ClusterState => {
  const [step] = decide(situation).steps;
  if (step?.kind !== 'record') {
    throw new Error(`expected a state update: ${decide(situation).because}`);
  }
  return step.next;
};
const REFUSED = {
  heldBack: [],
  refused: { reason: 'SettingsRolledBack', message: 'too much' },
} as const;
const LOAD: DumpLoadTask = {
  request: {
    backup: 'd1',
    database: 'app',
    replace: false,
    requiresAllRows: false,
    by: 'grace',
    at: pair.now,
  },
  begun: { server: 'pg1', bootId: 'model' },
  cancelledBy: null,
};
const imaged = (situation: ClusterSnapshot): ClusterSnapshot =>
  withSpec(situation, { image: 'pgswarm:next' });
const SYNCHRONOUS = { synchronous: { mode: 'any', number: 1, durability: 'required' } } as const;

interface Row {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string;
  readonly because?: RegExp;
}

const rows: readonly Row[] = [
  {
    name: 'a parameter that needs a restart',
    situation: waiting,
    rule: 'restart-begin',
    because: /^pg2 and pg1 must be restarted because max_connections changed$/,
  },
  {
    name: 'another standby is not streaming',
    situation: withReport(told(three, MORE), 'pg3', null),
    rule: 'restart-pending',
    because: /postponed: pg3 is not replicating from the primary/,
  },
  {
    name: 'a dump that is being loaded',
    situation: withState(waiting, { load: LOAD }),
    rule: 'restart-pending',
    because: /postponed: a load of database .* is in progress/,
  },
  {
    name: 'a standby has not received the settings and may need to restart first',
    situation: withReport(waiting, 'pg2', {
      settings: { heldBack: [], refused: null, generation: waiting.record.generation - 1 },
    }),
    rule: 'restart-pending',
    because: /postponed: pg2 has not received the new settings yet/,
  },
  {
    name: 'the only promotable standby is fenced',
    situation: withState(waiting, { fenced: ['pg2'] }),
    rule: 'restart-pending',
    because:
      /postponed: .* while pg2 is fenced\. Run `pgswarm unfence orders pg2`, .* `pgswarm restart orders pg1`$/,
  },
  {
    name: 'only the unfenced standby restarts if it cannot be promoted',
    situation: withState(
      withSpec(told(three, MORE), {
        failover: { ...three.record.spec.failover, priorities: { pg3: 0 } },
      }),
      { fenced: ['pg2'] },
    ),
    rule: 'restart-begin',
    because: /^pg3 must be restarted because/,
  },
  {
    name: 'another standby can take over from the primary',
    situation: withState(told(three, MORE), { fenced: ['pg2'] }),
    rule: 'restart-begin',
    because: /^pg3 and pg1 must be restarted because/,
  },
  {
    name: 'the only standby is fenced and has priority 0',
    situation: withState(
      withSpec(waiting, {
        failover: { ...pair.record.spec.failover, priorities: { pg2: 0 } },
      }),
      { fenced: ['pg2'] },
    ),
    rule: 'restart-begin',
    because: /^pg1 must be restarted because/,
  },
  {
    name: 'the primary needs an update and the only promotable standby is fenced',
    situation: withState(
      withSpec(settle(supervised(imaged(pair))).situation, { update: pair.record.spec.update }),
      { fenced: ['pg2'] },
    ),
    rule: 'update-pending',
    because:
      /needs an update: .*; a switchover is not possible while pg2 is fenced.*pgswarm unfence orders pg2/,
  },
  {
    name: 'restarting the only synchronous standby would block commits',
    situation: told(running({ replication: SYNCHRONOUS }), MORE),
    rule: 'restart-pending',
    because:
      /restarting pg2 .* remaining: 0\)\. To restart anyway, run: pgswarm restart orders pg2/,
  },
  {
    name: 'repeated rollouts have not applied the change',
    situation: withState(waiting, {
      rollouts: {
        generation: waiting.record.generation,
        since: waiting.now,
        count: ROLLING_RESTART_BACKOFF_THRESHOLD,
      },
    }),
    rule: 'restart-pending',
    because: /has not taken effect after 4 rolling restarts/,
  },
  {
    name: 'the backoff grows with each further rollout',
    situation: withState(waiting, {
      rollouts: {
        generation: waiting.record.generation,
        since: '2025-12-31T23:00:00.000Z',
        count: ROLLING_RESTART_BACKOFF_THRESHOLD + 1,
      },
    }),
    rule: 'restart-pending',
    because: /has not taken effect after 5 rolling restarts/,
  },
  {
    name: 'the backoff has elapsed',
    situation: withState(waiting, {
      rollouts: {
        generation: waiting.record.generation,
        since: '2025-12-31T23:00:00.000Z',
        count: ROLLING_RESTART_BACKOFF_THRESHOLD,
      },
    }),
    rule: 'restart-begin',
  },
  {
    name: 'the previous rollouts were for an earlier generation',
    situation: withState(waiting, {
      rollouts: { generation: 1, since: waiting.now, count: ROLLING_RESTART_BACKOFF_THRESHOLD },
    }),
    rule: 'restart-begin',
  },
  {
    name: 'PostgreSQL rejected the settings',
    situation: withReport(pair, 'pg1', {
      problem: { reason: 'ParameterRefused', message: 'no such parameter' },
    }),
    rule: 'settings-refused',
    because: /^pg1: no such parameter$/,
  },
  {
    name: 'a restarted standby reverted to its previous settings',
    situation: withReport(withState(waiting, begun(waiting)), 'pg2', {
      settings: REFUSED,
      restartedFor: begun(waiting).restart!.id,
    }),
    rule: 'restart-rolled-back',
    because: /^pg2: too much$/,
  },
  {
    name: 'reverted settings do not start another rollout',
    situation: withReport(waiting, 'pg2', { settings: REFUSED }),
    rule: 'settings-refused',
  },
  {
    name: 'the primary is next and no standby can take over',
    situation: withState(pair, {
      fenced: ['pg2'],
      restart: { id: 'r', servers: ['pg1'], rollout: { because: 'x', primary: 'switchover' } },
    }),
    rule: 'restart-in-place',
  },
  {
    name: "only the primary's service differs from the spec",
    situation: imaged(alone),
    rule: 'update-begin',
  },
  {
    name: "the primary's service differs and updates are supervised",
    situation: supervised(imaged(alone)),
    rule: 'update-pending',
    because: /primary pg1 requires a manual restart.*pgswarm restart orders pg1 to restart it/,
  },
];

/** Returns the rules that act until the cluster converges, without consecutive duplicates. */
function wayOf(situation: ClusterSnapshot): {
  readonly way: string[];
  readonly end: ClusterSnapshot;
} {
  const way: string[] = [];
  const { situation: end, decision } = settle(situation, (now, { rule, steps }) => {
    const on = now.state?.restart?.servers.join(' ') ?? '';
    const line = steps.length === 0 ? '' : `${rule} ${on}`.trim();
    if (line !== '' && line !== way.at(-1)) way.push(line);
  });
  way.push(decision.rule);
  return { way, end };
}

const SWITCHOVER = ['switchover-begin', 'switchover-stop', 'switchover-promote'];
const switchedOver = (on: string): string[] =>
  [...SWITCHOVER, 'promotion-finish'].map((rule) => `${rule} ${on}`.trim());

describe('configuration', () => {
  for (const { name, situation, rule, because } of rows) {
    it(`${rule}: ${name}`, () => {
      const decision = decide(situation);
      expect(decision.rule, decision.because).to.equal(rule);
      if (because !== undefined) expect(decision.because).to.match(because);
    });
  }

  it('restarts the standbys, switches over and switches back', () => {
    const { way, end } = wayOf(told(three, MORE));
    expect(way).to.deep.equal([
      'restart-begin',
      'restart-next pg2 pg3 pg1',
      'restart-next pg3 pg1',
      ...switchedOver('pg1'),
      'restart-next pg1',
      ...switchedOver(''),
      'steady',
    ]);
    expect(end.state).to.include({ primary: 'pg1', override: null, restart: null });
  });

  it('lowers a limit on the primary first, in place', () => {
    const { way, end } = wayOf(told(three, LESS));
    expect(way).to.deep.equal([
      'restart-begin',
      'restart-next pg1 pg2 pg3',
      'restart-next pg2 pg3',
      'restart-next pg3',
      'steady',
    ]);
    expect(end.state?.term).to.equal(three.state?.term);
  });

  it("restarts a standby for a lower limit only after it has replayed the primary's change", () => {
    const restart = {
      id: 'r',
      servers: ['pg2'],
      rollout: { because: '', primary: 'first' },
    } as const;
    const lowered = withState(pair, { restart });
    const orderWith = (heldBack: readonly string[]): unknown => {
      const told = withReport(lowered, 'pg2', { settings: { heldBack, refused: null } });
      const task = findAssignment(buildClusterView(told, told.state!), 'pg2')?.task;
      return task !== undefined && 'restartFor' in task ? task.restartFor : undefined;
    };
    expect(orderWith(['max_connections'])).to.equal(null);
    expect(orderWith([])).to.equal('r');
  });

  it('restarts standbys for their other changes before lowering a limit', () => {
    const { way } = wayOf(told(pair, { ...LESS, shared_buffers: '256MB' }));
    expect(way).to.deep.equal([
      'restart-begin',
      'restart-next pg2',
      'restart-begin',
      'restart-next pg1 pg2',
      'restart-next pg2',
      'steady',
    ]);
  });

  it('restarts a single server in place', () => {
    expect(wayOf(told(alone, MORE)).way).to.deep.equal([
      'restart-begin',
      'restart-next pg1',
      'steady',
    ]);
  });

  it('does not restart the primary if updates are supervised', () => {
    const { way, end } = wayOf(supervised(told(three, MORE)));
    expect(way).to.deep.equal([
      'restart-begin',
      'restart-next pg2 pg3',
      'restart-next pg3',
      'restart-pending',
    ]);
    const { because, findings } = decide(end);
    expect(because).to.match(
      /^pg1 needs a restart to apply max_connections; the primary pg1 requires/,
    );
    expect(because).to.match(/pgswarm promote orders pg2 to switch over first$/);
    expect(findings[0]?.condition).to.deep.equal({ type: 'UpToDate', reason: 'RestartPending' });
  });

  it('updates the image on the standbys, and on the primary after a switchover', () => {
    const { way, end } = wayOf(imaged(three));
    expect(way).to.deep.equal([
      'service-update',
      'update-begin',
      ...switchedOver('pg1'),
      'service-update pg1',
      'restart-next pg1',
      ...switchedOver(''),
      'steady',
    ]);
    expect(end.state?.primary).to.equal('pg1');
  });

  it("replaces the primary's container when a user requests its restart", () => {
    const waits = supervised(imaged(alone));
    const restart = { id: 'r', servers: ['pg1'] };
    expect(wayOf(withState(waits, { restart })).way).to.deep.equal([
      'service-update pg1',
      'restart-next pg1',
      'steady',
    ]);
  });

  it("restarts a standby whose limit is below the primary's, even if another standby is down", () => {
    const changed = withReport(told(three, MORE), 'pg3', null);
    const { postgres } = changed.observation.reports['pg1']!.report;
    const raised = { ...postgres, pendingRestart: [] } as unknown as typeof postgres;
    const decision = decide(withReport(changed, 'pg1', { postgres: raised }));
    expect(decision.because).to.equal('pg2 must be restarted because max_connections changed');
    const other = told(three, { shared_buffers: '1GB' });
    const away = withReport(withReport(other, 'pg3', null), 'pg1', { postgres: raised });
    expect(decide(away).rule).to.equal('restart-pending');
  });

  it('reports that a switchover is waiting for the rolling restart', () => {
    const restart = begun(told(three, MORE)).restart;
    const asked = withSpec(withState(three, { restart }), { primary: 'pg2' });
    const { findings } = decide(withReport(asked, 'pg3', null));
    expect(findings.map(({ condition }) => condition)).to.deep.include({
      type: 'PrimaryAsDeclared',
      reason: 'RestartUnderWay',
    });
  });

  it("keeps a standby's container while the primary's is being replaced", () => {
    const leaving = withReport(imaged(pair), 'pg1', { isLeaving: true });
    const view = buildClusterView(leaving, leaving.state!);
    expect(findReplacementBlocker(view.servers[1]!, view)).to.equal(
      'the container for pg1 is being replaced',
    );
  });

  it('replaces only one container at a time', () => {
    const changed = imaged(three);
    const [step] = decide(changed).steps;
    const { nowMs, observation } = changed;
    const went = (atMs: number, bootId: string): ClusterSnapshot => {
      const updates = { pg2: { atMs, bootId } };
      return simulateStep({ ...changed, observation: { ...observation, updates } }, step!);
    };
    expect(step?.kind).to.equal('update-service');
    expect(decide(went(nowMs, 'model')).rule).not.to.equal('service-update');
    expect(decide(went(nowMs, 'another')).rule).to.equal('service-update');
    expect(decide(went(nowMs - 10_000, 'model')).rule).to.equal('service-update');
    const leaving = withReport(went(nowMs, 'another'), 'pg2', { isLeaving: true });
    expect(decide(leaving).rule).not.to.equal('service-update');
  });

  describe('with a standby whose state is unknown while the other standby is down', () => {
    /** The primary streams only to these standbys. */
    function streamingTo(situation: ClusterSnapshot, names: readonly string[]): ClusterSnapshot {
      const primary = buildClusterView(situation, situation.state!).primary!.asPrimary!;
      const standbys = primary.standbys.filter((each) => names.includes(each.server));
      const down = withReport(situation, 'pg2', null);
      return withReport(down, 'pg1', { postgres: { ...primary, standbys } });
    }

    function isReplaced(silentMs: number, state: string, streaming: readonly string[]): boolean {
      const changed = imaged(three);
      const task = { id: 't3', service: 'pgswarm-orders-pg3', nodeId: 'id-n3', createdAt: '' };
      const situation = withSwarm(
        streamingTo(simulateStep(changed, decide(changed).steps[0]!), streaming),
        { tasks: [{ ...task, state, desiredState: 'running', error: null }] },
      );
      const { observation, nowMs } = situation;
      const pg3 = { ...observation.reports['pg3']!, seenAtMs: nowMs - silentMs };
      const reports = { ...observation.reports, pg3 };
      return (
        decide({ ...situation, observation: { ...observation, reports } }).rule === 'service-update'
      );
    }

    it('keeps its container after a few missed reports, or while it streams', () => {
      expect(isReplaced(5_000, 'running', [])).to.equal(false);
      expect(isReplaced(120_000, 'running', ['pg3'])).to.equal(false);
    });

    it('replaces its container once it has failed', () => {
      expect(isReplaced(5_000, 'failed', [])).to.equal(true);
      expect(isReplaced(120_000, 'running', [])).to.equal(true);
    });

    it('replaces its container if the other standby is silent too, but streams', () => {
      expect(isReplaced(120_000, 'running', ['pg2', 'pg3'])).to.equal(true);
    });

    it('keeps its container if only its status query fails, and the other standby does not stream', () => {
      const { observation } = streamingTo(three, ['pg3']);
      const lagging = withReport(imaged(three), 'pg1', observation.reports['pg1']!.report);
      const slow = withReport(lagging, 'pg3', { postgres: { state: 'unknown' } });
      const view = buildClusterView(slow, slow.state!);
      expect(findReplacementBlocker(view.servers[2]!, view)).to.include('pg2 is not replicating');
    });

    it("keeps its container while the primary's status query fails, unless the primary is broken", () => {
      const silent = withReport(withReport(imaged(three), 'pg2', null), 'pg3', null);
      const blockerFor = (problem: ServerProblem | null): string | null => {
        const slow = withReport(silent, 'pg1', { postgres: { state: 'unknown' }, problem });
        const view = buildClusterView(slow, slow.state!);
        return findReplacementBlocker(view.servers[2]!, view);
      };
      expect(blockerFor(null)).to.equal('pg1 is not responding at the moment');
      expect(blockerFor({ reason: 'NotAnswering', message: 'timeout' })).to.equal(null);
    });

    it('restarts its PostgreSQL only if it does not stream', () => {
      const rollout = { because: 'x', primary: 'last' } as const;
      const due = withState(three, { restart: { id: 'r', servers: ['pg3'], rollout } });
      const slow = withReport(due, 'pg3', { postgres: { state: 'unknown' } });
      const restartId = (streaming: readonly string[]): string | null => {
        const view = buildClusterView(streamingTo(slow, streaming), slow.state!);
        return activeRestartId(view, view.servers[2]!);
      };
      expect([restartId(['pg3']), restartId([])]).to.deep.equal([null, 'r']);
      const unobserved = buildClusterView(withReport(slow, 'pg1', null), slow.state!);
      expect(activeRestartId(unobserved, unobserved.servers[2]!)).to.equal(null);
    });
  });

  it('does not complete a restart while the old container is about to be replaced', () => {
    const restart = { id: 'r', servers: ['pg2'] };
    const started = withReport(withState(pair, { restart }), 'pg2', { restartedFor: 'r' });
    const updated = (bootId: string): ClusterSnapshot => ({
      ...started,
      observation: {
        ...started.observation,
        updates: { pg2: { atMs: started.nowMs, bootId } },
      },
    });
    expect(decide(updated('another')).rule).to.equal('restart-next');
    expect(decide(updated('model')).rule).to.equal('restart-waits');
  });

  it('postpones restarts while another container is shutting down', () => {
    const leaving = withReport(told(three, MORE), 'pg3', { isLeaving: true });
    expect(decide(leaving).because).to.match(/postponed: the container for pg3 is being replaced/);
  });

  it('replaces the container of a primary that restarts first', () => {
    const restart = {
      id: 'r',
      servers: ['pg1', 'pg2'],
      rollout: { because: 'x', primary: 'first' },
    } as const;
    const { way, end } = wayOf(withState(imaged(pair), { restart }));
    expect(way).to.include('service-update pg1 pg2');
    expect(end.state?.restart).to.equal(null);
  });

  it('keeps a primary that a user promoted during the rollout', () => {
    const request = {
      to: 'pg2',
      at: pair.now,
      by: 'grace',
      waitMs: 3_600_000,
      acceptsLoss: false,
      primaryIsDead: false,
    };
    const restart = {
      id: 'r',
      servers: ['pg3', 'pg1'],
      rollout: { because: 'x', primary: 'switchover' },
    } as const;
    const { end } = wayOf(withState(three, { restart, request }));
    expect(end.state).to.include({ primary: 'pg2', restart: null });
    expect(end.state?.override).to.include({ declared: 'pg1', to: 'pg2' });
  });

  // `failback: hold` does not apply to the temporary switchover of a rollout.
  const held = withSpec(three, { failover: { ...three.record.spec.failover, failback: 'hold' } });

  it('switches back even with failback: hold', () => {
    expect(wayOf(told(held, MORE)).end.state).to.include({ primary: 'pg1', override: null });
  });

  it('switches to a primary that is declared during the rollout', () => {
    const restart = begun(told(held, MORE)).restart;
    const { end } = wayOf(withSpec(withState(told(held, MORE), { restart }), { primary: 'pg3' }));
    expect(end.state).to.include({ primary: 'pg3', override: null, restart: null });
  });

  it('does not undo a failover', () => {
    const override: ClusterState['override'] = {
      ...{ number: 1, declared: 'pg1', from: 'pg1', to: 'pg2' },
      ...{ reason: 'its lease was over', at: held.now },
    };
    const restart = {
      id: 'r',
      servers: ['pg2'],
      rollout: { because: 'x', primary: 'switchover' },
    } as const;
    const { priorities } = held.record.spec.failover;
    const failover = { ...held.record.spec.failover, priorities: { ...priorities, pg3: 200 } };
    const over = withSpec(settle(withSpec(held, { primary: 'pg2' })).situation, {
      primary: 'pg1',
      failover,
    });
    const { end } = wayOf(withState(over, { override, restart }));
    expect(end.state).to.include({ primary: 'pg3', restart: null });
    expect(end.state?.override).to.include({ number: 2, declared: 'pg1', to: 'pg3' });
  });

  it('orders no restart during a role change, or before the primary has switched over', () => {
    const restart = { id: 'r', servers: ['pg1'], rollout: { because: '', primary: 'switchover' } };
    const orderOf = (state: Partial<ClusterState>): unknown => {
      const situation = withState(pair, state);
      const task = findAssignment(buildClusterView(situation, situation.state!), 'pg1')?.task;
      return task !== undefined && 'restartFor' in task ? task.restartFor : undefined;
    };
    expect(orderOf({ restart } as never)).to.equal(null);
    const last = { ...restart, rollout: { because: '', primary: 'last' } } as const;
    expect(orderOf({ restart: last })).to.equal('r');
    const paused = { since: pair.now, by: 'grace' };
    expect(orderOf({ restart: last, paused }), 'paused').to.equal(null);
    const change = begun(withSpec(pair, { primary: 'pg2' })).change;
    expect(orderOf({ restart: last, change })).to.equal(null);
  });

  it('continues the rollout after a failover', () => {
    const restart = {
      id: 'r',
      servers: ['pg3', 'pg1'],
      rollout: { because: '', primary: 'switchover' },
    } as const;
    const promoted = withState(three, { primary: 'pg3', restart });
    const task = findAssignment(buildClusterView(promoted, promoted.state!), 'pg1')?.task;
    expect(task).to.include({ kind: 'standby' });
    expect(wayOf(promoted).end.state?.restart).to.equal(null);
  });

  const effects: readonly (readonly [string, Parameters, Parameters, string])[] = [
    ['work_mem', {}, { work_mem: '8MB' }, 'reload'],
    ['shared_buffers', {}, { shared_buffers: '1GB' }, 'restart, standbys first'],
    ['max_connections', {}, MORE, 'restart, standbys first'],
    ['max_connections', {}, LESS, 'restart, primary first'],
    ['Max_Connections', { Max_Connections: '300' }, MORE, 'restart, primary first'],
    ['max_connections', MORE, {}, 'restart, primary first'],
    ['pg_stat_statements.max', {}, {}, 'reload, or restart if the extension requires it'],
  ];
  for (const [name, before, after, effect] of effects) {
    it(`classifies changing ${name} from ${before[name] ?? 'unset'} to ${after[name] ?? 'unset'}: ${effect}`, () => {
      const [from, to] = [before, after].map(
        (parameters) => ({ version: 17, parameters }) as const,
      );
      expect(describeParameterEffect(name, from!, to!)).to.equal(effect);
    });
  }

  it('recognizes parameters that a later version can reload', () => {
    const effect = (version: 17 | 18): string =>
      describeParameterEffect(
        'autovacuum_max_workers',
        { version, parameters: {} },
        { version, parameters: {} },
      );
    expect([effect(17), effect(18)]).to.deep.equal(['restart, standbys first', 'reload']);
  });
});
