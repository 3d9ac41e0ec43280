/**
 * Runs one pair of cluster files. The second is applied to a settled cluster, or in the middle of
 * another edit, and a node may be lost meanwhile. See docs/development/simulation.md.
 */
import { planReconciliation } from '../../../src/core/reconcile/plan/forecast';
import { simulateParameterChange } from '../../../src/core/databases/parameter-changes';
import { type Spec } from '../../../src/core/model/spec/spec';
import { Random } from '../kernel/random';
import { isLargeSeed } from '../large';
import { observeDecisions } from '../probe';
import { checkersOf, install, type Outcome, type Violation } from '../run';
import { World, type Tracer } from '../world/world';
import { countNecessarySwitchovers, findDifference, isFailoverOwed } from './expectations';
import { generateFile, hasImageEdits, LARGE, SMALL, type ClusterFile } from './files';
import { EditObserver, listPlannedWork, SWITCHOVER } from './observer';
import { createUnreplicatedData, hasUnreplicatedData, UnreplicatedData } from './unreplicated';

/** Longer than any pause that an edit may cause, so that a commit that waits for a clone shows. */
const CLONE_MS = 15_000;
/** The longest pause between commits if the plan predicts downtime, and if it predicts none. */
const MAX_PAUSE_MS = { planned: 12_000, unplanned: 4_000 };
const CONVERGENCE_MS = 600_000;
const FAILOVER_MS = 60_000;
/** The operator has finished once it has taken no step and reported no change for this long. */
const QUIET_MS = 3_000;
const LOOK_MS = 500;

type Fail = (invariant: string, what: string) => void;

export async function runEditSeed(seed: number, trace: Tracer | null): Promise<Outcome> {
  install();
  Error.stackTraceLimit = trace === null ? 0 : 20;
  const random = new Random(seed).fork('edits');
  const bounds = { ...(isLargeSeed(seed) ? LARGE : SMALL), variesImage: hasImageEdits(seed) };
  const first = generateFile(random, null, bounds);
  const keepsPrimary = hasUnreplicatedData(seed) && random.chance(0.85);
  const edit = (before: ClusterFile): ClusterFile => {
    const file = generateFile(random, before, bounds);
    return keepsPrimary && file.primary !== before.primary ? edit(before) : file;
  };
  const between = random.chance(0.25) ? edit(first) : null;
  const second = edit(between ?? first);
  const world = new World({
    seed,
    spec: first.spec,
    trace,
    nodes: bounds.nodes,
    managers: SMALL.nodes,
  });
  let violation: Violation | null = null;
  const fail: Fail = (invariant, what) => {
    violation ??= { seed, atMs: Math.round(world.scheduler.nowMs), invariant, what };
    world.scheduler.stop();
  };
  const unreplicated = new UnreplicatedData(world);
  const observer = watch(world, unreplicated, fail);
  await converge(world, observer, fail);
  if (hasUnreplicatedData(seed) && !world.scheduler.isStopped) {
    createUnreplicatedData(world, random);
    await converge(world, observer, fail);
  }
  world.cloneMs = CLONE_MS;
  const specs = [first, between, second].flatMap((file) => file?.spec ?? []);
  observer.begin(specs);
  unreplicated.isLossExpected = specs.some(({ primary }) => primary !== first.primary);
  if (between !== null) {
    world.changeSpec(() => between.spec);
    await world.scheduler.runFor(random.between(0, 2.5 * CLONE_MS));
  }
  const losesNode = random.chance(0.35);
  if (between === null && !losesNode) await applyAsPlanned(world, observer, second.spec, fail);
  else {
    world.changeSpec(() => second.spec);
    unreplicated.isLossExpected ||= losesNode;
    if (losesNode) await loseNode(world, random, specs, fail);
    await converge(world, observer, fail);
  }
  observeDecisions(null);
  const faults = [first, between, second].flatMap((file) =>
    file === null ? [] : JSON.stringify({ ...file, spec: undefined }),
  );
  const { eventsRun: events, nowMs: simulatedMs } = world.scheduler;
  return { violation, events, simulatedMs, faults };
}

function watch(world: World, unreplicated: UnreplicatedData, fail: Fail): EditObserver {
  const observer = new EditObserver(world);
  const checkers = [...checkersOf(world, false), observer, unreplicated];
  observeDecisions((node, situation, decision) =>
    world.happen({ kind: 'decided', node, situation, decision }),
  );
  world.listen((happening, atMs) => {
    for (const checker of checkers) {
      const what = checker.see(happening, atMs);
      if (what !== null) fail(checker.invariant, what);
    }
  });
  return observer;
}

async function converge(world: World, observer: EditObserver, fail: Fail): Promise<void> {
  const { scheduler } = world;
  const beganMs = scheduler.nowMs;
  while (!scheduler.isStopped) {
    await scheduler.runFor(LOOK_MS);
    const isQuiet = scheduler.nowMs - Math.max(beganMs, observer.lastStepAtMs) > QUIET_MS;
    const difference = isQuiet ? findDifference(world, observer.findings) : 'steps are being taken';
    if (difference === null) return;
    if (scheduler.nowMs - beganMs > CONVERGENCE_MS) fail('E1', difference);
  }
}

async function applyAsPlanned(
  world: World,
  observer: EditObserver,
  spec: Spec,
  fail: Fail,
): Promise<void> {
  const { situation } = observer;
  if (situation === null) return;
  const record = { ...situation.record, spec, generation: situation.record.generation + 1 };
  const before = world.spec;
  const { parameters } = before.postgres;
  const plan = planReconciliation(simulateParameterChange({ ...situation, record }, parameters));
  world.trace('plan', () => [...plan.lines.map(({ text }) => text), plan.end.because].join('\n'));
  world.changeSpec(() => spec);
  await converge(world, observer, fail);
  const [planned, done] = [listPlannedWork(plan).join(', '), observer.work.join(', ')];
  if (planned !== done) fail('E4', `planned [${planned}], but performed [${done}]`);
  const switchovers = observer.work.filter((each) => each === SWITCHOVER).length;
  if (switchovers > countNecessarySwitchovers(before, spec)) {
    fail('E6', `${switchovers} switchovers`);
  }
  const { longestPauseMs } = observer;
  const maxPauseMs =
    plan.writeGap === null ? MAX_PAUSE_MS.unplanned : MAX_PAUSE_MS.planned + world.containerStartMs;
  if (longestPauseMs > maxPauseMs) {
    const planText = plan.writeGap ?? 'none';
    fail('E5', `commits paused for ${Math.round(longestPauseMs)} ms; planned: ${planText}`);
  }
}

async function loseNode(
  world: World,
  random: Random,
  specs: readonly Spec[],
  fail: Fail,
): Promise<void> {
  const { scheduler } = world;
  await scheduler.runFor(random.chance(0.2) ? 0 : random.between(0, 2.5 * CLONE_MS));
  const primaryNode = world.server(world.state?.primary ?? '')?.node;
  const node = (random.chance(0.7) ? primaryNode : undefined) ?? random.pick(world.nodes);
  const isOwed = node === primaryNode && isFailoverOwed(world, specs);
  const crashedAtMs = scheduler.nowMs;
  node.crash();
  const hasWriter = (): boolean => world.servers().some(({ canAcknowledge }) => canAcknowledge);
  if (isOwed) {
    while (!hasWriter() && !scheduler.isStopped) {
      await scheduler.runFor(LOOK_MS);
      if (scheduler.nowMs - crashedAtMs > FAILOVER_MS) fail('E3', 'no standby was promoted');
    }
  }
  await scheduler.runFor(random.between(2_000, 25_000));
  node.boot();
}
