/** The operator's configuration, read from environment variables at startup. */
import {
  parseGitSettings,
  type GitSettingsResult as GitSource,
} from '../core/swarm/installation/git-settings';
import { parseAllowlists, type SpecAllowlists } from '../core/reconcile/cluster-file/allowlists';
import { parseMetricsPort } from './metrics-port';
import { parseWebUiSettings, type WebUiSettings } from './page';

export interface OperatorEnvironment {
  /** Host name of the operator's node. */
  readonly node: string;
  /** The default server image, or null to use the operator's own image. */
  readonly image: string | null;
  /** The metrics port, or null if metrics are disabled. */
  readonly metricsPort: number | null;
  /** Directory for the event journal, or null to keep events only in the store. */
  readonly history: string | null;
  /** Directory to watch for cluster files, or null for none. */
  readonly watch: string | null;
  readonly git: GitSource;
  /** Directory for the local copy of the Git repository. */
  readonly gitCache: string;
  /** The web UI settings, or null if the web UI is disabled. */
  readonly page: WebUiSettings | null;
  /** The file that lists the receivers of notifications, or null for none. */
  readonly notifyFile: string | null;
  /** Whether to move the Swarm leadership away from nodes that run a primary. */
  readonly movesSwarmLead: boolean;
  /** Restrictions on cluster files that come from the watched directory or from Git. */
  readonly allowed: SpecAllowlists;
}

export function parseOperatorEnvironment(variables: NodeJS.ProcessEnv): OperatorEnvironment {
  const git = parseGitSettings(variables);
  const page = parseWebUiSettings(variables);
  return {
    node: variables['PGSWARM_NODE'] ?? 'node',
    image: variables['PGSWARM_IMAGE'] ?? null,
    metricsPort: parseMetricsPort(variables['PGSWARM_METRICS_PORT']),
    history: variables['PGSWARM_HISTORY'] ?? null,
    watch: variables['PGSWARM_WATCH'] ?? null,
    git,
    gitCache: variables['PGSWARM_GIT_CACHE'] ?? '/var/lib/pgswarm/git',
    page,
    notifyFile: variables['PGSWARM_NOTIFY_FILE'] ?? null,
    movesSwarmLead: variables['PGSWARM_MOVE_SWARM_LEAD'] === 'on',
    allowed: parseAllowlists(
      {
        images: variables['PGSWARM_ALLOW_IMAGES'],
        sources: variables['PGSWARM_ALLOW_SOURCES'],
        secrets: variables['PGSWARM_ALLOW_SECRETS'],
        networks: variables['PGSWARM_ALLOW_NETWORKS'],
        superuser: variables['PGSWARM_ALLOW_SUPERUSER'],
      },
      publishedPorts(git, page),
    ),
  };
}

/** Returns the ports that the operator service publishes on every manager. */
const publishedPorts = (git: GitSource, page: WebUiSettings | null): readonly number[] => [
  ...(page === null ? [] : [page.port]),
  ...(git.kind === 'settings' && git.settings.webhook !== null ? [git.settings.webhook.port] : []),
];
