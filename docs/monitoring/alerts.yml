# Alert rules for the metrics that `orchestrator backup status --prometheus FILE` writes: see docs/monitor.md.
# Change the ages to your schedule. Prometheus reads this file as it is; the Prometheus Operator needs `groups` under
# `spec` of a PrometheusRule.
# If the scrape target has its own label `cluster` or `host`, Prometheus renames ours to `exported_...`.
groups:
  - name: etcd-backup
    rules:
      - alert: EtcdBackupNotRestorable
        expr: etcd_backup_status == 2
        for: 20m
        labels: {severity: critical}
        annotations:
          summary: A restore of the latest etcd backup of {{ or $labels.exported_cluster $labels.cluster }} would fail.
          description: "For the cause and its repair, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupNeedsAttention
        expr: etcd_backup_status == 1 or etcd_backup_status == 3
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The etcd backups of {{ or $labels.exported_cluster $labels.cluster }} have a problem, or cannot be read.
          description: "For the cause and its repair, run orchestrator backup status -i INVENTORY"

      # If a cluster's file vanishes, this fires for a month, or for as long as Prometheus retains the last sample.
      - alert: EtcdBackupStatusStale
        expr: time() - max by (cluster, exported_cluster) (max_over_time(etcd_backup_checked_timestamp_seconds[31d])) > 3600
        labels: {severity: warning}
        annotations:
          summary: The etcd backups of {{ or $labels.exported_cluster $labels.cluster }} were last checked {{ $value | humanizeDuration }} ago.
          description: "Does orchestrator backup status --prometheus FILE still run, and does node_exporter read FILE? If the cluster is retired, delete FILE and silence this alert for 31 days."

      - alert: EtcdBackupTooOld
        expr: abs(time() - max by (cluster, exported_cluster) (etcd_backup_last_success_timestamp_seconds)) > 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The newest good etcd backup of {{ or $labels.exported_cluster $labels.cluster }} is {{ $value | humanizeDuration }} old.
          description: "For the cause, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupMissing
        expr: etcd_backup_timer_active unless on (cluster, exported_cluster, host, exported_host) etcd_backup_last_success_timestamp_seconds
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} has a schedule, but no good etcd backup."
          description: "See journalctl -u 'orchestrator-backup-*' on {{ or $labels.exported_host $labels.host }}."

      - alert: EtcdBackupFailed
        expr: etcd_backup_last_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The last etcd backup on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} failed.
          description: "See journalctl -u 'orchestrator-backup-*' on {{ or $labels.exported_host $labels.host }}."

      - alert: EtcdBackupTimerStopped
        expr: etcd_backup_timer_active == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The timer for etcd backups on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} is not running.
          description: "For the command that starts it with the same options, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupShrank
        expr: etcd_backup_size_bytes < 0.5 * max_over_time(etcd_backup_size_bytes[7d])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The etcd backup on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} shrank by more than half.
          description: Either etcd was defragmented, or many objects were deleted.

      - alert: EtcdBackupVerifyFailed
        expr: etcd_backup_verify_failed == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The newest etcd backup on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} failed its test restore.
          description: "For the cause, and the command that takes and verifies another, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupNotVerified
        expr: etcd_backup_verify_overdue == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No etcd backup on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} was verified for two periods.
          description: "See journalctl -u 'orchestrator-verify-*' on {{ or $labels.exported_host $labels.host }}."

      - alert: EtcdBackupWalNotArchived
        expr: etcd_backup_wal_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: etcd's WAL on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} is not being archived.
          description: "etcd will purge the segments. For the cause, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupWalGap
        expr: etcd_backup_wal_gaps > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The WAL archive on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} has a gap.
          description: "It lasts until the backups before it expire. For its time, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupUploadFailed
        expr: etcd_backup_upload_failed == 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: The etcd backups on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} are not being uploaded.
          description: "See journalctl -u 'orchestrator-upload-*' on {{ or $labels.exported_host $labels.host }}."

      # Only a schedule with --wal and --upload has pieces. Each master may miss two uploads.
      - alert: EtcdBackupUploadLags
        expr: etcd_backup_checked_timestamp_seconds - etcd_backup_uploaded_until_timestamp_seconds > 900 and etcd_backup_uploads_pieces == 1
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: The uploaded copy of {{ or $labels.exported_cluster $labels.cluster }} lacks more than the last 15 minutes.
          description: "They would be lost with the masters. For the cause, run orchestrator backup status -i INVENTORY"

      # These two need the metrics of `backup status LOCATION`.
      - alert: EtcdBackupCopyNotOk
        expr: etcd_backup_copy_status > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: The etcd backups in {{ $labels.location }} are missing, stale or unreadable.
          description: "For the cause, run orchestrator backup status LOCATION"

      - alert: EtcdBackupCopyStatusStale
        expr: time() - etcd_backup_copy_checked_timestamp_seconds > 3600
        labels: {severity: warning}
        annotations:
          summary: The etcd backups in {{ $labels.location }} were last checked {{ $value | humanizeDuration }} ago.
          description: "Does orchestrator backup status LOCATION --prometheus FILE still run?"

      - alert: EtcdBackupCannotRebuild
        expr: etcd_backup_can_rebuild == 0 and etcd_backup_rebuild_expected == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The uploaded backups of {{ or $labels.exported_cluster $labels.cluster }} may not be enough to rebuild its masters.
          description: "For what is missing, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupUploadTooOld
        expr: abs(time() - max by (cluster, exported_cluster) (etcd_backup_upload_last_success_timestamp_seconds)) > 86400
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: No master of {{ or $labels.exported_cluster $labels.cluster }} has completed its uploads within a day.
          description: "The newest etcd backups may exist only on the masters. Run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupMasterUnreachable
        expr: etcd_backup_master_up == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The etcd backups on {{ or $labels.exported_host $labels.host }} of {{ or $labels.exported_cluster $labels.cluster }} cannot be checked.
          description: "For the cause, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupNoScheduleSeen
        expr: max by (cluster, exported_cluster) (etcd_backup_master_up) unless on (cluster, exported_cluster) etcd_backup_timer_active
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: No reachable master of {{ or $labels.exported_cluster $labels.cluster }} has a schedule, so the age of its etcd backups is unknown.
          description: "For the cause, run orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupUnknown
        expr: absent(etcd_backup_timer_active)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: No etcd backup metrics are reported.
          description: "Does orchestrator backup status --prometheus FILE still run, and does node_exporter read FILE?"
