/** Exclusions for runbooks.test.ts. */

/** Directories under `src` whose code plays no part in evaluating conditions. */
export const DIRECTORIES_WITHOUT_REASONS: readonly string[] = [
  'cli/',
  'endpoint/',
  'core/doctor/',
  'core/git/poll.ts',
  'core/init/',
  'core/installation/advice.ts',
  'adapters/package/',
];

/** PascalCase strings that never become the reason of a condition. */
export const NON_REASONS: readonly string[] = [
  // Names defined by Docker, PostgreSQL or Node.js.
  'Image Secrets Description ManagerStatus Spec Platforms Target TargetPort Name Aliases',
  'CapabilityDrop Sysctls Env File Mode LogDriver Downloading Pushing UTF8 SHA256 DateStyle',
  'TaskTemplate Networks Labels Tablespaces Subscriptions Azure S3 Lsn',
  // Errors of an import, whose messages appear under the reason ImportFailed.
  'ImportCopyFailed ImportRefused ImportDiffers ImportSourceUnreachable CutoverRefused',
  'IntervalStyle TimeZone Heap Standby Tablespace Transaction AbortError TimeoutError',
  // Labels, status values, phases and warnings.
  'PostgresCluster PostgreSQL Git OperatingError AgeMs True False Ample Switchover Failover',
  'Degraded Unavailable Paused BackupsUnknown TooFewManagers ClientsWaiting DatabaseClosed',
  'PreviousDatabaseKept Md5PasswordsAllowed RecoveryFileOutdated ServersNotAuthenticated',
  'PrivateNetworkUnchecked',
  'SubscriptionDisabled LoginBlocked NotificationsFailing NotificationsOff DataLost',
  'OverlayFailing QueryFailed',
  // Causes of interruptions, which appear in events and metrics.
  'LeaseEnded GuardGone ManagerHung Crashed SessionsEnded NotShutDown',
  // Errors of the control API, the webhook and the metrics server.
  'NoLeader OperatorsUnknown NotLeading InternalError PathUnreadable BodyTooLarge BodyNotJson',
  'LeaderSilent OtherServer UnknownQuestion NotArchived FileUnknown QuestionIncomplete',
  'ForeignCluster NotSigned Unreadable WebhookFailed UnknownPath NotPosted WrongSignature',
  'TlsRequired MetricsUnreadable NoEndpoint ReportNotUnderstood',
  // Errors that are returned to the CLI.
  'DestinationUnusable',
  'DockerConfigBroken CredentialHelperFailed DockerAddressUnknown DockerContextMissing',
  'GenerationChanged PageOff UnknownRole OwnCertificate NoCredentials HistoryUnreadable',
  'TakingOver UnknownCluster NoSuperuserLogin PreviewEnded RecoveryFileDamaged WrongPassphrase',
  // Startup errors, and errors that are only logged or quoted in a message.
  'RootKeyUnreadable RootKeyBroken NotInService KeyNotSettled EnvironmentIncomplete UsageError',
  'MetricsPort PagePort NoControlAddress ImageUnknown StatusNotTaken StatusHeader',
  'ManagersChanged OtherFile FileCorrupt PublisherSilent',
  // Errors that conditions report as StepFailed or WorkerFailed.
  'StaleSecret SecretMissing ReferenceMissing VolumesNotRemoved BackupNeeded CopyFailed',
  'ParentMissing CopyDamaged',
  // Backup errors, which conditions report as BackupFailed, and errors from loading a dump.
  'LinkFound LockTableFull PromotedMeanwhile WalGone WalSendersExhausted DataDamaged',
  'IncrementalUnsafe FullPageWritesOff SummariesMissing RecoveryConflict RoleMissing DatabaseInUse NotPrimary',
  'NothingReplayed DatabaseExists DatabaseUnknown DatabaseReplicated LoadFailed BeforeCutover',
  'MethodUnsuitable OtherDatabase TrialFailed',
].flatMap((group) => group.split(' '));
