/** Runs both retention policies over months of backups, with outages of the store. */
import { expect } from 'chai';
import fc from '../../../support/properties';
import {
  containsSegment,
  mergeSegmentInventories,
} from '../../../../src/core/backups/archive/inventory';
import { DEFAULT_WAL_SEGMENT_BYTES as segmentBytes } from '../../../../src/core/backups/archive/wal-files';
import { summarizeBackup } from '../../../../src/core/backups/backup';
import { type OffSiteRetentionSpec } from '../../../../src/core/model/types/off-site';
import {
  mergeOffSiteRetention,
  withTiersAsWindow,
} from '../../../../src/core/backups/retention/off-site';
import { DAY_MS } from '../../../../src/core/backups/retention/tiers';
import { Copy, type Taken } from '../../../support/retained-copy';
import { position } from './archive-world';
import { decideBackupRetention } from '../../../../src/core/backups/retention/pruning';

/** A Monday. */
const START_MS = Date.parse('2024-01-01T01:00:00Z');
const LOCAL = { keep: 1, maxAgeMs: null };

interface Step {
  readonly hours: number;
  readonly isIncremental: boolean;
  readonly uploads: 'all' | 'backups' | 'wal' | 'nothing';
  /** Retention then runs once more, with the operator leader's clock this far behind. */
  readonly slowHours?: number;
}

async function live(own: OffSiteRetentionSpec, steps: readonly Step[]) {
  const [local, store, all] = [new Copy(), new Copy(), [] as Taken[]];
  const offSiteRules = mergeOffSiteRetention(LOCAL, own)!;
  let nowMs = START_MS;
  for (const { hours, isIncremental, uploads, slowHours = 0 } of steps) {
    nowMs += hours * 3_600_000;
    const [at, segment] = [new Date(nowMs).toISOString(), 3 * all.length + 1];
    const wal = {
      timeline: 1,
      startLsn: position(segment + 0.25),
      stopLsn: position(segment + 0.5),
    };
    const parent = isIncremental ? (all.at(-1)?.id ?? null) : null;
    all.push({
      id: at,
      method: 'base',
      parent,
      startedAt: at,
      stoppedAt: at,
      wal,
      segment,
      verification: null,
    } as Taken);
    local.backups = [...local.backups, all.at(-1)!];
    local.inventory = mergeSegmentInventories(local.inventory, [
      { timeline: 1, from: segment, to: segment + 2 },
    ]);
    if (['all', 'backups'].includes(uploads)) {
      store.backups = [...new Set([...store.backups, ...local.backups])];
    }
    if (['all', 'wal'].includes(uploads)) {
      store.inventory = mergeSegmentInventories(store.inventory, local.inventory);
    }
    for (const leaderMs of new Set(
      [0, slowHours].map((each) => nowMs + 60_000 - each * 3_600_000),
    )) {
      await local.prune({
        rules: LOCAL,
        offSiteRules,
        leaderMs,
        storedOffSite: uploads === 'nothing' ? undefined : store,
      });
      await store.prune({ rules: offSiteRules, leaderMs }, local.ids);
    }
  }
  return { local, store, all, nowMs: nowMs + 60_000 };
}

describe('off-site retention', () => {
  const DAILY: Step = { hours: 24, isIncremental: false, uploads: 'all' };

  it('keeps the first backup of each period, and WAL only for the window', async () => {
    const rules = { keep: 2, maxAgeMs: null, daily: 3, weekly: 2, monthly: 2 };
    const { local, store } = await live(rules, Array<Step>(73).fill(DAILY));
    expect(local.ids.map((id) => id.slice(5, 10))).to.deep.equal(['03-14']);
    expect(store.ids.map((id) => id.slice(5, 10)).join(' ')).to.equal(
      '02-01 03-01 03-04 03-11 03-12 03-13 03-14',
    );
    expect(store.inventory).to.deep.equal([{ timeline: 1, from: 214, to: 219 }]);
    expect(withTiersAsWindow(rules)).to.deep.equal({ keep: 2, maxAgeMs: 62 * DAY_MS });
  });

  it("keeps the backups of its tiers while the leader's clock is behind", async () => {
    const { store } = await live({ keep: 1, maxAgeMs: null, monthly: 2 }, [
      ...Array<Step>(40).fill(DAILY),
      { ...DAILY, slowHours: 365 * 24 },
    ]);
    expect(store.ids.map((id) => id.slice(5, 10)).join(' ')).to.equal('01-02 02-01 02-11');
  });

  it('does not let a backup that is dated in the future displace a real period', async () => {
    const { store, nowMs } = await live({ keep: 9, maxAgeMs: null }, Array<Step>(3).fill(DAILY));
    store.backups = store.backups.with(1, {
      ...store.backups[1]!,
      startedAt: '2099-01-01T00:00:00Z',
    });
    await store.prune({ rules: { keep: 1, maxAgeMs: null, monthly: 1 }, leaderMs: nowMs });
    expect(store.ids.map((id) => id.slice(5, 10)).join(' ')).to.equal('01-02 01-03 01-04');
  });

  it('replaces a damaged backup by an older one, and continues to expire the rest', async () => {
    const { store, nowMs } = await live({ keep: 40, maxAgeMs: null }, Array<Step>(36).fill(DAILY));
    const verification = { at: '', problem: 'damaged', isCorrupt: true } as const;
    store.backups = store.backups.map((each) =>
      /-(01-10|02-01|02-06)T/.test(each.id) ? { ...each, verification } : each,
    );
    await store.prune({ rules: { keep: 2, maxAgeMs: null, monthly: 2 }, leaderMs: nowMs });
    expect(store.ids.map((id) => id.slice(5, 10)).join(' ')).to.equal(
      '01-02 02-01 02-02 02-04 02-05 02-06',
    );
    expect(store.inventory).to.deep.equal([{ timeline: 1, from: 100, to: 108 }]);
  });

  it('keeps no more WAL locally than the window while the store is unreachable', async () => {
    const { local } = await live(
      { keep: 2, maxAgeMs: null, monthly: 12 },
      Array<Step>(40).fill({ ...DAILY, uploads: 'nothing' }),
    );
    expect(local.ids.map((id) => id.slice(5, 10)).join(' ')).to.equal('01-02 02-01 02-09 02-10');
    expect(local.inventory).to.deep.equal([{ timeline: 1, from: 115, to: 120 }]);
  });

  it("keeps the WAL between the store's window and a restored cluster's first backup", async () => {
    const rules = { keep: 7, maxAgeMs: null };
    const { local, nowMs } = await live(rules, Array<Step>(4).fill(DAILY));
    const context = {
      rules: LOCAL,
      offSiteRules: mergeOffSiteRetention(LOCAL, rules)!,
      leaderMs: nowMs,
    };
    const storedUpTo = (to: number) => ({
      ids: ['earlier'],
      inventory: [{ timeline: 1, from: 1, to }],
    });
    local.inventory = [{ timeline: 1, from: 5, to: 12 }];
    await local.prune(context);
    expect(local.inventory).to.eql([{ timeline: 1, from: 5, to: 12 }]);
    await local.prune({ ...context, storedOffSite: storedUpTo(6) });
    expect(local.inventory).to.eql([{ timeline: 1, from: 7, to: 12 }]);
    await local.prune({ ...context, storedOffSite: storedUpTo(12) });
    expect(local.inventory).to.eql([{ timeline: 1, from: 10, to: 12 }]);
  });

  it('keeps the backups that a restore has abandoned for a day', async () => {
    const [abandoned, next] = (await live(LOCAL, [DAILY, DAILY])).all.map((each) =>
      summarizeBackup(each),
    );
    const backups = [abandoned!, { ...next!, wal: { ...next!.wal!, timeline: 2 } }];
    const store = {
      backups,
      segmentBytes,
      inventory: [],
      histories: { 2: [{ timeline: 1, endLsn: position(1) }] },
    };
    const verdictAfter = (days: number) =>
      decideBackupRetention(store, [], {
        rules: mergeOffSiteRetention(LOCAL, LOCAL)!,
        nowMs: Date.parse(next!.id) + days * DAY_MS,
      })[0]!.verdict;
    expect([0.9, 1.1].map(verdictAfter)).to.deep.equal(['keep', 'delete']);
  });

  it('never deletes what a retained recovery point needs', async () => {
    const count = fc.integer({ min: 1, max: 4 });
    const rules = fc.record({
      keep: fc.option(count),
      maxAgeMs: fc.option(
        count.map((n) => n * DAY_MS),
        { freq: 2 },
      ),
      daily: count,
      weekly: count,
      monthly: count,
    });
    const step = fc.record({
      hours: fc.constantFrom(5, 24, 24, 200),
      isIncremental: fc.boolean(),
      uploads: fc.constantFrom('all', 'all', 'backups', 'wal', 'nothing'),
      slowHours: fc.constantFrom(0, 0, 0, 1, 100, 10_000),
    });
    const property = fc.asyncProperty(
      rules,
      fc.array(step, { maxLength: 30, size: 'max' }),
      async (own, steps) => {
        const { local, store, all, nowMs } = await live(own, [...steps, DAILY]);
        const firsts = (periods: number, periodOf: (id: string) => unknown) =>
          all
            .filter(({ id }, at) => at === 0 || periodOf(all[at - 1]!.id) !== periodOf(id))
            .slice(-periods);
        const start = all.findLastIndex(({ id }) => Date.parse(id) <= nowMs - (own.maxAgeMs ?? 0));
        const window = all.slice(Math.max(0, Math.min(start, all.length - (own.keep ?? 1))));
        const points = [
          ...window,
          ...firsts(own.daily, (id) => id.slice(0, 10)),
          ...firsts(own.weekly, (id) =>
            Math.floor((Date.parse(id) - START_MS + 3_600_000) / (7 * DAY_MS)),
          ),
          ...firsts(own.monthly, (id) => id.slice(0, 7)),
        ];
        const chainOf = ({ id, parent }: Taken): string[] => [
          id,
          ...all.filter((each) => each.id === parent).flatMap(chainOf),
        ];
        expect(store.ids).to.have.members([...new Set(points.flatMap(chainOf))]);
        for (let number = window[0]!.segment; number <= 3 * all.length; number += 1) {
          expect(
            containsSegment(store.inventory, { timeline: 1, number }),
            `segment ${number}`,
          ).to.equal(true);
        }
        expect(local.ids).to.deep.equal([all.at(-1)!.id]);
      },
    );
    await fc.assert(property, { numRuns: 200 });
  });
});
