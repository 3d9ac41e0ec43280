/** A stricter retention policy reaches the servers only after a day. */
import { expect } from 'chai';
import { runCli } from '../../../../src/cli/main';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { collectWarnings } from '../../../../src/core/reporting/conditions/warnings';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateStep } from '../../../../src/core/reconcile/plan/model';
import { stateRecordName } from '../../../../src/core/base/names';
import { clusterIdentity } from '../../../../src/core/availability/recovery-files/identity';
import { type OffSiteRetentionSpec } from '../../../../src/core/model/types/off-site';
import { getAdoptedRetention } from '../../../../src/core/backups/retention/active-policy';
import { DAY_MS } from '../../../../src/core/backups/retention/tiers';
import { retentionRules } from '../../../../src/core/reconcile/rules/retention';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { type RetentionSpec, type Spec } from '../../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../../src/core/model/state';
import { portsOf, recordingOutput, world } from '../../../support/cli-ports';
import fc from '../../../support/properties';
import { afterRecord, running, spec, withSpec, withState } from '../../../support/world';
import { HOUR_MS } from './archive-world';

const keep = (count: number | null): RetentionSpec => ({ keep: count, maxAgeMs: null });

const declare = (retention: RetentionSpec, offSite?: OffSiteRetentionSpec): Partial<Spec> => ({
  backup: { retention, schedules: [] },
  archive: {
    ...spec().archive,
    remote: { volume: 'nfs', secret: 'keys', ...(offSite && { retention: offSite }) },
  },
});

const viewOf = (cluster: ClusterSnapshot): ClusterView => buildClusterView(cluster, cluster.state!);

function assigned(cluster: ClusterSnapshot): readonly (OffSiteRetentionSpec | undefined)[] {
  const { retention, archive } = findAssignment(viewOf(cluster), 'pg2')!.settings;
  return [retention, archive.remote?.retention];
}

function reconcile(cluster: ClusterSnapshot): ClusterSnapshot {
  const steps = retentionRules
    .map(({ evaluate }) => evaluate(viewOf(cluster)))
    .find(Boolean)?.steps;
  return steps === undefined ? cluster : reconcile(steps.reduce(simulateStep, cluster));
}

const advance = (cluster: ClusterSnapshot, monotonicMs: number, wallMs = monotonicMs) =>
  reconcile({
    ...cluster,
    nowMs: cluster.nowMs + monotonicMs,
    now: new Date(Date.parse(cluster.now) + wallMs).toISOString(),
  });

const edit = (cluster: ClusterSnapshot, ...policy: Parameters<typeof declare>): ClusterSnapshot =>
  reconcile(withSpec(cluster, declare(...policy)));

const warningOf = (cluster: ClusterSnapshot): string | undefined =>
  collectWarnings(viewOf(cluster)).find(({ reason }) => reason === 'RetentionChangePending')
    ?.message;

describe('the delay of a stricter retention policy', () => {
  const monthly = { ...keep(null), monthly: 12 };
  const original = running(declare(keep(14), monthly));
  const mistyped = edit(original, keep(1));

  it('hands the servers the previous policy for 24 hours', () => {
    expect(assigned(withSpec(original, declare(keep(1))))).to.deep.equal([keep(14), monthly]);
    const almost = advance(mistyped, 23 * HOUR_MS);
    expect(assigned(almost)).to.deep.equal([keep(14), monthly]);
    expect(warningOf(almost)).to.include('after 2026-01-02T00:10:00.000Z');
    const after = advance(almost, HOUR_MS);
    expect([...assigned(after), warningOf(after)]).to.deep.equal([keep(1), undefined, undefined]);
  });

  it('ends without a trace if the edit is reverted', () => {
    const reverted = edit(advance(mistyped, 23 * HOUR_MS), keep(14), monthly);
    expect(reverted.state!.retention).to.deep.equal(original.state!.retention);
    expect(warningOf(reverted)).to.equal(undefined);
  });

  it('keeps the policy of a store that is removed and added again', () => {
    const removed = reconcile(withSpec(original, { archive: spec().archive }));
    expect(warningOf(removed)).to.equal(undefined);
    expect(assigned(edit(advance(removed, 9 * DAY_MS), keep(14)))).to.eql([keep(14), monthly]);
  });

  it('does not interrupt the policy of a cluster from 0.5.0, even if it is paused', () => {
    const state = { ...running({ backup: declare(keep(3)).backup! }).state!, retention: null };
    const paused = { since: original.now, by: 'ada' };
    const upgraded = withState(
      { ...running({ backup: declare(keep(3)).backup! }), state },
      { paused },
    );
    expect(assigned(upgraded)[0]).to.deep.equal(keep(3));
    const edited = withSpec(afterRecord(upgraded), { backup: declare(keep(1)).backup! });
    expect([assigned(edited)[0], decide(edited).steps]).to.deep.equal([keep(3), []]);
  });

  it('retains what any policy of the last day retains, despite a wrong clock or a new leader', () => {
    const count = fc.option(fc.integer({ min: 1, max: 3 }), { freq: 3 });
    const rules = fc.record({ keep: count, maxAgeMs: count.map((days) => days && days * DAY_MS) });
    const step = fc.record({
      policy: fc.option(fc.tuple(rules, fc.option(rules, { nil: undefined })), { freq: 2 }),
      hours: fc.constantFrom(0, 1, 13, 23),
      fault: fc.constantFrom('none', 'none', 'wall', 'monotonic', 'leader'),
      errorMs: fc.constantFrom(-9 * DAY_MS, 9 * DAY_MS),
    });
    const covers = (active?: RetentionSpec, wanted?: RetentionSpec): boolean =>
      (active?.keep ?? 0) >= (wanted?.keep ?? 0) &&
      (active?.maxAgeMs ?? 0) >= (wanted?.maxAgeMs ?? 0);
    const keepsAll = (each?: RetentionSpec): boolean => covers(keep(null), each);
    const property = fc.property(fc.array(step, { maxLength: 12, size: 'max' }), (steps) => {
      let [cluster, trueMs] = [original, 0];
      const replaced: { readonly spec: Spec; readonly atMs: number }[] = [];
      for (const { policy, hours, fault, errorMs } of steps) {
        if (policy !== null) {
          replaced.push({ spec: cluster.record.spec, atMs: trueMs });
          cluster = edit(cluster, ...policy);
        }
        const ms = hours * HOUR_MS;
        trueMs += ms;
        // A leader counts every ten minutes, so two clocks do not jump between two counts.
        const isOff = (clock: string): boolean => hours > 0 && [clock, 'leader'].includes(fault);
        cluster = advance(
          { ...cluster, leaderEpoch: cluster.leaderEpoch + Number(fault === 'leader') },
          ms + (isOff('monotonic') ? errorMs : 0),
          ms + (isOff('wall') ? errorMs : 0),
        );
        const [local, offSite] = assigned(cluster);
        const recent = replaced.filter(({ atMs }) => trueMs - atMs < DAY_MS);
        for (const { backup, archive } of [cluster.record, ...recent].map((each) => each.spec)) {
          if (keepsAll(local)) continue;
          expect(!keepsAll(backup.retention) && covers(local, backup.retention)).to.equal(true);
          expect(covers(offSite, archive.remote?.retention)).to.equal(true);
        }
      }
      const { backup, archive } = cluster.record.spec;
      expect(assigned(advance(cluster, DAY_MS))).to.eql([
        backup.retention,
        archive.remote?.retention,
      ]);
    });
    fc.assert(property, { numRuns: 200 });
  }).timeout(60_000);

  describe('for an adopted archive whose file omits the policy', () => {
    const withFile = (cluster: ClusterSnapshot, backup: object): ClusterSnapshot =>
      reconcile({ ...cluster, record: { ...cluster.record, document: { spec: { backup } } } });
    const adopt = (state: Partial<ClusterState>): ClusterSnapshot =>
      withFile(
        withState(running(declare(keep(2))), {
          retention: getAdoptedRetention({ ...original.state!, ...state }),
        }),
        {},
      );
    const later = advance(adopt({}), 9 * DAY_MS);

    it('does not start until the file names a policy', () => {
      expect(assigned(later)[0]).to.deep.equal(keep(null));
      expect(warningOf(later)).to.match(/Set backup.retention.*archive expire/);
      const almost = advance(withFile(later, { retention: { keep: 2 } }), 23 * HOUR_MS);
      expect(assigned(almost)[0]).to.deep.equal(keep(null));
      expect(assigned(advance(almost, HOUR_MS))[0]).to.deep.equal(keep(2));
    });

    it('runs only if the predecessor had a policy in effect', () => {
      const kept = [original, later].map(({ state }) => {
        const predecessor = { ...clusterIdentity(state!), formerDefaults: [] };
        return assigned(advance(adopt({ predecessor }), DAY_MS))[0];
      });
      expect(kept).to.deep.equal([keep(2), keep(null)]);
    });

    it('is ended by pgswarm archive expire', async () => {
      const made = await world(later);
      await runCli(['archive', 'expire', 'orders', '--yes'], portsOf(made, recordingOutput()));
      const state = (await made.store.read<ClusterState>(stateRecordName('orders')))!.value;
      expect(assigned(reconcile({ ...later, state }))[0]).to.deep.equal(keep(2));
    });
  });

  it('is ended by pgswarm archive expire, but only after a confirmation', async () => {
    const expire = async (answer: string | null, ...options: string[]): Promise<unknown> => {
      const made = await world(mistyped);
      const ports = portsOf(made, recordingOutput(answer));
      const code = await runCli(['archive', 'expire', 'orders', ...options], ports);
      const state = (await made.store.read<ClusterState>(stateRecordName('orders')))!.value;
      return [code === 0, assigned(reconcile({ ...mistyped, state }))[0]?.keep];
    };
    expect([await expire(null), await expire('n')]).to.eql([
      [false, 14],
      [false, 14],
    ]);
    expect([await expire('orders'), await expire(null, '--yes')]).to.eql([
      [true, 1],
      [true, 1],
    ]);
  });
});
