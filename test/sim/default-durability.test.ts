/** Directed scenarios for clusters whose file omits `replication.synchronous`. */
import { expect } from 'chai';
import { buildClusterView } from '../../src/core/reconcile/build-view';
import { evaluateConditions } from '../../src/core/reporting/conditions/verdicts';
import { collectWarnings } from '../../src/core/reporting/conditions/warnings';
import * as syncModule from '../../src/core/availability/replication/sync';
import { type Spec } from '../../src/core/model/spec/spec';
import { isSameSyncSet } from '../../src/core/model/sync-sets';
import { replaced } from './mutants';
import { play, writersAfter } from './script';
import { type WorldEvent } from './world/journal';
import { replicationOf, type World } from './world/world';

/** The servers run on workers, so that their nodes lead neither the Swarm nor the operators. */
const PAIR = {
  servers: 2,
  synchronous: null,
  nodes: ['n1', 'n2', 'n3', 'n4'],
  managers: ['n4'],
} as const;

function watch(world: World) {
  const events: (WorldEvent & { readonly atMs: number })[] = [];
  const fromMs = world.scheduler.nowMs;
  world.listen((event, atMs) => events.push({ ...event, atMs }));
  const status = () => {
    const { situation, decision } = events.findLast((each) => each.kind === 'decided')!;
    const view = buildClusterView(situation, situation.state!);
    return { conditions: evaluateConditions(view, decision), warnings: collectWarnings(view) };
  };
  return {
    count: (kind: WorldEvent['kind']) => events.filter((each) => each.kind === kind).length,
    countSetChanges: () =>
      events.filter(
        (each) =>
          each.kind === 'state' && !isSameSyncSet(each.before!.sync.wanted, each.after.sync.wanted),
      ).length,
    longestPauseMs() {
      const commits = events.filter(({ kind }) => kind === 'acknowledged').map(({ atMs }) => atMs);
      const times = [fromMs, ...commits, world.scheduler.nowMs];
      return Math.max(...times.slice(1).map((atMs, index) => atMs - times[index]!));
    },
    condition: (name: string) => status().conditions.find(({ type }) => type === name)?.message,
    warning: (name: string) => status().warnings.find(({ reason }) => reason === name)?.message,
  };
}

type Scenario = (world: World, seen: ReturnType<typeof watch>) => Promise<void>;

function scenario(title: string, script: Scenario, options: Parameters<typeof play>[1] = {}): void {
  it(title, async () => {
    const violation = await play((world) => script(world, watch(world)), { ...PAIR, ...options });
    expect(violation).to.equal(null);
  });
}

function isolate(world: World, node: string): () => void {
  const heals = [
    world.network.cut({ channels: null, from: node, to: null }),
    world.network.cut({ channels: null, from: null, to: node }),
  ];
  return () => heals.forEach((heal) => heal());
}

const withFailover = (change: Partial<Spec['failover']>) => (spec: Spec) => ({
  ...spec,
  failover: { ...spec.failover, ...change },
});

describe('a cluster with the default durability', () => {
  for (const servers of [2, 3] as const) {
    scenario(
      `replaces an isolated primary of ${servers} servers within six seconds`,
      async (world, seen) => {
        const heal = isolate(world, 'n1');
        expect(await writersAfter(world, 10_000))
          .to.have.length(1)
          .and.not.include('pg1');
        expect(seen.longestPauseMs()).to.be.below(6_000);
        heal();
      },
      { servers },
    );
  }

  for (const offsetMs of [0, 250, 500, 750]) {
    scenario(`replaces a primary that can send but not receive (${offsetMs})`, async (world) => {
      await world.scheduler.runFor(offsetMs);
      const heal = world.network.cut({ channels: null, from: null, to: 'n1' });
      expect(await writersAfter(world, 25_000)).to.deep.equal(['pg2']);
      heal();
    });
  }

  scenario(
    'replaces a primary that fails 15 seconds after one of two standbys',
    async (world) => {
      world.changeSpec((spec) => ({
        ...spec,
        servers: spec.servers.map(({ upstream: _, ...each }) => each),
      }));
      await world.scheduler.runFor(5_000);
      world.node('n2').crash();
      await world.scheduler.runFor(15_000);
      world.node('n1').crash();
      expect(await writersAfter(world, 8_000)).to.deep.equal(['pg3']);
      for (const node of ['n1', 'n2']) world.node(node).boot();
    },
    { servers: 3 },
  );

  scenario(
    'keeps its primary if the operator fails soon after the standby',
    async (world, seen) => {
      world.node('n2').crash();
      await world.scheduler.runFor(15_000);
      world.node('n4').crash();
      expect(await writersAfter(world, 10_000)).to.deep.equal(['pg1']);
      expect(seen.count('not-writable')).to.equal(0);
      for (const node of ['n2', 'n4']) world.node(node).boot();
    },
  );

  scenario('waits for its primary if the standby has missed commits', async (world, seen) => {
    world.node('n2').crash();
    await world.scheduler.runFor(20_000);
    expect(seen.condition('Synchronous')).to.include('new commits have only one copy, on pg1');
    world.node('n1').crash();
    world.node('n2').boot();
    expect(await writersAfter(world, 30_000)).to.deep.equal([]);
    expect(seen.condition('Ready')).to.match(/at least .*B of WAL.*--accept-data-loss/);
    world.node('n1').boot();
    expect(await writersAfter(world, 20_000)).to.deep.equal(['pg1']);
  });

  describe('whose primary is isolated just as its standby becomes synchronous', () => {
    const script = async (world: World): Promise<void> => {
      let heal: (() => void) | undefined;
      const reconnect = world.network.cut({ channels: ['replication'], from: 'n1', to: 'n2' });
      await world.scheduler.runFor(20_000);
      world.listen((event) => {
        if (event.kind === 'state' && event.after.sync.wanted !== null) {
          heal ??= isolate(world, 'n1');
        }
      });
      reconnect();
      await world.scheduler.runFor(30_000);
      heal!();
    };

    it('loses no commit', async () => expect(await play(script, PAIR)).to.equal(null));

    it('violates S3 if the set is guaranteed as soon as it is assigned', async () => {
      const { initialSyncState } = syncModule;
      const restore = replaced(syncModule, {
        initialSyncState: (wanted: Parameters<typeof initialSyncState>[0]) => ({
          ...initialSyncState(wanted),
          guaranteed: wanted,
        }),
        // This check would try to withdraw the premature guarantee without end.
        isSyncOverridden: () => false,
      });
      expect(await play(script, PAIR).finally(restore)).to.match(/^S3: /);
    });
  });

  for (const isPaused of [false, true]) {
    const paused = isPaused ? { since: '2026-01-01T00:00:00.000Z', by: 'test' } : null;
    for (const offsetMs of [0, 350, 700]) {
      scenario(
        `stops waiting for a silent standby within three seconds${isPaused ? ' while paused' : ''} (${offsetMs})`,
        async (world, seen) => {
          world.changeState((state) => ({ ...state, paused }));
          await world.scheduler.runFor(3_000 + offsetMs);
          world.node('n2').crash();
          await world.scheduler.runFor(10_000);
          expect(seen.longestPauseMs()).to.be.within(1_400, 3_000);
          world.node('n2').boot();
          world.changeState((state) => ({ ...state, paused: null }));
        },
      );
    }
  }

  scenario(
    'drops a slow standby once, and takes it back when it has recovered',
    async (world, seen) => {
      world.postgresOf('pg2')!.temper.flushMs = 1_200;
      await world.scheduler.runFor(90_000);
      expect(seen.countSetChanges()).to.equal(1);
      expect(seen.condition('Synchronous')).to.include('pg2 did not keep up');
      expect(seen.warning('FailoverUnavailable')).to.include('--accept-data-loss');
      world.postgresOf('pg2')!.temper.flushMs = 1;
      await world.scheduler.runFor(20_000);
      expect(world.state?.sync.guaranteed).to.deep.equal({ number: 1, names: ['pg2'] });
    },
  );

  for (const [cause, begin] of [
    ['a drain of the primary', (world: World) => world.node('n1').drain()],
    [
      'a rolling update',
      (world: World) => world.changeSpec((spec) => ({ ...spec, stopGracePeriodMs: 61_000 })),
    ],
  ] as const) {
    scenario(`does not wait for a container that ${cause} stops`, async (world, seen) => {
      begin(world);
      await world.scheduler.runFor(25_000);
      expect(world.state?.term).to.be.above(1);
      expect(seen.longestPauseMs()).to.be.below(1_500);
      world.node('n1').fill();
    });
  }

  scenario('keeps a standby that is slow for a moment, or a little', async (world, seen) => {
    for (const flushMs of [1_000, 200, 1_000, 200]) {
      world.postgresOf('pg2')!.temper.flushMs = flushMs;
      await world.scheduler.runFor(flushMs === 200 ? 30_000 : 2_000);
    }
    expect(seen.countSetChanges()).to.equal(0);
  });

  scenario(
    'waits only for standbys that could be promoted automatically',
    async (world) => {
      world.changeSpec((spec) => ({
        ...spec,
        servers: spec.servers.map(({ upstream: _, ...each }) => each),
      }));
      for (const [change, names] of [
        [{ priorities: { pg2: 0 } }, ['pg3']],
        [{ priorities: { pg2: 0, pg3: 0 } }, undefined],
        [{ priorities: {}, mode: 'manual' }, undefined],
        [{ mode: 'automatic' }, ['pg2', 'pg3']],
      ] as const) {
        world.changeSpec(withFailover(change));
        await world.scheduler.runFor(10_000);
        expect(world.state?.sync.wanted?.names, JSON.stringify(change)).to.deep.equal(names);
      }
    },
    { servers: 3 },
  );
});

describe('a cluster from before the default was synchronous', () => {
  async function becomeOld(world: World): Promise<void> {
    world.changeState((state) => ({ ...state, usesDefaultDurability: false }));
    world.changeSpec((spec) => spec);
    await world.scheduler.runFor(10_000);
    expect(world.state?.sync.wanted).to.equal(null);
  }

  scenario('keeps its automatic failover, and announces the change', async (world, seen) => {
    await becomeOld(world);
    expect(seen.warning('AsynchronousByDefault')).to.include('pgswarm upgrade orders');
    world.node('n1').crash();
    expect(await writersAfter(world, 10_000)).to.deep.equal(['pg2']);
    world.node('n1').boot();
    world.changeState((state) => ({ ...state, usesDefaultDurability: true }));
  });

  scenario('changes in its update window, without a restart or a clone', async (world, seen) => {
    await becomeOld(world);
    const window = { schedule: '* * * * *', timeZone: 'UTC', forMs: 3_600_000 };
    world.changeSpec((spec) => ({ ...spec, update: { ...spec.update, window } }));
    await world.scheduler.runFor(10_000);
    expect(world.state?.sync.guaranteed).to.deep.equal({ number: 1, names: ['pg2'] });
    expect((['restarted', 'updated', 'cloned'] as const).map(seen.count)).to.deep.equal([0, 0, 0]);
    expect(seen.longestPauseMs()).to.be.below(500);
    expect(seen.warning('AsynchronousByDefault')).to.equal(undefined);
  });

  scenario('gets the default when its file stops naming the setting', async (world) => {
    await becomeOld(world);
    for (const setting of [false, null] as const) {
      world.changeSpec((spec) => ({ ...spec, replication: replicationOf(setting) }));
      await world.scheduler.runFor(10_000);
      expect(world.state?.sync.guaranteed?.names).to.deep.equal(
        setting === null ? ['pg2'] : undefined,
      );
    }
  });
});
