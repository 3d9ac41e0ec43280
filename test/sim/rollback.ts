/**
 * Rolls back the store or a data volume. Such a fault deliberately breaks the ordinary invariants,
 * so these runs check their own: R2 (no data is overwritten), R3 (writes stop and the newest data is
 * named), R4 (requests are not repeated) and L3 (the cluster heals).
 */
import { findServerWithNewestData } from '../../src/core/availability/outdated-state/evidence';
import {
  findRollbackResolutionBlocker,
  resolveRollback,
} from '../../src/core/reconcile/transitions/resolution';
import { type ClusterView } from '../../src/core/model/situation';
import { buildClusterView } from '../../src/core/reconcile/build-view';
import { recordRecloneRequest } from '../../src/core/reconcile/transitions/maintenance';
import { missing } from './checkers/recovery';
import { DataOutranksRecord } from './checkers/rollbacks';
import { Random } from './kernel/random';
import { observeDecisions } from './probe';
import { install, specFor } from './run';
import { type SimNode } from './world/node';
import { contains, type Position } from './world/wal';
import { World, type Tracer } from './world/world';

const PATIENCE_MS = 120_000;
const STEP_MS = 250;
const PREFERRED = { mode: 'any', number: 1, durability: 'preferred' } as const;
/** Long enough for the primary to store a mark, and for its standbys to receive it. */
const WRITE_MS = 9000;

class Violated extends Error {}

class Run {
  readonly world: World;
  readonly random: Random;
  view: ClusterView | null = null;
  checker: DataOutranksRecord | null = null;

  constructor(seed: number, trace: Tracer | null, isShared: boolean) {
    this.random = new Random(seed).fork('rollback');
    const synchronous = this.random.pick([false as const, PREFERRED]);
    const options = { servers: 3, trace, ttlMs: 5000, synchronous } as const;
    const spec = specFor(this.random, isShared ? { ...options, storage: 'all' } : options);
    const servers = spec.servers.map(({ upstream: _, ...server }) => server);
    this.world = new World({ seed, spec: { ...spec, servers }, trace });
    observeDecisions((_, situation) => {
      if (situation.state !== null) this.view = buildClusterView(situation, situation.state);
    });
  }

  node(server: string): SimNode {
    return this.world.node(server.replace('pg', 'n'));
  }

  async until(invariant: string, lacking: () => string | null): Promise<void> {
    for (let leftMs = PATIENCE_MS; ; leftMs -= STEP_MS) {
      await this.world.scheduler.runFor(STEP_MS);
      const overwritten = this.checker?.see() ?? null;
      if (overwritten !== null) throw new Violated(`R2: ${overwritten}`);
      const what = lacking();
      if (what === null) return;
      if (leftMs <= 0) throw new Violated(`${invariant}: ${what}`);
    }
  }

  async write(forMs = WRITE_MS): Promise<void> {
    await this.world.scheduler.runFor(forMs + this.random.between(0, 2000));
  }

  async switchTo(primary: string): Promise<void> {
    this.world.changeSpec((spec) => ({ ...spec, primary }));
    const { world } = this;
    await this.until('L1', () =>
      world.postgresOf(primary)?.isWritable === true ? null : `${primary} was not promoted`,
    );
    await this.write();
  }

  /** Kills these servers, which stay down until the returned function is called. */
  takeDown(...servers: readonly string[]): () => void {
    const nodes = servers.map((server) => this.node(server));
    for (const node of nodes) {
      node.container?.vanish();
      node.drain();
    }
    return () => nodes.forEach((node) => node.fill());
  }

  /** Returns a function that restores the store's current contents and restarts the operators. */
  backUpStore(): () => void {
    const { raft, nodes } = this.world;
    const saved = raft.list();
    return () => {
      for (const node of nodes) node.killOperator();
      for (const { name, value } of saved) raft.update(raft.read(name)!, value);
    };
  }

  protect(...servers: readonly string[]): void {
    const positions = new Map(servers.map((name) => [name, this.endOf(name)]));
    this.checker = new DataOutranksRecord(this.world, positions);
  }

  endOf(server: string): Position {
    return this.world.postgresOf(server)!.end;
  }

  /** Keeps either the newest data or a random server's, and checks that the cluster heals. */
  async resolve(newest: readonly string[]): Promise<void> {
    const { world, random } = this;
    await this.until('R3', () => {
      const { view } = this;
      if (view?.state.rollback == null) return 'the rollback was not detected';
      if (view.servers.some(({ report }) => report === null)) return 'a server is not reporting';
      const named = findServerWithNewestData(view);
      if (named === null || !newest.includes(named.name)) return 'the newest data is not named';
      if (world.servers().some(({ canAcknowledge }) => canAcknowledge)) return 'writes continue';
      return findRollbackResolutionBlocker(view, named);
    });
    const view = this.view!;
    const usable = view.servers.filter(
      (each) => findRollbackResolutionBlocker(view, each) === null,
    );
    const kept = random.chance(0.5) ? findServerWithNewestData(view)! : random.pick(usable);
    const highest = Math.max(...world.servers().map(({ end }) => end?.branch.timeline ?? 0));
    this.protect(kept.name);
    const end = this.endOf(kept.name);
    world.changeState((state) => resolveRollback({ ...view, state }, kept, 'simulation'));
    if (random.fork('reclones').chance(0.5)) await this.#failFirstReclone();
    await this.until('L3', () => missing(world));
    const now = this.endOf(world.state!.primary!);
    if (!contains(now, end)) throw new Violated('L3: the kept data was lost');
    if (now.branch.timeline <= highest) {
      throw new Violated('L3: a discarded timeline is the latest');
    }
  }

  async #failFirstReclone(): Promise<void> {
    const { world } = this;
    const [first, second] = Object.keys(world.state?.reclones ?? {});
    if (first === undefined || second === undefined) return;
    const start = this.takeDown(first);
    await this.until('L5', () =>
      world.state?.reclones[second] === undefined ? null : `${second} waits for ${first}`,
    );
    start();
  }
}

async function restoreBackup(run: Run): Promise<void> {
  const { world, random } = run;
  const rollBack = run.backUpStore();
  for (let count = 0; count < 2; count += 1) {
    for (const node of world.nodes) node.killOperator();
    await run.write();
  }
  await run.switchTo('pg2');
  run.protect('pg2');
  rollBack();
  const paused = random.chance(0.3) ? { since: '2026-01-01T00:00:00Z', by: 'simulation' } : null;
  world.changeState((state) => ({ ...state, paused }));
  await run.until('R3', () => (world.state?.rollback == null ? 'nothing was detected' : null));
  world.changeState((state) => ({ ...state, paused: null }));
  await run.resolve(['pg2']);
}

export const SCENARIOS = {
  'a manager missed a failover': async (run: Run): Promise<void> => {
    const rollBack = run.backUpStore();
    const startOld = run.takeDown('pg1');
    await run.write(2 * WRITE_MS);
    const newest = run.world.state!.primary!;
    const startOthers = run.takeDown('pg2', 'pg3');
    run.protect('pg2', 'pg3');
    rollBack();
    startOld();
    await run.write(run.random.pick([0, 2 * WRITE_MS]));
    startOthers();
    await run.resolve([newest]);
  },
  'a backup is restored while the servers run': restoreBackup,
  'a backup is restored on shared storage': restoreBackup,
  'the stale record overtakes the term': async (run: Run): Promise<void> => {
    const startThird = run.takeDown('pg3');
    await run.write();
    // While pg3 is a peer, a failover would wait for its answer.
    await run.until('L1', () =>
      run.world.state?.contract?.peers.includes('pg3') === true ? 'pg3 is still a peer' : null,
    );
    const rollBack = run.backUpStore();
    const startOld = run.takeDown('pg1');
    await run.switchTo('pg2');
    const startNewest = run.takeDown('pg2');
    run.protect('pg2');
    rollBack();
    startOld();
    startThird();
    await run.write(2 * WRITE_MS);
    await run.switchTo('pg3');
    if (run.random.chance(0.5)) await run.switchTo('pg1');
    startNewest();
    await run.resolve(['pg2']);
  },
  'the primary returns from a snapshot': async (run: Run): Promise<void> => {
    const volume = run.node('pg1').volume!;
    const [ledger, data] = [volume.ledger, { ...volume.postgres.data! }];
    await run.write();
    const startOthers = run.takeDown('pg2', 'pg3');
    const startOld = run.takeDown('pg1');
    run.protect('pg2', 'pg3');
    for (const node of run.world.nodes) node.killOperator();
    volume.ledger = ledger;
    // The restored server writes different WAL under the same timeline ID.
    const branch = { ...data.end.branch, fork: data.end };
    volume.postgres.data = { ...data, end: { branch, lsn: data.end.lsn } };
    startOld();
    await run.write(run.random.pick([0, 4 * WRITE_MS]));
    startOthers();
    await run.resolve(['pg2', 'pg3']);
  },
  'the record repeats a request within its term': async (run: Run): Promise<void> => {
    const { world } = run;
    const reclone = async (id: string): Promise<() => void> => {
      world.changeState((state) => recordRecloneRequest(state, 'pg2', { id, by: 'simulation' }));
      const rollBack = run.backUpStore();
      await run.until('L1', () => (world.state?.reclones['pg2'] ? 'no reclone' : null));
      return rollBack;
    };
    const rollBack = await reclone('first');
    await reclone('second');
    await run.write(1000);
    rollBack();
    await run.write(2 * WRITE_MS);
    if (run.node('pg2').volume?.markers.reclonedFor !== 'second') {
      throw new Violated('R4: a reclone was repeated');
    }
    await run.until('R4', () => (world.state?.reclones['pg2'] ? 'a request remains' : null));
    await run.until('L3', () => missing(world));
  },
};

export type Scenario = keyof typeof SCENARIOS;

/** Returns the first violation, prefixed with its invariant, or null. */
export async function runRollback(
  scenario: Scenario,
  seed: number,
  trace: Tracer | null = null,
): Promise<string | null> {
  install();
  const run = new Run(seed, trace, scenario.endsWith('shared storage'));
  try {
    await run.until('L1', () => missing(run.world));
    await run.write(1000);
    await SCENARIOS[scenario](run);
    return null;
  } catch (error) {
    if (error instanceof Violated) return error.message;
    throw error;
  } finally {
    observeDecisions(null);
  }
}
