/** Risks that deserve attention even if every condition is True. */
import { PROCESS_STOPPED_REASON } from '../../databases/activity/hang';
import { type ClusterView, type ServerView } from '../../model/situation';
import { checkBackupListStaleness, checkRunningServers } from '../../model/evidence';
import { currentLayout } from '../what-if/quorum-loss';
import { buildQuorumWarning } from '../what-if/quorum-warning';
import { describeLeftoverRoles } from '../../databases/declared-messages';
import { describeCopyHold } from '../../backups/restore/held-copy';
import { describeDisabledSubscription } from '../../backups/restore/inherited-subscriptions';
import { describeOutdatedRecoveryFile } from '../../availability/recovery-files/freshness';
import { checkPoolerVersion, listEndpointWarnings } from '../../swarm/endpoint/health';
import { describeUnavailableFailover } from '../../availability/failover/readiness';
import { describeFormerDefault } from '../../availability/replication/default-durability';
import { describePendingRetention } from '../../backups/retention/active-policy';
import { type PostgresCluster } from '../../model/spec/generated';
import { PROTOCOL_0_6_0 } from '../../model/protocol';
import { type Reason } from '../../base/reasons';
import { listUsableBackups } from '../../backups/usable';

export interface ClusterWarning {
  readonly reason: Reason;
  readonly message: string;
}

const MD5_PASSWORDS: ClusterWarning = {
  reason: 'Md5PasswordsAllowed',
  message:
    'Roles can log in with MD5 passwords, whose hashes work in place of the password. Set those passwords again, and remove postgres.allowMd5Passwords.',
};

function checkServerVerification({ spec, servers }: ClusterView): readonly ClusterWarning[] {
  const { cluster, tls, endpoint, network } = spec;
  const isExpected = tls.mode === 'required' || tls.secret !== undefined;
  if (!isExpected || (endpoint?.pooling ?? 'none') === 'none' || network.encrypted === true) {
    return [];
  }
  const server = servers.find(({ report }) => report !== null && report.isVerifiable !== true);
  if (server === undefined) return [];
  const remedy =
    (server.report?.protocol ?? 1) < PROTOCOL_0_6_0
      ? `Run: pgswarm upgrade ${cluster}`
      : "The certificate must be valid, and tls.secret must include the issuer's certificate.";
  const message = `PgBouncer cannot verify the certificate of ${server.name}. ${remedy}`;
  return [{ reason: 'ServersNotAuthenticated', message }];
}

const warn = (reason: Reason, message?: string | null): readonly ClusterWarning[] =>
  message == null ? [] : [{ reason, message }];

export function collectWarnings(view: ClusterView): readonly ClusterWarning[] {
  const { state, situation, spec } = view;
  if (state.systemIdentifier === null || situation.record.deletion !== null) return [];
  const quorum = buildQuorumWarning(currentLayout(spec, state, view.swarm?.nodes ?? []));
  const leftoverRoles = view.primary?.report?.declared?.leftoverRoles;
  return [
    ...checkDatabase(view),
    ...warn('LeftoverRoles', leftoverRoles && describeLeftoverRoles(leftoverRoles)),
    ...(spec.postgres.allowMd5Passwords === true ? [MD5_PASSWORDS] : []),
    ...view.servers.flatMap((server) => listServerWarnings(server, view)),
    ...warn('FailoverUnavailable', describeUnavailableFailover(view)),
    ...warn('AsynchronousByDefault', describeFormerDefault(view)),
    ...warn('CopyHeld', describeCopyHold(view)),
    ...checkSubscriptions(view),
    ...checkBackups(view),
    ...warn('RetentionChangePending', describePendingRetention(view)),
    ...checkDeletions(view),
    ...checkDataDisks(view),
    ...warn('RecoveryFileOutdated', describeOutdatedRecoveryFile(view)),
    ...listEndpointWarnings(view),
    ...checkPoolerVersion(view),
    ...checkServerVerification(view),
    ...warn('TooFewManagers', quorum?.message),
  ];
}

const listServerWarnings = (
  server: ServerView,
  { primary }: ClusterView,
): readonly ClusterWarning[] =>
  (server.report?.findings ?? []).flatMap<ClusterWarning>(({ type, reason, message }) => {
    if (reason === PROCESS_STOPPED_REASON) {
      return [{ reason, message: `On ${server.name}, ${message}` }];
    }
    return type === undefined && server === primary ? [{ reason, message }] : [];
  });

function checkDatabase({ primary, spec, state }: ClusterView): readonly ClusterWarning[] {
  if (primary?.report?.closedDatabases?.includes(spec.postgres.database) !== true) return [];
  const advice =
    state.fileLoads.length > 0
      ? 'A load is adding rows to it. If its command has ended, the database opens within three minutes.'
      : 'If a cutover closed it, use the new cluster. Otherwise, run ALTER DATABASE … ALLOW_CONNECTIONS true.';
  const message = `Database ${spec.postgres.database} does not allow connections. ${advice}`;
  return [{ reason: 'DatabaseClosed', message }];
}

const checkSubscriptions = ({ primary }: ClusterView): readonly ClusterWarning[] =>
  (primary?.report?.logical?.disabledByRestore ?? []).map((subscription) => ({
    reason: 'SubscriptionDisabled',
    message: describeDisabledSubscription(subscription),
  }));

const checkDataDisks = ({ servers }: ClusterView): readonly ClusterWarning[] =>
  servers
    .filter(({ report }) => report?.dataVolume?.isInMemory === true)
    .map(({ name }) => ({
      reason: 'DataInMemory',
      message: `The data of ${name} is on a tmpfs, and will be lost when its node restarts. Set storage.data to a disk, and reclone the server.`,
    }));

const checkDeletions = ({ servers }: ClusterView): readonly ClusterWarning[] =>
  servers.flatMap(({ name, report }) =>
    (report?.postponedDeletions ?? []).map((because) => ({
      reason: 'DeletionsPostponed' as const,
      message: `${name} may keep backups longer than the retention policy requires: ${because}.`,
    })),
  );

/** A cluster from before 0.6.0 also lacks schedules if its file merely omits them. */
const declinesBackups = ({ situation, spec }: ClusterView): boolean =>
  spec.archive.remote === undefined &&
  (situation.record.document as Partial<PostgresCluster> | null)?.spec?.backup?.schedules
    ?.length === 0;

function checkBackups(view: ClusterView): readonly ClusterWarning[] {
  const { spec } = view;
  if (listUsableBackups(view).length > 0) return [];
  const doubt = checkRunningServers(view, checkBackupListStaleness);
  if (doubt !== null) {
    return warn('BackupsUnknown', `Could not determine whether a backup exists: ${doubt.message}.`);
  }
  const isDamaged = view.servers.some(({ report }) => report !== null && report.backups.length > 0);
  if (!isDamaged && declinesBackups(view)) return [];
  const where = spec.archive.remote === undefined ? '' : ' on the servers';
  const remedy =
    view.state.backup === null
      ? `To take one, run: pgswarm backup ${spec.cluster}`
      : 'A backup is in progress.';
  const message = `No ${isDamaged ? 'usable ' : ''}backup exists${where}. ${remedy}`;
  return [{ reason: 'NoBackup', message }];
}
