/** Rules that load a dump into the running primary. */
import { describeDumpLoad, FILE_LOAD_EXPIRY_MS, KEPT_DATABASE_PREFIX } from '../../backups/load';
import {
  type DumpLoadRequest,
  type DumpLoadResult,
  type DumpLoadTask,
  type FileLoad,
} from '../../model/types/backup';
import { type ClusterView } from '../../model/situation';
import { recordDumpLoadStart, recordDumpLoadResult } from '../transitions/backups';
import { buildStateUpdateSteps, rule, type Rule } from './rule';
import { describeMissingProgress } from './task-progress';
import { findOperationBlocker } from '../../availability/operations/active';
import { recordFileLoad, removeFileLoad } from '../transitions/file-loads';

export const dumpLoadRules: readonly Rule[] = [
  rule<DumpLoadResult>({
    id: 'load-end',
    actsWhilePaused: true,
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
    about: 'Starts loading a requested dump on the primary.',
    when: (view) => {
      const { load: task } = view.state;
      if (task === null || task.begun !== null) return null;
      if (findOperationBlocker(view, 'load') !== null) return null;
      const report = view.primary?.report ?? null;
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
    about: 'A dump is being loaded, or is waiting for the primary or for another operation.',
    when: ({ state }) => state.load,
    because: ({ request, begun }, view) => {
      const { primary } = view;
      if (begun === null) {
        const why = findOperationBlocker(view, 'load') ?? 'no primary is available';
        return `the load of ${describeDumpLoad(request)} is waiting because ${why}`;
      }
      const work = primary?.report?.load ?? null;
      const progress =
        work?.id === request.at ? work.words : describeMissingProgress(primary?.report ?? null);
      return `${begun.server} is loading ${describeDumpLoad(request)}: ${progress}`;
    },
  }),
  rule<string>({
    id: 'load-interrupted',
    about: 'A load by a server older than 0.4.0 was interrupted while it was replacing a database.',
    when: findKeptDatabase,
    because: (name) =>
      `a load was interrupted, so the database that it was replacing may be incomplete. Database ${name} has the previous contents. Rename it back, or load the dump again and then drop it`,
    condition: { type: 'DatabasesReady', reason: 'LoadInterrupted' },
  }),
  rule<FileLoad>({
    id: 'file-load-check',
    about: 'Notes the time at which a command that loads a file has renewed its entry.',
    when: ({ state }) => state.fileLoads.find(({ checkedAt }) => checkedAt === undefined) ?? null,
    because: ({ by }) => `${by} is loading a file`,
    // An event for each renewal would displace more important ones.
    steps: (load, { state, situation }) => [
      {
        kind: 'record',
        next: recordFileLoad(state, { ...load, checkedAt: situation.now }),
        summary: 'record that the load of a file continues',
      },
    ],
  }),
  rule<FileLoad>({
    id: 'file-load-expire',
    about: 'Stops waiting for the load of a file if its command no longer renews its entry.',
    when: findAbandonedFileLoad,
    because: ({ by }) => `the command with which ${by} was loading a file has stopped responding`,
    steps: ({ id, by }, { state }) =>
      buildStateUpdateSteps(removeFileLoad(state, id), {
        summary: 'stop waiting for the load of a file',
        message: `the load of a file by ${by} has ended without a result`,
      }),
  }),
];

function findAbandonedFileLoad({ state, situation, nowMs }: ClusterView): FileLoad | null {
  // The command cannot renew its entry while the Swarm has no quorum, and no operator leads.
  if (nowMs - situation.observation.leadingSinceMs < FILE_LOAD_EXPIRY_MS) return null;
  const isExpired = ({ checkedAt = situation.now }: FileLoad): boolean =>
    Math.abs(Date.parse(situation.now) - Date.parse(checkedAt)) > FILE_LOAD_EXPIRY_MS;
  return state.fileLoads.find(isExpired) ?? null;
}

function findLoadResult(view: ClusterView): DumpLoadResult | null {
  const { load } = view.state;
  if (load?.begun == null) return null;
  const { request, begun } = load;
  const result = { id: request.at, server: begun.server };
  const lost = interruptionReason(begun, view);
  if (lost !== null) return { ...result, problem: `${lost}; ${interruptedLoadHint(request)}` };
  const work = view.primary?.report?.load ?? null;
  if (work?.id !== request.at || work.state === 'running') return null;
  if (work.state !== 'done') return { ...result, problem: work.words };
  const { outdatedColumns } = work;
  return { ...result, problem: null, ...(outdatedColumns && { outdatedColumns }) };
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

const interruptedLoadHint = ({ database }: DumpLoadRequest): string =>
  `check database ${database}, and load the dump again if necessary`;

/** Finds the original of a database that an earlier pgswarm version had only partly replaced. */
function findKeptDatabase({ state, primary }: ClusterView): string | null {
  const closed = state.load === null ? primary?.report?.closedDatabases : undefined;
  return closed?.find((name) => name.startsWith(KEPT_DATABASE_PREFIX)) ?? null;
}

function describeResult(
  { server, problem }: DumpLoadResult,
  { state: { load } }: ClusterView,
): string {
  const what = load === null ? 'a dump' : describeDumpLoad(load.request);
  return problem === null
    ? `loaded ${what} on ${server}`
    : `could not load ${what} on ${server}: ${problem}`;
}
