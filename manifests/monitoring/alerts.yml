# Each alert indicates a problem that requires human action.
# The `for` period allows time for automatic recovery. Runbook paths follow the external label
# pgswarm_docs, if prometheus.yml sets it.
#
# Only the operator leader exports cluster metrics, and leadership can move. Expressions therefore
# aggregate across operators first, as in `max by (cluster) (…)`. `keep_firing_for` bridges the gap
# between two leaders, and needs Prometheus 2.42 or later.
#
# An unavailable server makes every per-server condition false. Those alerts ignore the reason
# ServerUnavailable, because PgswarmNotRedundant or PgswarmNoPrimary reports the cause.
groups:
  - name: pgswarm
    rules:
      - alert: PgswarmNoLeader
        expr: absent(pgswarm_operator_leader == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'pgswarm: there is no operator leader, so reconciliation and failover are unavailable'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/OperatorLeader.md'

      - alert: PgswarmNotMeasured
        expr: up{job="pgswarm"} == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }}: Prometheus could not scrape this target'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/NotMeasured.md'

      - alert: PgswarmNoPrimary
        expr: |
          max by (cluster) (pgswarm_cluster_primary_up) == 0
          unless on (cluster) max by (cluster) (pgswarm_cluster_phase{phase=~"Creating|Deleting"}) == 1
        for: 30s
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: no primary accepts writes'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/Ready.md'

      - alert: PgswarmNotRedundant
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="ServersReady"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="ServersReady", reason=~"ServerJoining|Creating"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: a standby is unavailable or is not replicating'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ServersReady.md'

      - alert: PgswarmNotSynchronous
        expr: min by (cluster) (pgswarm_cluster_condition{type="Synchronous"}) == 0
        for: 2m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: there are fewer synchronous standbys than configured'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/Synchronous.md'

      - alert: PgswarmEndpointDown
        expr: min by (cluster) (pgswarm_cluster_condition{type="EndpointReady"}) == 0
        for: 2m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: an endpoint is not accepting connections'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/EndpointReady.md'

      - alert: PgswarmClientsWaiting
        expr: max by (cluster) (pgswarm_endpoint_wait_seconds) > 5
        for: 1m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: clients are waiting for a server connection'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ClientsWaiting.md'

      - alert: PgswarmClientsBlocked
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="ClientsServed"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="ClientsServed", reason=~"ServerUnavailable|EvidenceStale"}
        for: 2m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: applications cannot log in or write'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ClientsServed.md'

      - alert: PgswarmTransactionAge
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="TransactionAge"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="TransactionAge", reason=~"ServerUnavailable|EvidenceStale"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: transaction IDs are approaching wraparound, or a prepared transaction is still open'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/TransactionAge.md'

      - alert: PgswarmDataCorrupt
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="DataIntact"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="DataIntact", reason=~"ServerUnavailable|EvidenceStale"}
        for: 2m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: a server has damaged pages'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/DataIntact.md'

      - alert: PgswarmDatabasesDiffer
        expr: min by (cluster) (pgswarm_cluster_condition{type="DatabasesReady"}) == 0
        for: 2m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: a role, database or extension differs from the spec, or a subscription is stalled'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/DatabasesReady.md'

      - alert: PgswarmOffSiteCopyBehind
        expr: min by (cluster) (pgswarm_cluster_condition{type="OffSiteCopy"}) == 0
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: off-site uploads are failing or lagging, or the off-site copy cannot be restored'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/OffSiteCopy.md'

      # Delayed standbys are excluded because their lag is intentional.
      - alert: PgswarmReplicationLag
        expr: |
          max by (cluster, server) (pgswarm_server_lag_bytes) > 64 * 1024 * 1024
          unless on (cluster, server) max by (cluster, server) (pgswarm_server_late) == 1
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.server }} is {{ $value | humanize1024 }}B behind'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ReplicationLag.md'

      # The alert stays active for 24 hours so that it is not missed overnight.
      - alert: PgswarmDataLost
        expr: |
          time() - max by (cluster, loss) (pgswarm_cluster_last_loss_timestamp_seconds{loss="unknown"}) < 86400
          or on (cluster) (
            max by (cluster) (pgswarm_cluster_last_change_lost_bytes) > 0
            and on (cluster)
            time() - max by (cluster) (pgswarm_cluster_last_change_timestamp_seconds) < 86400
          )
          or on (cluster)
          time() - max by (cluster, loss) (pgswarm_cluster_last_loss_timestamp_seconds{loss="measured"}) < 86400
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: {{ if eq $labels.loss "unknown" }}a recent failover may have lost data{{ else if $labels.loss }}a recent failover lost data{{ else }}the last change of primary lost {{ $value | humanize1024 }}B of WAL{{ end }}'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/DataLost.md'

      - alert: PgswarmLeaseLost
        expr: sum by (cluster, server) (increase(pgswarm_instance_fences_total[15m])) > 0
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: {{ $labels.server }} fenced itself because its lease expired'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/LeaseLost.md'

      - alert: PgswarmPostgresCrashes
        expr: |
          sum by (cluster, server) (increase(pgswarm_instance_postmaster_crashes_total[30m])) > 1.5
          or sum by (cluster, server) (increase(pgswarm_instance_interruptions_total{reason=~"Crashed|SessionsEnded"}[30m])) > 1.5
        for: 30s
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: PostgreSQL on {{ $labels.server }} has crashed more than once'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/PostgresCrashes.md'

      - alert: PgswarmArchiveFailing
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="WalArchived"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="WalArchived", reason=~"ServerUnavailable|Creating"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: WAL is not being archived'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/WalArchived.md'

      - alert: PgswarmRecoveryWindowGap
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="RecoveryWindow"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="RecoveryWindow", reason="ServerUnavailable"}
        for: 15m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the recovery window has a gap, so some points in time cannot be restored'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/RecoveryWindow.md'

      - alert: PgswarmBackupNotRecent
        expr: min by (cluster) (pgswarm_cluster_condition{type="BackupRecent"}) == 0
        for: 10m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the last backup failed, or a scheduled backup is overdue'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/BackupRecent.md'

      # This alert applies even if no backups are scheduled. Adjust the threshold to your needs.
      - alert: PgswarmBackupTooOld
        expr: |
          time() - max by (cluster) (pgswarm_cluster_backup_last_success_timestamp_seconds{method="base"}) > 8 * 86400
          or max by (cluster) (pgswarm_cluster_backups{method="base"}) == 0
        for: 1h
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: no base backup has completed in the last 8 days'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/BackupRecent.md'

      - alert: PgswarmDrillFailed
        expr: min by (cluster) (pgswarm_cluster_condition{type="RestoreDrill"}) == 0
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the last restore drill failed'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/RestoreDrill.md'

      # This alert applies only to clusters that have run at least one restore drill.
      - alert: PgswarmDrillTooOld
        expr: time() - max by (cluster) (pgswarm_cluster_drill_last_timestamp_seconds) > 35 * 86400
        for: 1h
        keep_firing_for: 1m
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.cluster }}: no restore drill has run in the last 35 days'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/RestoreDrill.md'

      - alert: PgswarmDataDiskFault
        expr: min by (cluster, server) (pgswarm_server_data_disk_healthy) == 0
        for: 1m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: the data disk of {{ $labels.server }} hangs or returns I/O errors'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/DataDisk.md'

      - alert: PgswarmDataVolumeFilling
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="DataVolume"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="DataVolume", reason=~"ServerUnavailable|DiskStalled|DiskFailing"}
          or min by (cluster) (pgswarm_server_volume_full_in_seconds{volume="data"}) < 4 * 3600
        for: 5m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.cluster }}: a data volume is running out of disk space'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/DataVolume.md'

      - alert: PgswarmArchiveVolumeFilling
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="ArchiveVolume"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="ArchiveVolume", reason="ServerUnavailable"}
          or min by (cluster) (pgswarm_server_volume_full_in_seconds{volume="archive"}) < 4 * 3600
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: an archive volume is running out of disk space'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ArchiveVolume.md'

      - alert: PgswarmPrimaryNotAsDeclared
        expr: min by (cluster) (pgswarm_cluster_condition{type="PrimaryAsDeclared"}) == 0
        for: 1h
        keep_firing_for: 1m
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.cluster }}: the current primary differs from the declared primary'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/PrimaryAsDeclared.md'

      - alert: PgswarmSpecRefused
        expr: min by (cluster) (pgswarm_cluster_condition{type="SpecValid"}) == 0
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the cluster file was rejected; the last valid spec remains in effect'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/SpecValid.md'

      - alert: PgswarmCollationsDiffer
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="Collations"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="Collations", reason="ServerUnavailable"}
        for: 10m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: indexes or stored values come from a different collation library or major version'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/Collations.md'

      - alert: PgswarmNotUpToDate
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="UpToDate"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="UpToDate", reason=~"ServerUnavailable|MajorUpgradeWaiting|MajorUpgradeUnconfirmed"}
        for: 30m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: some servers are not running the declared settings or image'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/UpToDate.md'

      - alert: PgswarmCertificateExpiring
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="CertificateValid"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="CertificateValid", reason="ServerUnavailable"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the TLS certificate expires within 14 days or is unusable'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/CertificateValid.md'

      - alert: PgswarmWorkerFailing
        expr: |
          min by (cluster) (pgswarm_cluster_condition{type="WorkersHealthy"}) == 0
          unless on (cluster) pgswarm_cluster_condition_info{type="WorkersHealthy", reason="ServerUnavailable"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: a background worker is failing or stalled'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/WorkersHealthy.md'

      - alert: PgswarmSourceNotFollowed
        expr: min by (cluster) (pgswarm_cluster_condition{type="SourceFollowed"}) == 0
        for: 30m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: changes in the Git repository are not being applied'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/SourceFollowed.md'

      - alert: PgswarmObjectsNotReady
        expr: min by (cluster) (pgswarm_cluster_condition{type="ObjectsReady"}) == 0
        for: 10m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.cluster }}: the Docker network, secrets or services differ from the spec'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/ObjectsReady.md'

      - alert: PgswarmPaused
        expr: max by (cluster) (pgswarm_cluster_paused) == 1
        for: 4h
        keep_firing_for: 1m
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.cluster }}: the cluster has been paused for over 4 hours, so automatic failover is disabled'
          runbook_url: '{{ $externalLabels.pgswarm_docs }}docs/runbooks/Paused.md'
