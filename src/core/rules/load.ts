/** Rules that load a dump into the running primary. */
import {
  describeLoad,
  keptName,
  type LoadRequest,
  type LoadResult,
  type LoadTask,
} from '../backup/load';
import { type View } from '../situation';
import { loadBegun, loadEnded } from '../transitions/backups';
import { recorded, rule, type Rule } from './rule';

export const loadRules: readonly Rule[] = [
  rule<LoadResult>({
    id: 'load-end',
    section: 'backup',
    about: 'Records the result when loading a dump succeeds, fails or is interrupted.',
    when: endOf,
    because: wordsOf,
    steps: (result, view) =>
      recorded(loadEnded(view.state, result), {
        summary: 'record the result of loading the dump',
        message: wordsOf(result, view),
      }),
  }),
  rule<{ readonly server: string; readonly bootId: string; readonly task: LoadTask }>({
    id: 'load-begin',
    section: 'backup',
    about: 'Starts loading a requested dump on the primary.',
    when: ({ state: { load: task, change, restore }, primary }) => {
      if (task === null || task.begun !== null) return null;
      if (change !== null || restore !== null) return null;
      const report = primary?.report ?? null;
      if (report?.postgres.state !== 'primary') return null;
      return { server: report.server, bootId: report.bootId, task };
    },
    because: ({ server, task }) => `${server} can load ${describeLoad(task.request)}`,
    steps: ({ server, bootId, task }, view) =>
      recorded(loadBegun(view.state, { server, bootId }), {
        summary: `load ${describeLoad(task.request)} on ${server}`,
        message: `${server} started loading ${describeLoad(task.request)}, requested by ${task.request.by}`,
      }),
  }),
  rule<LoadTask>({
    id: 'load-waits',
    section: 'backup',
    about: 'A dump is being loaded, or the load is waiting for a primary.',
    when: ({ state }) => state.load,
    because: ({ request, begun }, { primary }) => {
      if (begun === null) return `waiting for a primary to load ${describeLoad(request)}`;
      const work = primary?.report?.load ?? null;
      const words = work?.id === request.at ? work.words : 'not started yet';
      return `${begun.server} is loading ${describeLoad(request)}: ${words}`;
    },
  }),
];

function endOf(view: View): LoadResult | null {
  const { load } = view.state;
  if (load?.begun == null) return null;
  const { request, begun } = load;
  const result = { id: request.at, server: begun.server };
  const lost = whyLost(begun, view);
  if (lost !== null) return { ...result, problem: `${lost}; ${lookAt(request)}` };
  const work = view.primary?.report?.load ?? null;
  if (work?.id !== request.at || work.state === 'running') return null;
  return { ...result, problem: work.state === 'done' ? null : work.words };
}

/** Why the result of the load will never be reported; null if it still can be. */
function whyLost(
  { server, bootId }: NonNullable<LoadTask['begun']>,
  { primary }: View,
): string | null {
  if (primary?.name !== server) return `${server} is no longer the primary`;
  const isSameBoot = primary.report === null || primary.report.bootId === bootId;
  return isSameBoot ? null : 'the instance manager restarted';
}

const lookAt = ({ database, replace, at }: LoadRequest): string =>
  `the load may be incomplete, so check database ${database} and load the dump again` +
  (replace ? `; if database ${keptName(at)} exists, it contains the original data` : '');

function wordsOf({ server, problem }: LoadResult, { state: { load } }: View): string {
  const what = load === null ? 'a dump' : describeLoad(load.request);
  return problem === null
    ? `loaded ${what} on ${server}`
    : `could not load ${what} on ${server}: ${problem}`;
}
