/**
 * Starts a second operation or a fault at a random moment of a first operation, while a client writes.
 * Each command must end with a result, and every acknowledged row must survive.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type OperationKind } from '../../../src/core/model/types/operations';
import { type ClusterStatus } from '../../../src/core/reporting/status';
import { type Random } from '../../sim/kernel/random';
import { type AcknowledgedRows } from '../checks/acknowledged';
import { Difference, isAsynchronous, type Life } from '../life';
import { type Typed } from '../place/place';
import { untilWell } from '../settle';
import { checkSlowDump } from '../steps/slow-dump';
import { type Action, type Actions, type Run } from './action';
import { FAULTS } from './faults';
import { MIGRATIONS } from './migrations';
import { REQUESTS } from './requests';

export const ACTIONS: Actions = { ...REQUESTS, ...FAULTS, ...MIGRATIONS };

/** The names of the first and of the second action. */
export type Pair = readonly [string, string];

export interface OverlapOptions {
  readonly random: Random;
  readonly rows: AcknowledgedRows;
  /** The second action begins at most this long after the first. */
  readonly maxDelayMs: number;
}

/** How long the state that an action leaves behind, such as a pause, may last. */
const MAX_HOLD_MS = 2500;
/** These last until a user ends them. */
const LASTING: readonly OperationKind[] = ['import', 'undecidedUpgrade'];

export const cellName = (request: string, operation: string): string =>
  `${request} during ${operation}`;

const listRunning = (status: ClusterStatus | null): readonly OperationKind[] =>
  (status?.operations ?? []).flatMap(({ kind, state }) => (state === 'running' ? [kind] : []));

function checkResult(life: Life, name: string, result: Typed): Typed {
  const { code, text } = result;
  life.say(`${name} exited with ${code}${code === 0 ? '' : `: ${text.trim().split('\n').at(-1)}`}`);
  if (code > 1 || /timed out/i.test(text)) {
    throw new Difference(`${name} did not end with a result:\n${text}`);
  }
  return result;
}

async function prepare(life: Life, random: Random, names: Pair): Promise<readonly [Run, Run]> {
  const runs: Run[] = [];
  for (const name of names) {
    const { standbys, wanted } = life;
    const target = standbys.find(
      (each) => wanted.serverFields?.[each]?.['applyDelay'] === undefined,
    )!;
    const other = standbys.findLast((each) => each !== target) ?? target;
    const standby = runs.length === 0 ? other : random.pick(standbys);
    runs.push(await ACTIONS[name]!.prepare({ life, random, target, standby }));
  }
  await life.place.sessions.close();
  return runs as [Run, Run];
}

async function interrupt(
  life: Life,
  names: Pair,
  [first, second]: readonly [Run, Run],
  { random, maxDelayMs }: OverlapOptions,
): Promise<void> {
  const { runsAs, failsOnlyWith = '' } = ACTIONS[names[0]]!;
  const begun = { hasFailed: false };
  const firstResult = first.begin().then((result) => {
    begun.hasFailed = result.code !== 0;
    return result;
  });
  await life.place.untilStatus(
    (status) => begun.hasFailed || listRunning(status).includes(runsAs!),
  );
  if (random.chance(0.5)) await pause(random.integer(0, maxDelayMs));
  const cells = listRunning(life.place.status()).flatMap((kind) =>
    (ACTIONS[names[1]]!.requests ?? [names[1]]).map((request) => cellName(request, kind)),
  );
  const secondResult = checkResult(life, names[1], await second.begin());
  for (const cell of cells) life.covered.add(cell);
  if (secondResult.code !== 0) for (const cell of cells) life.refused.add(cell);
  await pause(random.integer(0, MAX_HOLD_MS));
  await second.end?.(secondResult);
  const result = checkResult(life, names[0], await firstResult);
  if (result.code !== 0 && !result.text.replaceAll(/\s+/g, ' ').includes(failsOnlyWith)) {
    throw new Difference(`${names[0]} failed:\n${result.text}`);
  }
  // The end of the second action has already ended the same state.
  if (names[0] !== names[1] || secondResult.code !== 0) await first.end?.(result);
}

export async function untilSettled(life: Life): Promise<void> {
  await life.until('every operation to end', ({ operations }) =>
    operations.every(
      ({ kind, state }) => LASTING.includes(kind) || (kind === 'switchover' && state === 'waiting'),
    ),
  );
  if (!listRunning(life.place.status()).includes('import')) {
    await untilWell(life);
    return;
  }
  const sinceMs = performance.now();
  await life.until(
    'the import to follow',
    ({ import: task, servers, operations }) =>
      task?.phase === 'following' &&
      // A rolling update ends with a switchover back to the declared primary.
      operations.every(({ kind }) => kind === 'import') &&
      life.place.reportsSince(sinceMs).length === servers.length &&
      servers.every(({ state }) => state === 'running' || state.startsWith('streaming')),
  );
}

export async function overlap(life: Life, names: Pair, options: OverlapOptions): Promise<void> {
  const { random, rows } = options;
  const has = (flag: keyof Action): boolean => names.some((name) => ACTIONS[name]![flag] === true);
  await life.apply({});
  await rows.start();
  try {
    await interrupt(life, names, await prepare(life, random, names), options);
    if (!has('abandonsImport')) await untilSettled(life);
  } finally {
    await rows.stop();
  }
  await life.place.sessions.close();
  const mayLose = has('isLossy') && isAsynchronous(life.wanted);
  await (has('abandonsImport') ? rows.checkSource() : rows.check({ mayLose }));
  if (has('loads')) await checkSlowDump(life);
}
