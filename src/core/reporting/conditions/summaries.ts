/** Short headlines that the CLI and the web UI show for failed conditions. */
import { type Reason } from '../../base/reasons';
import { type ConditionType } from '../../model/condition-result';

interface Headlines {
  /** What the condition checks, as a noun phrase. */
  readonly subject: string;
  /** The headline for any reason not listed in `reasons`, such as one added by a newer operator. */
  readonly fallback: string;
  readonly reasons?: Readonly<Partial<Record<Reason, string>>>;
}

const HEADLINES: Readonly<Record<ConditionType, Headlines>> = {
  Ready: {
    subject: 'the primary',
    fallback: 'primary is not accepting writes',
    reasons: {
      AwaitingServers: 'waiting for the servers to start',
      ChangeUnknown: 'change of primary requires a newer operator',
      DatabaseMissing: 'database has not been created yet',
      Deleting: 'cluster is being deleted',
      Electing: 'failover is in progress',
      Fenced: 'primary is fenced',
      Initialising: 'primary is being initialized',
      KeptVolumesRefused: 'existing data volumes cannot be used',
      NoCandidate: 'no standby is eligible for failover',
      PrimaryStarting: 'primary is stopping or starting',
      PrimaryUnknown: 'state of the primary is unknown',
      Promoting: 'new primary is being promoted',
      RestoreEnding: 'restore is finishing',
      RestoreRefused: 'backup cannot be restored as declared',
      RestoreTargetMissed: 'restore did not reach the recovery target',
      RestoreUndecided: 'restore is waiting to be accepted or undone',
      Restoring: 'restore is in progress',
      SecondPrimary: 'a second server is accepting writes',
      StaleRecord: 'cluster state is older than the data',
      PrimaryRolledBack: "primary's data volume was rolled back",
      Stopping: 'primary is stopping for a switchover',
      VolumeForeign: 'data volume contains unexpected files',
      VolumeUnusable: 'data volume cannot be used',
      WritesBlocked: 'writes are blocked',
    },
  },
  ObjectsReady: {
    subject: 'the services, network and secrets',
    fallback: 'services, network or secrets are not ready',
    reasons: {
      KeysUnknown: 'operator and servers use different root keys',
      NetworkDiffers: 'network does not match the spec',
      NodeUnresolved: "a server's node could not be resolved",
      PortShared: 'two servers use the same port on one node',
      StepFailed: 'an operator action failed',
      SubnetTaken: 'subnet is already in use',
      SwarmUnknown: 'no response from Swarm',
    },
  },
  ServersReady: {
    subject: 'the servers',
    fallback: 'a server is not ready',
    reasons: {
      Fenced: 'a standby is fenced',
      RecloneUnderWay: 'a standby is being recloned',
      RestartUnderWay: 'restart is in progress',
      CheckpointStalled: 'a checkpoint is stalled',
      StandbyNotStreaming: 'a standby is not replicating',
      StorageMoving: 'standby is moving to new storage',
      VolumeMissing: 'data volume is unexpectedly empty',
      VolumeRefused: 'data volume cannot be used',
    },
  },
  Synchronous: {
    subject: 'synchronous replication',
    fallback: 'synchronous replication is degraded',
    reasons: {
      SyncChanging: 'synchronous standbys are being reconfigured',
      SyncReduced: 'too few synchronous standbys',
      SyncStandbyMissing: 'commits are waiting for a synchronous standby',
    },
  },
  DatabasesReady: {
    subject: 'the database objects',
    fallback: 'database objects do not match the spec',
    reasons: {
      BeingMade: 'database objects are being reconciled',
      DatabaseNotFound: 'a declared database is missing',
      LoadInterrupted: 'a database may be partly loaded',
      ReplicaIdentityMissing: 'a published table has no replica identity',
      SubscriptionLacksChanges: 'a subscription may be missing changes',
      SubscriptionStandsStill: 'a subscription is stalled',
    },
  },
  EndpointReady: {
    subject: 'the endpoints',
    fallback: 'an endpoint is not ready',
    reasons: {
      AliasInUse: "another service has one of the endpoint's aliases",
      EndpointDown: 'an endpoint is down',
      EndpointUnreachable: 'an endpoint is not in contact with the primary',
      NetworkMissing: "one of the endpoint's networks does not exist",
      NotRouting: 'an endpoint is not serving clients',
      NodeUnresolved: "an endpoint's node could not be resolved",
    },
  },
  WalArchived: {
    subject: 'WAL archiving',
    fallback: 'archiving is failing',
    reasons: { ArchiveBehind: 'archiving is lagging', ArchivingPaused: 'archiving is paused' },
  },
  OffSiteCopy: {
    subject: 'the off-site copy',
    fallback: 'off-site uploads are failing',
    reasons: {
      BackupDamaged: 'a damaged backup cannot be uploaded',
      FarBehind: 'off-site copy is lagging',
      RecoveryPointLost: 'an older recovery point is lost off site',
      HistoryConflict: 'off-site copy has a conflicting timeline history',
      HistoryMissing: 'off-site copy is missing a timeline history file',
      RestoreSource: 'off-site uploads are suspended',
      ListingStale: 'off-site copy has not been verified recently',
      NoBackup: 'off-site copy has no backup',
      NotVerified: 'off-site copy has not been verified yet',
      RemoteDamaged: 'off-site copy is damaged',
      RemoteDrillFailed: 'off-site restore drill failed',
      RemoteKeyMissing: 'an off-site encryption key is missing',
      UploaderSilent: 'state of the off-site copy is unknown',
      WalMissing: 'off-site copy is missing WAL',
    },
  },
  RecoveryWindow: {
    subject: 'the recovery window',
    fallback: 'recovery window is incomplete',
    reasons: {
      ArchiveIncomplete: 'a WAL archive has a gap',
      NoBackup: 'no usable base backup exists',
      StrayTimeline: 'restores would follow the wrong timeline',
    },
  },
  RestoreDrill: {
    subject: 'restore drills',
    fallback: 'last restore drill failed',
    reasons: { DrillOverdue: 'restore drill is overdue' },
  },
  BackupRecent: {
    subject: 'the backups',
    fallback: 'no recent backup exists',
    reasons: {
      BackupFailed: 'last backup failed',
      BackupOverdue: 'backup is overdue',
      NoBackup: 'no usable backup exists',
    },
  },
  DataVolume: {
    subject: 'the data volumes',
    fallback: 'data volume needs attention',
    reasons: {
      DiskFailing: 'data disk is returning I/O errors',
      DiskStalled: 'data disk has stalled',
      DockerDiskLow: "Docker's disk is low on space",
      FillingUp: 'data volume is filling up',
      RoomShort: 'data volume is almost full',
      RoomGone: 'data volume is full',
      SlotKeepsWal: 'an inactive replication slot is retaining WAL',
    },
  },
  ArchiveVolume: {
    subject: 'the archive volumes',
    fallback: 'archive volume needs attention',
    reasons: {
      FillingUp: 'archive volume is filling up',
      RoomShort: 'archive volume is almost full',
      RoomGone: 'archive volume is full',
      DiskMissing: 'archive disk is not mounted',
    },
  },
  Collations: {
    subject: 'collation versions',
    fallback: 'collation versions do not match',
    reasons: {
      IndexesOutdated: 'indexes are being rebuilt after a major upgrade',
      ColumnsOutdated: 'stored columns must be recomputed',
    },
  },
  UpToDate: {
    subject: 'the server configuration',
    fallback: 'configuration is not fully applied',
    reasons: {
      HbaRefused: 'pg_hba.conf rules were rejected',
      KeysWait: 'root key rotation is pending',
      ParameterRefused: 'a parameter was rejected',
      RestartPending: 'restart is pending',
      RecloneRequired: 'storage or node change requires a reclone',
      RemovalPending: 'removed server is still needed',
      UpdatePending: 'service update is pending',
    },
  },
  PrimaryAsDeclared: {
    subject: 'the declared primary',
    fallback: 'switchover is blocked',
    reasons: {
      PrimaryDiverged: 'current primary is not the declared primary',
      RestartUnderWay: 'switchover is waiting for a rolling restart',
      SwitchoverGivenUp: 'switchover was aborted',
      SwitchoverPending: 'switchover is pending',
      SwitchoverUnderWay: 'switchover is in progress',
    },
  },
  SpecValid: {
    subject: 'the cluster file',
    fallback: 'cluster file is invalid',
  },
  SourceFollowed: {
    subject: 'the Git repository',
    fallback: 'cluster is not in sync with Git',
    reasons: {
      FileRefused: 'cluster file in Git was rejected',
      GitDenied: 'access to the Git repository was denied',
      GitUnreachable: 'could not reach the Git repository',
      Orphaned: 'cluster file was removed from Git',
    },
  },
  CertificateValid: {
    subject: 'the certificate',
    fallback: 'certificate is invalid',
    reasons: {
      CertificateExpired: 'certificate has expired',
      CertificateExpiring: 'certificate expires soon',
    },
  },
  WorkersHealthy: {
    subject: 'the background workers',
    fallback: 'a background worker is failing',
    reasons: { WorkerStalled: 'a background worker is stalled' },
  },
  ClientsServed: {
    subject: 'logins and locks',
    fallback: 'applications cannot work',
    reasons: {
      ConnectionsExhausted: 'all connections are in use',
      CommitsWaiting: 'commits are not being confirmed',
      PasswordExpired: 'a password has expired',
      PasswordMissing: 'a password has been removed',
      PoolExhausted: 'clients are waiting for connections',
      ReadOnlyByDefault: 'transactions are read-only by default',
      RepeatedCrashes: 'PostgreSQL keeps crashing',
      SessionsFailing: 'sessions are failing',
      SessionsBlocked: 'sessions are waiting for locks',
    },
  },
  TransactionAge: {
    subject: 'the age of transactions',
    fallback: 'wraparound is approaching',
    reasons: {
      PreparedTransactionOpen: 'a prepared transaction is still open',
      WraparoundLimit: 'wraparound limit has been reached',
    },
  },
  DataIntact: { subject: 'page checksums', fallback: 'a server has damaged pages' },
};

/** Headlines for reasons that have the same meaning for every condition type. */
const SHARED_HEADLINES: Readonly<Partial<Record<Reason, string>>> = {
  CertificateUnusable: 'certificate cannot be used',
  Creating: 'cluster is being created',
  DataVolumeFull: 'data volume is full',
  ServersTooOld: 'servers need an upgrade',
};

/**
 * These reasons mean that the condition could not be checked, so the headline must not report a
 * failure.
 */
const UNCHECKED_REASONS: readonly Reason[] = [
  'EvaluationFailed',
  'EvidenceMissing',
  'EvidenceStale',
  'ServerUnavailable',
];

/**
 * Returns the headline for a failed condition: a short phrase that starts in lowercase and has no
 * trailing period.
 */
export function getConditionSummary({
  type,
  reason,
}: {
  readonly type: string;
  readonly reason: Reason;
}): string {
  if (!Object.hasOwn(HEADLINES, type)) return `condition ${type} is false`;
  const { subject, fallback, reasons } = HEADLINES[type as ConditionType];
  if (UNCHECKED_REASONS.includes(reason)) return `could not check ${subject}`;
  return reasons?.[reason] ?? SHARED_HEADLINES[reason] ?? fallback;
}
