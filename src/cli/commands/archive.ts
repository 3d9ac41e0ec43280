/**
 * `pgswarm archive pause`, `resume` and `expire`. Archiving can be paused only for a limited time,
 * because WAL accumulates on the data volumes in the meantime.
 */
import { MAX_ARCHIVE_PAUSE_MS } from '../../core/backups/archive/pause';
import { formatDuration } from '../../core/base/quantities';
import { setArchivePause, clearArchivePause } from '../../core/reconcile/transitions/maintenance';
import {
  describeRetention,
  findPendingRetention,
} from '../../core/backups/retention/active-policy';
import { forecastDeletions } from '../../core/reporting/retention-forecast';
import { readActiveSpec } from '../cluster';
import { requireConfirmation } from '../confirm';
import { loadClusterWithReports } from '../operator/leader';
import { describeUnlistedBackups } from '../text/unlisted-backups';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { submitRequest } from '../submit-request';
import { requireServer } from '../servers';

export interface ArchiveCommandOptions {
  readonly server?: string;
  /** Duration of the pause, in milliseconds. */
  readonly for: number;
  readonly yes?: boolean;
}

export async function runArchivePause(
  ports: CliPorts,
  cluster: string,
  { server, for: forMs }: ArchiveCommandOptions,
): Promise<void> {
  const servers = await selectServers(ports, cluster, server);
  const length = formatDuration(forMs);
  if (forMs === 0 || forMs > MAX_ARCHIVE_PAUSE_MS) {
    const maxDuration = formatDuration(MAX_ARCHIVE_PAUSE_MS);
    throw createCommandError(
      'PauseLength',
      `The pause duration must be greater than 0s and at most ${maxDuration}.`,
    );
  }
  const { user: by, output } = ports;
  const until = new Date(ports.now().getTime() + forMs).toISOString();
  await submitRequest(ports, cluster, {
    verb: 'archive',
    message: `${by} paused archiving on ${servers.join(', ')} for ${length}`,
    grant: (state) => setArchivePause(state, servers, { until, by }),
  });
  output.print(`Archiving is paused on ${servers.join(', ')} for ${length}, until ${until}.`);
  output.print(
    'WAL will accumulate on the data volume and cannot be used for recovery until it is archived.',
  );
  output.print(`Resume archiving early with: pgswarm archive resume ${cluster}`);
}

export async function runArchiveResume(
  ports: CliPorts,
  cluster: string,
  { server }: Pick<ArchiveCommandOptions, 'server'>,
): Promise<void> {
  await selectServers(ports, cluster, server);
  const { before, after } = await submitRequest(ports, cluster, {
    verb: 'archive',
    message: `${ports.user} resumed archiving${server === undefined ? '' : ` on ${server}`}`,
    grant: (state) =>
      clearArchivePause(state, server === undefined ? Object.keys(state.archivePauses) : [server]),
  });
  ports.output.print(
    before === after
      ? 'Archiving is not paused.'
      : `Archiving resumed. See: pgswarm status ${cluster}`,
  );
}

/** Ends the delay of a stricter retention policy. */
async function runArchiveExpire(
  ports: CliPorts,
  cluster: string,
  { server, yes }: Pick<ArchiveCommandOptions, 'server' | 'yes'>,
): Promise<void> {
  if (server !== undefined) {
    const text = 'The retention policy applies to all servers. Omit --server.';
    throw createCommandError('UsageError', text);
  }
  const { view } = await loadClusterWithReports(ports, cluster);
  const retention = findPendingRetention(view)?.policy;
  if (retention === undefined) {
    ports.output.print(
      'The declared retention policy is already in effect. To delete more, apply a stricter policy first.',
    );
    return;
  }
  for (const text of forecastDeletions(view.spec, view)) ports.output.note(`warning: ${text}`);
  const unlisted = describeUnlistedBackups(view);
  if (unlisted !== null) {
    ports.output.note(`warning: further backups may be deleted, because ${unlisted}.`);
  }
  const warning = `Cluster ${cluster} will retain only ${describeRetention(retention)}. The deletion of its other backups and WAL cannot be undone.`;
  await requireConfirmation(ports, warning, cluster, yes);
  await submitRequest(ports, cluster, {
    verb: 'archive',
    message: `${ports.user} ended the delay of the retention policy that retains ${describeRetention(retention)}`,
    grant: (state) => ({ ...state, retention }),
  });
  ports.output.print(`The retention policy is now in effect. See: pgswarm backups ${cluster}`);
}

async function selectServers(
  ports: CliPorts,
  cluster: string,
  server: string | undefined,
): Promise<readonly string[]> {
  const spec = await readActiveSpec(ports.connect().store, cluster);
  return server === undefined
    ? spec.servers.map(({ name }) => name)
    : [requireServer(spec, server).name];
}

export const ARCHIVE_SUBCOMMANDS = {
  pause: runArchivePause,
  resume: runArchiveResume,
  expire: runArchiveExpire,
};
