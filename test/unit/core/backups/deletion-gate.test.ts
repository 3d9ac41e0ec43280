/** Lives the same weeks with and without one fault. The fault must not delete anything more. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import sinon from 'sinon';
import fc from '../../../support/properties';
import {
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../../../../src/core/backups/archive/inventory';
import { summarizeBackup } from '../../../../src/core/backups/backup';
import { nextBackupId } from '../../../../src/core/backups/names';
import { type OffSiteRetentionSpec } from '../../../../src/core/model/types/off-site';
import {
  advanceClockHistory,
  type ClockReading,
  describeClockDisagreement,
} from '../../../../src/core/backups/retention/clocks';
import {
  mergeOffSiteRetention,
  listStoredTierBackups,
} from '../../../../src/core/backups/retention/off-site';
import { DAY_MS } from '../../../../src/core/backups/retention/tiers';
import { type RetentionSpec } from '../../../../src/core/model/spec/spec';
import { Copy, type Taken } from '../../../support/retained-copy';
import { HOUR_MS, position } from './archive-world';
import { ruleOnEarlierArchive } from '../../../../src/core/backups/retention/gate';
import { ClockWatch } from '../../../../src/instance/retention/clock-watch';

const START_MS = Date.parse('2024-01-20T01:10:00Z');

interface Fault {
  /** The clocks that are wrong. A `taker` dates the backups, and a `server` applies the policy. */
  readonly clocks?: readonly ('server' | 'leader' | 'taker')[];
  readonly byMs?: number;
  readonly omission?: { place: 'local' | 'store'; after: number; index: number };
  /** A peer is still believed to have a newer backup that it has lost. */
  readonly isOfferOutdated?: true;
}

interface Step {
  readonly hours: number;
  readonly takes: 'full' | 'incremental' | 'dump' | 'nothing';
  readonly isStoreUp: boolean;
}

function take(segment: number, atMs: number, leaderMs = atMs): Taken {
  const at = new Date(atMs).toISOString();
  return {
    ...{ id: `${nextBackupId(new Date(leaderMs), [])}-${segment}`, method: 'base', parent: null },
    ...{ startedAt: at, stoppedAt: at, segment, verification: null },
    wal: { timeline: 1, startLsn: position(segment + 0.25), stopLsn: position(segment + 0.5) },
  } as Taken;
}

let serverMs = 0;

class World {
  readonly local = new Copy();
  readonly store = new Copy();
  readonly #policy;
  #nowMs = START_MS;
  #segment = -2;
  #history: readonly ClockReading[] = [];

  constructor(rules: RetentionSpec, own: OffSiteRetentionSpec | undefined) {
    this.#policy = { rules, offSiteRules: mergeOffSiteRetention(rules, own) };
  }

  get backups(): readonly Taken[] {
    return [...new Set([...this.local.backups, ...this.store.backups])];
  }

  async step({ hours, takes, isStoreUp }: Step, fault: Fault = {}): Promise<void> {
    const { local, store } = this;
    const [nowMs, segment] = [(this.#nowMs += hours * HOUR_MS), (this.#segment += 3)];
    const timeOf = (clock: 'server' | 'leader' | 'taker') =>
      nowMs + (fault.clocks?.includes(clock) === true ? fault.byMs! : 0);
    const leaderMs = timeOf('leader') + 60_000;
    serverMs = timeOf('server') + 60_000;
    const clocks = { serverMs, leaderMs, history: this.#history };
    this.#history = advanceClockHistory(clocks, hours * HOUR_MS);
    const full = take(segment, timeOf('taker'), timeOf('leader'));
    const parent = local.backups.findLast(({ wal }) => wal !== null)?.id ?? null;
    const dump = { ...full, method: 'dump', wal: null } as const;
    const taken = { full, dump, incremental: { ...full, parent }, nothing: [] }[takes];
    local.backups = local.backups.concat(taken);
    const written = [{ timeline: 1, from: segment, to: segment + 2 }];
    local.inventory = mergeSegmentInventories(local.inventory, written);
    local.offered = fault.isOfferOutdated ? [summarizeBackup(take(segment + 1, nowMs + 1))] : [];
    if (fault.omission) this[fault.omission.place].omission = { ...fault.omission };
    if (isStoreUp) {
      store.backups = this.backups;
      store.inventory = mergeSegmentInventories(store.inventory, local.inventory);
    }
    const storeRules = this.#policy.offSiteRules ?? this.#policy.rules;
    const time = { leaderMs, clockHistory: this.#history };
    await local.prune({
      ...this.#policy,
      ...time,
      storedOffSite: isStoreUp ? store.describe(storeRules) : undefined,
    });
    if (isStoreUp) await store.prune({ rules: storeRules, ...time }, local.ids);
  }
}

const count = fc.integer({ min: 1, max: 3 });
const ages = count.map((days) => days * DAY_MS);
const windows = fc.oneof(
  fc.record({ keep: count, maxAgeMs: fc.constant(null) }),
  fc.record({ keep: fc.option(count, { freq: 2 }), maxAgeMs: ages }),
);
const tiers = fc.record({ daily: count, weekly: count, monthly: count }, { requiredKeys: [] });
const steps = (minLength: number, maxLength: number) =>
  fc.array<Step>(
    fc.record({
      hours: fc.constantFrom(5, 23, 29),
      takes: fc.constantFrom('full', 'full', 'incremental', 'dump', 'nothing'),
      isStoreUp: fc.boolean(),
    }),
    { minLength, maxLength, size: 'max' },
  );
const wrong = (...clocks: NonNullable<Fault['clocks']>) =>
  fc.constantFrom(-400, -31, -9, 9, 31, 400).map((days) => ({ clocks, byMs: days * DAY_MS }));

const FAULTS: Readonly<Record<string, fc.Arbitrary<Fault>>> = {
  "the leader's clock is wrong": wrong('leader'),
  "the server's clock is wrong": wrong('server', 'taker'),
  "a peer's clock is wrong": wrong('taker'),
  'the clock of a peer and the leader is wrong': wrong('leader', 'taker'),
  'the clock of a single node is wrong': wrong('server', 'leader', 'taker'),
  'a listing is incomplete': fc.record({
    omission: fc.record({
      place: fc.constantFrom('local', 'store'),
      after: fc.nat(3),
      index: fc.nat(9),
    }),
  }),
  "the record of a peer's backups is outdated": fc.constant({ isOfferOutdated: true }),
};

const ONE = { keep: 1, maxAgeMs: null };
const MONTHLY = { ...ONE, monthly: 1 };
const IDLE: Step = { hours: 1, takes: 'nothing', isStoreUp: true };
const DAILY: Step = { hours: 23, takes: 'full', isStoreUp: true };
const segmentsOf = (backups: readonly Taken[]) => backups.map(({ segment }) => segment);

describe('the deletion gate', () => {
  beforeEach(() => sinon.replace(Date, 'now', () => serverMs));
  afterEach(() => sinon.restore());

  for (const [name, faults] of Object.entries(FAULTS)) {
    it(`keeps what the policy keeps if ${name}`, async () => {
      const lives = fc.record({
        ...{ rules: windows, own: windows, tiers, fault: faults },
        ...{ before: steps(1, 14), during: steps(1, 3), after: steps(0, 2) },
      });
      const property = fc.asyncProperty(lives, async ({ rules, own, fault, ...life }) => {
        const live = async (policy: OffSiteRetentionSpec, suffered?: Fault) => {
          const world = new World(rules, policy);
          for (const step of [DAILY, ...life.before]) await world.step(step);
          for (const step of life.during) await world.step(step, suffered);
          for (const step of [...life.after, IDLE]) await world.step(step);
          return world;
        };
        const policy = { ...own, ...life.tiers };
        const [right, actual] = [await live(policy), await live(policy, fault)];
        // The period of a backup is unknown if one wrong clock gave it both its ID and its date.
        const isUndated = fault.clocks?.includes('leader') && fault.clocks.includes('taker');
        const promised = isUndated
          ? right.backups
              .filter(({ segment }) => segment <= 3 * life.before.length + 1)
              .filter(({ id }) => right.backups.every(({ parent }) => parent !== id))
              .concat((await live(own)).backups)
          : right.backups;
        expect(segmentsOf(actual.backups)).to.include.members(segmentsOf(promised));
        expect(segmentsOf(actual.local.backups)).to.include.members(
          segmentsOf(right.local.backups),
        );
        expect(subtractSegmentInventory(right.store.inventory, actual.store.inventory)).to.eql([]);
      });
      await fc.assert(property, { numRuns: 40 });
    }).timeout(60_000);
  }

  it('keeps every moment of the last week restorable under the default policy', async () => {
    const rules = { keep: 2, maxAgeMs: 7 * DAY_MS };
    const step = fc.record<Step>({
      hours: fc.constantFrom(0.1, 0.1, 5, 24, 24, 24, 100),
      takes: fc.constantFrom('full', 'full', 'full', 'incremental', 'dump', 'nothing'),
      isStoreUp: fc.boolean(),
    });
    const lives = fc.array(step, { minLength: 15, maxLength: 40, size: 'max' });
    const ownPolicies = fc.option(windows, { nil: undefined, freq: 2 });
    let expired = 0;
    const property = fc.asyncProperty(lives, ownPolicies, async (life, own) => {
      const world = new World(rules, own);
      const taken = new Set<Taken>();
      for (const each of [DAILY, ...life]) {
        await world.step(each);
        for (const backup of world.local.backups) if (backup.wal !== null) taken.add(backup);
        const isOld = ({ stoppedAt }: Taken) => Date.parse(stoppedAt) <= serverMs - 7 * DAY_MS;
        const week = [...taken].slice(Math.max(0, [...taken].findLastIndex(isOld)));
        const wal = [{ ...world.local.inventory.at(-1)!, from: week[0]!.segment }];
        for (const copy of each.isStoreUp ? [world.local, world.store] : [world.local]) {
          expect(copy.ids).to.include.members(week.flatMap(({ id, parent }) => [id, parent ?? id]));
          expect(subtractSegmentInventory(wal, copy.inventory)).to.deep.equal([]);
        }
      }
      expired += [...taken].filter((each) => !world.backups.includes(each)).length;
    });
    await fc.assert(property, { numRuns: 30 });
    expect(expired).to.be.above(0);
  }).timeout(60_000);

  it('leaves no backup without its WAL on a server that prunes after the store', async () => {
    const world = new World(ONE, MONTHLY);
    const late = new Copy();
    for (let day = 0; day < 5; day += 1) {
      await world.step(DAILY);
      late.backups = [...late.backups, ...world.local.backups];
      late.inventory = mergeSegmentInventories(late.inventory, world.local.inventory);
      const storedOffSite = world.store.describe(MONTHLY);
      await late.prune({ rules: ONE, offSiteRules: MONTHLY, leaderMs: null, storedOffSite });
      expect(segmentsOf(late.backups)).to.eql([late.inventory[0]!.from]);
    }
  });

  it('gives no period to an incremental backup whose parent a restore has abandoned', () => {
    const [parent, ...later] = [0, 20, 21, 22].map((day) =>
      summarizeBackup(take(day + 1, START_MS + day * DAY_MS)),
    );
    const backups = later.map((each, index) => ({
      ...each,
      parent: index === 0 ? parent!.id : null,
      wal: { ...each.wal!, timeline: 2 },
    }));
    const histories = { 2: [{ timeline: 1, endLsn: position(1.375) }] };
    const store = { ...new Copy().archive, histories, backups: [parent!, ...backups] };
    expect(listStoredTierBackups(store, MONTHLY).map(({ id }) => id)).to.eql([backups[1]!.id]);
  });

  it('keeps an earlier archive despite any one wrong clock, listing or record', () => {
    const systemAt = (ms: number) => String(BigInt(ms / 1000) << 32n);
    const faults = ['none', 'server', 'leader', 'node', 'date', 'record', 'listing'];
    const flag = fc.boolean();
    const cases = fc.record({
      rules: windows,
      days: fc.nat(5),
      bases: count,
      dumps: fc.nat(3),
      hasDumps: flag,
      fault: fc.constantFrom(...faults),
    });
    const property = fc.property(cases, ({ rules, days, bases, dumps, hasDumps, fault }) => {
      const nowMs = START_MS + days * DAY_MS;
      const errorMs = (...names: string[]) => (names.includes(fault) ? 400 * DAY_MS : 0);
      const current = new Copy();
      current.backups = Array.from({ length: bases + dumps }, (_, at) => ({
        ...take(at, nowMs),
        method: at < bases ? 'base' : 'dump',
      }));
      const ruling = ruleOnEarlierArchive({
        rules,
        retired: {
          systemIdentifier: systemAt(START_MS - 900 * DAY_MS),
          at: new Date(START_MS - errorMs('date')).toISOString(),
          hasDumps: hasDumps && fault !== 'record',
        },
        mayHaveDumps: hasDumps && fault !== 'listing',
        current: { ...current.archive, systemIdentifier: systemAt(START_MS) },
        clocks: {
          serverMs: nowMs + errorMs('server', 'node'),
          leaderMs: nowMs + errorMs('leader', 'node'),
          history: fault === 'node' ? [{ nowMs, sinceMs: 0 }] : [],
        },
      });
      const isReplaced = Math.min(bases, hasDumps ? dumps : Infinity) >= (rules.keep ?? 1);
      expect('system' in ruling).to.equal(isReplaced && days * DAY_MS > (rules.maxAgeMs ?? -1));
    });
    fc.assert(property, { numRuns: 500 });
  });

  it('notices and describes a jump of the clock during a restart', async () => {
    const volume = mkdtempSync(join(tmpdir(), 'pgswarm-clock-'));
    mkdirSync(join(volume, '7'));
    const archive = { database: { systemIdentifier: '7', segmentBytes: 1 }, isPaused: false };
    const startAt = async (ms: number) => {
      serverMs = ms;
      const watch = new ClockWatch(volume, archive, { warn: () => expect.fail('could not save') });
      expect(watch.observe(ms)).to.equal(null);
      await watch.run();
      const clocks = { serverMs, leaderMs: ms, history: watch.observe(ms)! };
      await watch.run();
      return describeClockDisagreement(clocks, ONE, [new Date(START_MS).toISOString()]);
    };
    try {
      expect(await startAt(START_MS)).to.equal(null);
      expect(await startAt(START_MS + 31 * DAY_MS)).to.include('jumped ahead by 31');
      expect(await startAt(START_MS - 400 * DAY_MS)).to.equal(null);
      expect(await startAt(START_MS + 60_000)).to.equal(null);
    } finally {
      rmSync(volume, { recursive: true });
    }
  });

  it('catches up after the time has jumped ahead for good', async () => {
    const rules = { keep: null, maxAgeMs: 2 * DAY_MS };
    const world = new World(rules, rules);
    const jump = { clocks: ['server', 'leader', 'taker'], byMs: 90 * DAY_MS } as const;
    for (let day = 0; day < 15; day += 1) await world.step(DAILY, day < 5 ? {} : jump);
    expect(world.backups).to.have.length(4);
  });
});
