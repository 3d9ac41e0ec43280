/** Injects one fault, repairs it, waits for recovery and records the time of each stage. */
import { errorMessage } from '../../src/core/base/errors';
import { pause } from '../lab/shell';
import { type WritingClient } from '../support/client';
import { type Cell } from './cells';
import { type Mark } from './evidence';
import { type Heal } from './faults';
import { type Span } from './docker-stalls';
import { type Result } from './result';
import { type Scene } from './scene';

const settleWrites = 50;
const movedMaxMs = 60_000;
const writtenMaxMs = 90_000;
const backMaxMs = 120_000;
/** How long the new primary runs before the fault is repaired. */
const afterMoveMs = 2000;

type Moment = 'broken' | 'injected' | 'healing' | 'healed' | 'streaming' | 'end';

/** The times of the stages that were reached. */
export interface FaultRun {
  readonly marks: Mark[];
  readonly at: Partial<Record<Moment, number>>;
  readonly problems: string[];
  hasHealing: boolean;
  isSettled: boolean;
}

/** Runs a fault under write load. The fault is repaired even if a step fails. */
export async function breakAndHeal(
  scene: Scene,
  cell: Cell,
  client: WritingClient,
): Promise<FaultRun> {
  const { cluster, primary } = scene;
  const course: FaultRun = { marks: [], at: {}, problems: [], hasHealing: false, isSettled: false };
  const mark = (moment: Moment, what: string = moment): number => {
    const atMs = client.now();
    course.at[moment] = atMs;
    course.marks.push({ atMs, what });
    return atMs;
  };
  const incarnation = await cluster.incarnation();
  let heal: Heal | null = null;
  const trying = async (what: () => Promise<unknown>): Promise<void> => {
    await what().catch((error: unknown) => {
      course.problems.push(errorMessage(error));
      course.marks.push({ atMs: client.now(), what: `problem: ${errorMessage(error)}` });
    });
  };
  mark('broken', `fault: ${cell.title}; primary ${primary.server} on ${primary.node}`);
  await trying(async () => {
    heal = await cell.fault(scene);
    course.hasHealing = heal !== null;
    const injectedMs = mark('injected');
    await waitForFaultDuration(cell, { client, primary: primary.published, injectedMs });
  });
  mark('healing');
  await trying(async () => heal?.());
  mark('healed');
  await trying(async () => {
    const before = heal === null ? incarnation : null;
    await cluster.redundant(backMaxMs, before).catch(async (error: unknown) => {
      // If Docker had to be restarted on a node, the repair time starts now.
      if (!(await scene.lab.restartAbsent())) throw error;
      mark('healing', 'healing: restarted Docker on nodes that had not recovered');
      await cluster.redundant(backMaxMs, before);
    });
    mark('streaming', 'all standbys are streaming');
    await client.waitForWrites(settleWrites);
  });
  // Clean up, so that leftover damage is not attributed to the next fault.
  if (course.hasHealing || course.problems.length > 0) await scene.lab.repair();
  await trying(async () => {
    await cluster.settled();
    course.isSettled = true;
  });
  mark('end');
  return course;
}

/** Downtime during the repair is reported separately only if writes succeeded during the fault. */
export function timesOf(
  course: FaultRun,
  client: WritingClient,
): Pick<Result, 'gapMs' | 'healingGapMs' | 'backMs'> {
  const { at, hasHealing } = course;
  const { broken = 0, injected = broken, end = client.now(), healing = end } = at;
  const isTold = hasHealing && client.hasWritten(injected, healing);
  const way = recoveryPeriod(course);
  return {
    gapMs: client.longestGap(broken, isTold ? healing : end).durationMs,
    healingGapMs: isTold ? client.longestGap(healing, end).durationMs : null,
    backMs: way === null ? null : way.untilMs - way.fromMs,
  };
}

/**
 * Returns the recovery period. It starts when the repair starts, so it includes booting a node. For
 * a fault without a repair, it starts once the fault has been injected.
 */
export function recoveryPeriod({ at, hasHealing }: FaultRun): Span | null {
  const fromMs = hasHealing ? at.healing : at.injected;
  if (fromMs === undefined || at.streaming === undefined) return null;
  return { fromMs, untilMs: at.streaming };
}

/** Waits for the fault duration that the cell specifies. */
async function waitForFaultDuration(
  { until }: Cell,
  { client, primary, injectedMs }: { client: WritingClient; primary: string; injectedMs: number },
): Promise<void> {
  if (until === 'moved') {
    await client.waitForOtherServer(primary, movedMaxMs);
    await pause(afterMoveMs);
  } else if (until === 'written') {
    await client.waitForWriteSince(injectedMs, writtenMaxMs);
  } else {
    await pause(until);
  }
}
