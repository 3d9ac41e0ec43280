/** Rules that load a dump into the running primary. */
import {
  describeDumpLoad,
  replacedDatabaseName,
  type DumpLoadRequest,
  type DumpLoadResult,
  type DumpLoadTask,
} from '../backup/load';
import { type ClusterView } from '../situation';
import { recordDumpLoadStart, recordDumpLoadResult } from '../transitions/backups';
import { buildStateUpdateSteps, rule, type Rule } from './rule';
import { describeMissingProgress } from './task-progress';

export const dumpLoadRules: readonly Rule[] = [
  rule<DumpLoadResult>({
    id: 'load-end',
    section: 'backup',
    about: 'Records whether loading a dump succeeded, failed or was interrupted.',
    when: findLoadResult,
    because: describeResult,
    steps: (result, view) =>
      buildStateUpdateSteps(recordDumpLoadResult(view.state, result), {
        summary: 'record the result of loading the dump',
        message: describeResult(result, view),
      }),
  }),
  rule<{ readonly server: string; readonly bootId: string; readonly task: DumpLoadTask }>({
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
    because: ({ server, task }) => `${server} is ready to load ${describeDumpLoad(task.request)}`,
    steps: ({ server, bootId, task }, view) =>
      buildStateUpdateSteps(recordDumpLoadStart(view.state, { server, bootId }), {
        summary: `load ${describeDumpLoad(task.request)} on ${server}`,
        message: `${server} started loading ${describeDumpLoad(task.request)}, requested by ${task.request.by}`,
      }),
  }),
  rule<DumpLoadTask>({
    id: 'load-waits',
    section: 'backup',
    about: 'A dump is being loaded, or will be loaded once a primary is available.',
    when: ({ state }) => state.load,
    because: ({ request, begun }, { primary }) => {
      if (begun === null) {
        return `waiting for a primary to become available before loading ${describeDumpLoad(request)}`;
      }
      const work = primary?.report?.load ?? null;
      const progress =
        work?.id === request.at ? work.words : describeMissingProgress(primary?.report ?? null);
      return `${begun.server} is loading ${describeDumpLoad(request)}: ${progress}`;
    },
  }),
];

function findLoadResult(view: ClusterView): DumpLoadResult | null {
  const { load } = view.state;
  if (load?.begun == null) return null;
  const { request, begun } = load;
  const result = { id: request.at, server: begun.server };
  const lost = interruptionReason(begun, view);
  if (lost !== null) return { ...result, problem: `${lost}; ${interruptedLoadHint(request)}` };
  const work = view.primary?.report?.load ?? null;
  if (work?.id !== request.at || work.state === 'running') return null;
  return { ...result, problem: work.state === 'done' ? null : work.words };
}

/**
 * Explains why the dump load was interrupted and will never report a result. Returns null if it was
 * not interrupted.
 */
function interruptionReason(
  { server, bootId }: NonNullable<DumpLoadTask['begun']>,
  { primary }: ClusterView,
): string | null {
  if (primary?.name !== server) return `${server} is no longer the primary`;
  const isSameBoot = primary.report === null || primary.report.bootId === bootId;
  return isSameBoot ? null : 'the instance manager restarted';
}

const interruptedLoadHint = ({ database, replace, at }: DumpLoadRequest): string =>
  `the dump may have been only partially loaded, so check database ${database} and load the dump again` +
  (replace
    ? `; if database ${replacedDatabaseName(at)} exists, it contains the original data`
    : '');

function describeResult(
  { server, problem }: DumpLoadResult,
  { state: { load } }: ClusterView,
): string {
  const what = load === null ? 'a dump' : describeDumpLoad(load.request);
  return problem === null
    ? `loaded ${what} on ${server}`
    : `could not load ${what} on ${server}: ${problem}`;
}
