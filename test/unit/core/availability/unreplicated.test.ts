/** Checks that only a user or a fault causes a switchover that loses unlogged rows or logical slots. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runCli } from '../../../../src/cli/main';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { detectPrimaryFailure } from '../../../../src/core/availability/failover/primary-failure';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import { specRecordName, stateRecordName } from '../../../../src/core/base/names';
import { type Report } from '../../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { simulateParameterChange } from '../../../../src/core/databases/parameter-changes';
import { type SpecRecord } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import {
  round,
  running,
  settle,
  spec,
  withReport,
  withSpec,
  withState,
  withSwarm,
  withoutContents,
} from '../../../support/world';

const failover = { ...spec().failover, mode: 'automatic' } as const;
const pair = running({ failover });
const UNLOGGED = {
  contents: { collations: [], slots: [], unlogged: { count: 1, names: ['app: public.cache'] } },
};
const SLOT = { name: 'cdc', synced: false, usable: true, active: true, confirmedLsn: null };
const unlogged = withReport(pair, 'pg1', UNLOGGED);

function withParameter(situation: ClusterSnapshot): ClusterSnapshot {
  const { postgres } = situation.record.spec;
  const parameters = { ...postgres.parameters, shared_buffers: '256MB' };
  const changed = withSpec(situation, { postgres: { ...postgres, parameters } });
  return simulateParameterChange(changed, postgres.parameters);
}

const withImage = (situation: ClusterSnapshot): ClusterSnapshot =>
  withSpec(situation, { image: 'pgswarm:next' });

function runUntil(situation: ClusterSnapshot, rule: string): ClusterSnapshot {
  let now = situation;
  for (let count = 0; count < 100; count += 1) {
    const next = round(now);
    if (next.decision.rule === rule) return next.situation;
    now = next.situation;
  }
  throw new Error(`${rule} never acted`);
}

const countPromotions = (situation: ClusterSnapshot): number =>
  settle(situation).situation.state!.term - pair.state!.term;

describe('a primary with data that is not replicated', () => {
  for (const [name, situation, why] of [
    ['an unlogged table', unlogged, 'would empty unlogged tables (app: public.cache)'],
    [
      'a slot without failover',
      withReport(pair, 'pg1', { logicalSlots: [{ ...SLOT, failover: false }] }),
      'would abandon logical slots (cdc)',
    ],
    [
      'unknown contents',
      withoutContents(pair, 'pg1'),
      'has not reported whether it has unlogged tables',
    ],
  ] as const) {
    for (const [change, edit, writeGap] of [
      ['a parameter', withParameter, /PostgreSQL restart/],
      ['an image', withImage, /replaces the primary's container/],
    ] as const) {
      it(`restarts in place for ${change} if it has ${name}`, () => {
        const plan = planReconciliation(edit(situation));
        expect(plan.lines.find(({ rule }) => rule === 'restart-in-place')?.text).to.include(why);
        expect(plan.writeGap).to.match(writeGap);
        expect([plan.end.rule, plan.leftBehind]).to.deep.equal(['steady', []]);
        expect(countPromotions(edit(situation))).to.equal(0);
      });
    }
  }

  it('switches over and back if its slot follows', () => {
    const { postgres } = pair.record.spec;
    const logical = running({
      failover,
      postgres: { ...postgres, parameters: { wal_level: 'logical' } },
    });
    const slotted = withReport(logical, 'pg1', { logicalSlots: [{ ...SLOT, failover: true }] });
    const synchronized = withReport(slotted, 'pg2', {
      logicalSlots: [{ ...SLOT, failover: true, synced: true, active: false }],
    });
    expect(countPromotions(withImage(synchronized))).to.equal(2);
  });

  it('gives way to a declared primary, and to a requested switchover', () => {
    expect(countPromotions(withSpec(unlogged, { primary: 'pg2' }))).to.equal(1);
    const rollout = { because: 'ada', primary: 'switchover', isRequested: true } as const;
    const restart = { id: 'r', servers: ['pg1'], rollout };
    expect(countPromotions(withState(unlogged, { restart }))).to.equal(2);
  });

  it('is not stopped if it reports a new table with its checkpoint', () => {
    const late = withReport(runUntil(withImage(pair), 'switchover-begin'), 'pg1', UNLOGGED);
    expect(decide(late).rule).to.equal('switchover-give-up');
    expect([countPromotions(late), settle(late).decision.rule]).to.deep.equal([0, 'steady']);
  });

  it('keeps a role that it took over for an update, and names the command', () => {
    const interim = withReport(runUntil(withImage(pair), 'promotion-finish'), 'pg2', UNLOGGED);
    const { situation, decision } = settle(interim);
    expect(situation.state?.primary).to.equal('pg2');
    expect(decision.because).to.match(/would empty unlogged.*pgswarm promote orders pg1/);
  });

  it('does not fail back automatically', () => {
    const request = {
      to: 'pg2',
      at: pair.now,
      by: 'ada',
      waitMs: 3_600_000,
      acceptsLoss: false,
      primaryIsDead: false,
    };
    const promoted = settle(withState(pair, { request })).situation;
    const auto = { ...failover, failback: 'auto', failbackAfterMs: 0 } as const;
    const observation = { ...promoted.observation, streamingSinceMs: { pg1: 0 } };
    const due = withSpec({ ...promoted, observation }, { failover: auto });
    expect(settle(due).situation.state?.primary).to.equal('pg1');
    const { situation, decision } = settle(withReport(due, 'pg2', UNLOGGED));
    expect(situation.state?.primary).to.equal('pg2');
    expect(decision.because).to.match(/Failback is postponed.*pgswarm promote orders pg1/);
  });

  describe('while its container is replaced', () => {
    const replaced = runUntil(withImage(unlogged), 'restart-in-place');

    function silentFor(ms: number, last: Partial<Report>): ClusterSnapshot {
      const { observation, nowMs } = replaced;
      const report = { ...observation.reports['pg1']!.report, ...last };
      const reports = { ...observation.reports, pg1: { report, seenAtMs: nowMs - ms } };
      return withReport(
        { ...replaced, observation: { ...observation, reports, grants: [], leadingSinceMs: 0 } },
        'pg2',
        { promiseLeftMs: null },
      );
    }
    const hasFailed = (situation: ClusterSnapshot): boolean =>
      detectPrimaryFailure(buildClusterView(situation, situation.state!)) !== null;

    it('does not hand over its role', () => {
      expect(countPromotions(withReport(replaced, 'pg1', { isLeaving: true }))).to.equal(0);
    });

    it('has failed only if the new container is overdue or the node is down', () => {
      const leaving = silentFor(30_000, { isLeaving: true });
      const nodes = leaving.observation.swarm!.nodes.map((each) =>
        each.hostname === 'n1' ? { ...each, state: 'down' } : each,
      );
      const overdue = silentFor(121_000, { isLeaving: true });
      const crashed = silentFor(30_000, {});
      expect(
        [leaving, overdue, withSwarm(leaving, { nodes }), crashed].map(hasFailed),
      ).to.deep.equal([false, true, true, true]);
    });
  });

  describe('in the CLI', () => {
    const folder = mkdtempSync(join(tmpdir(), 'pgswarm-unreplicated-'));
    after(() => rmSync(folder, { recursive: true, force: true }));
    const file = join(folder, 'orders.yaml');
    writeFileSync(
      file,
      `apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: orders }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.200.0/24 }
  primary: pg2
  servers: [{ name: pg1, node: { hostname: n1 } }, { name: pg2, node: { hostname: n2 } }]
`,
    );

    async function isSubmitted(argv: readonly string[], answer: string | null): Promise<boolean> {
      const swarm = await world(unlogged);
      const output = recordingOutput(answer);
      await runCli(argv, portsOf(swarm, output));
      expect(output.text().replaceAll(/\s+/g, ' ')).to.include(
        'unlogged table (app: public.cache)',
      );
      const record = await swarm.store.read<SpecRecord>(specRecordName('orders'));
      const state = await swarm.store.read<ClusterState>(stateRecordName('orders'));
      const isRequested = state!.value.events.some(({ rule }) => rule === argv[0]);
      return isRequested || record!.value.spec.primary === 'pg2';
    }

    for (const argv of [
      ['promote', 'orders', 'pg2', '--wait', '1'],
      ['restart', 'orders', '--switchover', '--wait', '1'],
      ['apply', file],
    ]) {
      it(`${argv[0]} names the loss, and asks only at a terminal`, async () => {
        expect(await isSubmitted(argv, 'no')).to.equal(false);
        expect(await isSubmitted(argv, 'pg2')).to.equal(true);
        expect(await isSubmitted([...argv, '--yes'], 'no')).to.equal(true);
        expect(await isSubmitted(argv, null)).to.equal(true);
      });
    }
  });
});
