/** Rules that load a dump into the running primary. */
import { FILE_LOAD_EXPIRY_MS, KEPT_DATABASE_PREFIX } from '../../backups/load';
import { type FileLoad } from '../../model/types/backup';
import { type ClusterView } from '../../model/situation';
import { recordDumpLoadResult } from '../transitions/backups';
import { rule, type Rule } from './rule';
import { recordFileLoad, removeFileLoad } from '../transitions/file-loads';
import { TASK_KINDS } from '../../backups/tasks';
import { buildTaskRules } from './tasks';

export const dumpLoadRules: readonly Rule[] = [
  ...buildTaskRules({
    ...TASK_KINDS.load,
    subject: 'a load of a dump',
    isRepeatable: false,
    assign: ({ primary }) => {
      const report = primary?.report ?? null;
      if (report?.postgres.state !== 'primary') return null;
      return { server: report.server, bootId: report.bootId };
    },
    recordEnd: (state, { id, server, problem }, progress) => {
      const outdatedColumns = problem === null ? progress?.outdatedColumns : undefined;
      const result = { id, server, problem, ...(outdatedColumns && { outdatedColumns }) };
      return recordDumpLoadResult(state, result);
    },
    describeSuccess: () => 'completed',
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
    update: (load, { state, situation }) => ({
      next: recordFileLoad(state, { ...load, checkedAt: situation.now }),
      summary: 'record that the load of a file continues',
      message: null,
    }),
  }),
  rule<FileLoad>({
    id: 'file-load-expire',
    about: 'Stops waiting for the load of a file if its command no longer renews its entry.',
    when: findAbandonedFileLoad,
    because: ({ by }) => `the command with which ${by} was loading a file has stopped responding`,
    update: ({ id, by }, { state }) => ({
      next: removeFileLoad(state, id),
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

/** Finds the original of a database that an earlier pgswarm version had only partly replaced. */
function findKeptDatabase({ state, primary }: ClusterView): string | null {
  const closed = state.load === null ? primary?.report?.closedDatabases : undefined;
  return closed?.find((name) => name.startsWith(KEPT_DATABASE_PREFIX)) ?? null;
}
