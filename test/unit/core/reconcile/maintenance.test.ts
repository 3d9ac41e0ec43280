import { expect } from 'chai';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { PROTOCOL_VERSION } from '../../../../src/core/model/protocol';
import { maintenanceRules } from '../../../../src/core/reconcile/rules/maintenance';
import { type RuleOutcome } from '../../../../src/core/reconcile/rules/rule';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { type ClusterState } from '../../../../src/core/model/state';
import {
  clearRecloneRequest,
  markServerFenced,
  markServerRestarted,
  markServerUnfenced,
} from '../../../../src/core/reconcile/transitions/maintenance';
import { running, withReport, withSpec, withState } from '../../../support/world';

const pair = running();
const RESTART = { id: 'r1', servers: ['pg2', 'pg1'] } as const;
const asked = withState(pair, { restart: RESTART });
const last = withState(pair, { restart: { id: 'r1', servers: ['pg1'] } });

/** Returns the outcome of the first matching rule. */
function judge(situation: ClusterSnapshot): (RuleOutcome & { readonly rule: string }) | null {
  const view = buildClusterView(situation, situation.state!);
  for (const { id, evaluate } of maintenanceRules) {
    const outcome = evaluate(view);
    if (outcome !== null) return { ...outcome, rule: id };
  }
  return null;
}

const written = (situation: ClusterSnapshot): ClusterState | null => {
  const [step] = judge(situation)?.steps ?? [];
  return step?.kind === 'record' ? step.next : null;
};

const three = running({
  servers: [...pair.record.spec.servers, { name: 'pg3', node: { hostname: 'n3' }, port: 5432 }],
});
const RECLONES = { pg2: { id: 'c2', by: 'ada' }, pg3: { id: 'c3', by: 'ada' } };
/** A reclone has been requested for both standbys. */
const copied = withReport(
  withReport(withState(three, { reclones: RECLONES }), 'pg2', { protocol: PROTOCOL_VERSION }),
  'pg3',
  { protocol: PROTOCOL_VERSION },
);

const standby = pair.observation.reports['pg2']!.report.postgres;
const done = { restartedFor: 'r1' } as const;

interface Row {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly rule: string | null;
  readonly because?: RegExp;
  /** The servers that remain to be restarted, if the rule updates the state. */
  readonly left?: readonly string[] | null;
}

const rows: readonly Row[] = [
  { name: 'a cluster without requests', situation: pair, rule: null },
  {
    name: 'a standby with a pending restart',
    situation: asked,
    rule: 'restart-waits',
    because: /^waiting for pg2 to restart PostgreSQL; remaining servers: pg1$/,
  },
  {
    name: 'a standby that was restarted for an earlier request',
    situation: withReport(asked, 'pg2', { restartedFor: 'r0' }),
    rule: 'restart-waits',
  },
  {
    name: 'an unresponsive standby',
    situation: withReport(asked, 'pg2', null),
    rule: 'restart-waits',
    because: /^pg2 is not responding; remaining servers: pg1$/,
  },
  {
    name: 'a standby that is still starting',
    situation: withReport(asked, 'pg2', {
      ...done,
      postgres: { state: 'starting', recoveryBytes: null },
    }),
    rule: 'restart-waits',
    because: /^PostgreSQL on pg2 is starting; remaining servers: pg1$/,
  },
  {
    name: 'a standby that reports a problem',
    situation: withReport(asked, 'pg2', {
      problem: { reason: 'StartFailed', message: 'out of shared memory' },
    }),
    rule: 'restart-waits',
    because: /^pg2: out of shared memory; remaining servers: pg1$/,
  },
  {
    name: "a restarted standby that is streaming only according to the primary's stale report",
    situation: withReport(asked, 'pg2', {
      ...done,
      postgres: { ...standby, receiver: null } as never,
    }),
    rule: 'restart-waits',
    because: /^pg2 has restarted but is not streaming yet; remaining servers: pg1$/,
  },
  {
    name: 'a standby that streams again',
    situation: withReport(asked, 'pg2', done),
    rule: 'restart-next',
    because: /^pg2 has restarted and is streaming; pg1 is next$/,
    left: ['pg1'],
  },
  {
    name: 'a standby that was removed from the spec',
    situation: withSpec(withState(asked, { members: [] }), {
      servers: pair.record.spec.servers.slice(0, 1),
    }),
    rule: 'restart-next',
    because: /^pg2 is no longer in the spec; pg1 is next$/,
    left: ['pg1'],
  },
  {
    name: 'the primary as the last server',
    situation: last,
    rule: 'restart-waits',
    because: /^waiting for pg1 to restart PostgreSQL$/,
  },
  {
    name: 'a restarted primary that accepts writes',
    situation: withReport(last, 'pg1', done),
    rule: 'restart-next',
    because: /^pg1 has restarted and is accepting writes; no more servers need a restart$/,
    left: null,
  },
  {
    name: 'a fenced standby',
    situation: withState(pair, { fenced: ['pg2'] }),
    rule: 'fenced-server',
    because: /^pg2 is fenced; to start the server, run: pgswarm unfence orders pg2$/,
  },
  {
    name: 'a fenced primary',
    situation: withState(pair, { fenced: ['pg1'] }),
    rule: 'primary-fenced',
    because:
      /cannot accept writes because the primary pg1 is fenced\. To start the server, run: pgswarm unfence orders pg1$/,
  },
  {
    name: 'a standby with a pending reclone',
    situation: copied,
    rule: 'reclone-waits',
    because: /^waiting for pg2 to start recloning$/,
  },
  {
    name: 'a standby that is being recloned',
    situation: withReport(copied, 'pg2', { busy: 'cloning from pg1, 120 of 300 MB' }),
    rule: 'reclone-waits',
    because: /^pg2 is cloning from pg1, 120 of 300 MB$/,
  },
  {
    name: 'a recloned standby that is not streaming yet',
    situation: withReport(copied, 'pg2', {
      reclonedFor: 'c2',
      postgres: { state: 'starting', recoveryBytes: null },
    }),
    rule: 'reclone-waits',
    because: /^pg2 was recloned but is not replicating from the primary yet$/,
  },
];

const ends: readonly {
  readonly name: string;
  readonly situation: ClusterSnapshot;
  readonly because: RegExp;
}[] = [
  {
    name: 'the recloned standby is streaming',
    situation: withReport(copied, 'pg2', { reclonedFor: 'c2' }),
    because: /^pg2 was recloned and is replicating from the primary$/,
  },
  {
    name: 'the standby has become the primary',
    situation: withState(copied, { primary: 'pg2' }),
    because: /^pg2 has become the primary, so the reclone was cancelled$/,
  },
  {
    name: 'the standby was removed from the spec',
    situation: withSpec(copied, {
      servers: three.record.spec.servers.filter(({ name }) => name !== 'pg2'),
    }),
    because: /^pg2 is no longer in the spec$/,
  },
  {
    name: 'the volume is empty and will be cloned anyway',
    situation: withReport(copied, 'pg2', { volume: { kind: 'empty' } }),
    because: /^pg2 has an empty data volume and will be cloned from the primary$/,
  },
];

/** Returns the reclone request ID in each server's assignment. */
const told = (situation: ClusterSnapshot): Readonly<Record<string, string | undefined>> => {
  const view = buildClusterView(situation, situation.state!);
  return Object.fromEntries(
    view.servers.map((server) => {
      const { task } = buildAssignment(view, server);
      return [server.name, task.kind === 'standby' ? task.recloneFor : undefined];
    }),
  );
};

describe('maintenance', () => {
  for (const { name, situation, rule, because, left } of rows) {
    it(`handles ${name}`, () => {
      const outcome = judge(situation);
      expect(outcome?.rule ?? null).to.equal(rule);
      if (because !== undefined) expect(outcome?.because).to.match(because);
      if (left !== undefined) {
        expect(written(situation)?.restart?.servers ?? null).to.deep.equal(left);
      } else expect(outcome?.steps ?? []).to.deep.equal([]);
    });
  }

  for (const { name, situation, because } of ends) {
    it(`proceeds to the next reclone when ${name}`, () => {
      expect(judge(situation)?.because).to.match(because);
      expect(written(situation)?.reclones).to.deep.equal({ pg3: RECLONES.pg3 });
    });
  }

  it('reclones one standby at a time, and never the primary', () => {
    expect(told(copied)).to.deep.equal({ pg1: undefined, pg2: 'c2', pg3: undefined });
    const next = withState(copied, { reclones: { pg3: RECLONES.pg3 } });
    expect(told(next)).to.deep.equal({ pg1: undefined, pg2: undefined, pg3: 'c3' });
    expect(clearRecloneRequest(pair.state!, 'pg2')).to.equal(pair.state);
    // A broken standby blocks a rolling restart, so its reclone must not wait for the restart.
    expect(told(withState(copied, { restart: RESTART }))['pg2']).to.equal('c2');
  });

  const obstacles: Readonly<Record<string, Partial<ClusterState>>> = {
    'the cluster is paused': { paused: { since: '2026-11-21T17:00:00Z', by: 'ada' } },
    'the server is fenced': { fenced: ['pg2'] },
  };
  for (const [because, changes] of Object.entries(obstacles)) {
    it(`postpones a reclone while ${because}`, () => {
      const situation = withState(copied, changes);
      expect(told(situation)['pg2']).to.equal(undefined);
      const view = buildClusterView(situation, situation.state!);
      const waits = maintenanceRules.find(({ id }) => id === 'reclone-waits');
      expect(waits?.evaluate(view)?.because).to.equal(
        `recloning pg2 has been postponed: ${because}`,
      );
    });
  }

  it('skips a fenced server and reports why', () => {
    const view = buildClusterView(withState(asked, { fenced: ['pg2'] }), {
      ...asked.state!,
      fenced: ['pg2'],
    });
    const outcomes = maintenanceRules.map(({ id, evaluate }) => [id, evaluate(view)?.because]);
    expect(Object.fromEntries(outcomes)).to.deep.include({
      'restart-next': 'pg2 is fenced; pg1 is next',
    });
  });

  it('restarts each server once, in the requested order', () => {
    const state = { ...pair.state!, restart: { id: 'r2', servers: ['pg3', 'pg2', 'pg1'] } };
    const second = markServerRestarted(state, 'pg3');
    expect(second.restart).to.deep.equal({ id: 'r2', servers: ['pg2', 'pg1'] });
    expect(markServerRestarted(markServerRestarted(second, 'pg2'), 'pg1').restart).to.equal(null);
    expect(markServerRestarted(pair.state!, 'pg1')).to.equal(pair.state);
  });

  it('keeps the fenced servers sorted and unique', () => {
    const both = markServerFenced(
      markServerFenced(markServerFenced(pair.state!, 'pg2'), 'pg1'),
      'pg2',
    );
    expect(both.fenced).to.deep.equal(['pg1', 'pg2']);
    expect(markServerUnfenced(both, 'pg1').fenced).to.deep.equal(['pg2']);
  });
});
