# Alert rules for the metrics that `orchestrator backup status --prometheus FILE` writes: see docs/backup.md.
# Change the ages to your schedule. Prometheus reads this file as it is; the Prometheus Operator wants `groups` below
# `spec` of a PrometheusRule.
groups:
  - name: etcd-backup
    rules:
      - alert: EtcdBackupTooOld
        expr: abs(time() - max by (cluster) (etcd_backup_last_success_timestamp_seconds)) > 86400
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The newest good etcd backup of {{ $labels.cluster }} is {{ $value | humanizeDuration }} old.
          description: "Look: orchestrator backup status -i INVENTORY. Take one now: orchestrator backup -i INVENTORY --to FOLDER"

      - alert: EtcdBackupMissing
        expr: etcd_backup_timer_active unless on (cluster, host) etcd_backup_last_success_timestamp_seconds
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }} of {{ $labels.cluster }} has a schedule, but no good etcd backup."
          description: "Look at journalctl -u 'orchestrator-backup-*' on {{ $labels.host }}."

      - alert: EtcdBackupFailed
        expr: etcd_backup_last_failed == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The last etcd backup on {{ $labels.host }} of {{ $labels.cluster }} failed.
          description: "Look at journalctl -u 'orchestrator-backup-*' on {{ $labels.host }}."

      - alert: EtcdBackupTimerStopped
        expr: etcd_backup_timer_active == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The timer for etcd backups on {{ $labels.host }} of {{ $labels.cluster }} is not running.
          description: "Set it again: orchestrator backup schedule -i INVENTORY"

      - alert: EtcdBackupShrank
        expr: etcd_backup_size_bytes < 0.5 * max_over_time(etcd_backup_size_bytes[7d])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The etcd backup on {{ $labels.host }} of {{ $labels.cluster }} has less than half of its former size.
          description: A defragmentation explains it. If there was none, somebody has deleted many objects.

      - alert: EtcdBackupVerifyFailed
        expr: etcd_backup_verify_failed == 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The newest etcd backup on {{ $labels.host }} of {{ $labels.cluster }} could not be restored for a test.
          description: "The reason: orchestrator backup status -i INVENTORY. Take a backup now: orchestrator backup -i INVENTORY --to FOLDER"

      - alert: EtcdBackupNotVerified
        expr: etcd_backup_verify_overdue == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No etcd backup on {{ $labels.host }} of {{ $labels.cluster }} was verified for two periods.
          description: "Look at journalctl -u 'orchestrator-verify-*' on {{ $labels.host }}."

      - alert: EtcdBackupMasterUnreachable
        expr: etcd_backup_master_up == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The etcd backups on {{ $labels.host }} of {{ $labels.cluster }} cannot be checked.
          description: "The reason: orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupNoScheduleSeen
        expr: max by (cluster) (etcd_backup_master_up) unless on (cluster) etcd_backup_timer_active
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: No reachable master of {{ $labels.cluster }} has a schedule, so the age of its etcd backups is unknown.
          description: "The reason: orchestrator backup status -i INVENTORY"

      - alert: EtcdBackupUnknown
        expr: absent(etcd_backup_timer_active)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Nothing reports about etcd backups.
          description: "Does orchestrator backup status --prometheus FILE still run, and does node_exporter read FILE?"
