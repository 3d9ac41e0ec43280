/** Formats the matrix results as one line per repetition and a summary table. */
import { summarise, type Summary } from '../bench/statistics';
import { table } from '../bench/table';
import { shapeName } from './cluster';
import { violations, type Result } from './result';

export function line(result: Result): string {
  const { cell, shape, repetition, from, to, judgement, gapMs, healingGapMs, backMs } = result;
  const held =
    result.heldUpMs > 0 ? ` (including a Docker stall of ${seconds(result.heldUpMs)})` : '';
  const wrong = violations(result);
  return [
    `${cell.name} ${repetition} (${shapeName(shape)})`,
    `${from} → ${to}`,
    `write downtime ${seconds(gapMs)}`,
    ...(healingGapMs === null ? [] : [`downtime during repair ${seconds(healingGapMs)}`]),
    `rejoin time ${backMs === null ? '–' : seconds(backMs)}${held}`,
    `${judgement.acknowledged} writes, ${judgement.lost} lost`,
    `${judgement.lateWrites} late`,
    wrong.length === 0 ? 'ok' : `FAILED: ${wrong.join('; ')}`,
  ].join(', ');
}

export const summaryHead = [
  'fault',
  'cluster',
  'n',
  'downtime: median',
  'min',
  'max',
  'target',
  'rejoin: median',
  'max',
  'lost',
  'two writers',
];

/** A row for each cell and shape, in the order in which they were first run. */
export function summaryRows(results: readonly Result[]): string[][] {
  return groups(results).map((group) => {
    const [{ cell, shape }] = group;
    const targetMs = cell.gapTargetMs;
    const gap = summarise(group.map(({ gapMs }) => gapMs));
    const back = summarise(group.flatMap(({ backMs }) => backMs ?? []));
    const sum = (valueOf: (result: Result) => number): number =>
      group.reduce((total, result) => total + valueOf(result), 0);
    return [
      cell.title,
      shapeName(shape),
      String(group.length),
      ...columns(gap, ['median', 'min', 'max']),
      targetMs === null ? '' : `≤ ${targetMs / 1000}`,
      ...columns(back, ['median', 'max']),
      String(sum(({ judgement }) => judgement.lost)),
      (sum(({ judgement }) => judgement.durationMs) / 1000).toFixed(3),
    ];
  });
}

export const summaryTable = (results: readonly Result[]): string =>
  table(summaryHead, summaryRows(results));

function groups(results: readonly Result[]): [Result, ...Result[]][] {
  const found = new Map<string, [Result, ...Result[]]>();
  for (const result of results) {
    const key = `${result.cell.name} ${shapeName(result.shape)}`;
    const group = found.get(key);
    if (group === undefined) found.set(key, [result]);
    else group.push(result);
  }
  return [...found.values()];
}

/** Formats values in seconds, or as dashes if there are no measurements. */
export const columns = (summary: Summary | null, names: readonly (keyof Summary)[]): string[] =>
  names.map((name) => (summary === null ? '–' : (summary[name] / 1000).toFixed(2)));

const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`;
