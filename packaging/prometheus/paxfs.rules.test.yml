# Tests of the alert rules that depend on long periods: promtool test rules paxfs.rules.test.yml
rule_files: [paxfs.rules.yml]
evaluation_interval: 5m
tests:
  - name: backups stop for two days, and a stale host does not prolong the alert
    interval: 5m
    input_series:
      - {series: 'paxfs_backup_timestamp_seconds{job="a",instance="n1"}', values: 3600+0x600 180000+0x20}
      - {series: 'paxfs_backup_timestamp_seconds{job="a",instance="n2"}', values: 3600+0x620}
      - {series: 'paxfs_uptime_seconds{job="a",instance="n1"}', values: 0+300x620}
    alert_rule_test:
      - {eval_time: 36h, alertname: PaxfsBackupOld}
      - eval_time: 49h
        alertname: PaxfsBackupOld
        exp_alerts: &two_days
          - exp_labels: {job: a, severity: warning}
            exp_annotations:
              summary: the last good backup is 2d 0h 0m 0s old
              description: "`journalctl -u 'paxfs-backup@*'` on the host that takes the backups shows the cause."
      - {eval_time: 49h, alertname: PaxfsBackupMissing}
      - {eval_time: 51h, alertname: PaxfsBackupOld}

  - name: the last backup is dated in the future
    interval: 5m
    input_series:
      - {series: 'paxfs_backup_timestamp_seconds{job="a",instance="n1"}', values: 176400+0x20}
    alert_rule_test:
      - {eval_time: 1h, alertname: PaxfsBackupOld, exp_alerts: *two_days}

  - name: there has never been a backup
    interval: 5m
    input_series:
      - {series: 'paxfs_backup_timestamp_seconds{job="a",instance="n1"}', values: 0+0x600}
      - {series: 'paxfs_uptime_seconds{job="a",instance="n1"}', values: 0+300x600}
    alert_rule_test:
      - {eval_time: 47h, alertname: PaxfsBackupMissing}
      - {eval_time: 49h, alertname: PaxfsBackupOld}
      - eval_time: 49h
        alertname: PaxfsBackupMissing
        exp_alerts:
          - exp_labels: {job: a, severity: info}
            exp_annotations:
              summary: no good backup has ever been recorded
              description: Set up `paxfs backup run`, or end your own backup script with `paxfs backup record`.

  - name: backups and a restore have problems for a while
    interval: 5m
    input_series:
      - {series: 'paxfs_backup_directories_failed{job="a",instance="n2"}', values: 0 1 1 1 0 0}
      - {series: 'paxfs_backup_directories_damaged{job="a",instance="n2"}', values: 0 1 1 1 0 0}
      - {series: 'paxfs_backup_directories_overdue{job="a",instance="n2"}', values: 0 1 1 1 0 0}
      - {series: 'paxfs_restores_incomplete{job="a",instance="n2"}', values: 0 1 1 1 0 0}
    alert_rule_test:
      - eval_time: 15m
        alertname: PaxfsBackupFailed
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations:
              summary: the last run of a backup directory has failed
              description: "`paxfs status` shows the host, the path and the remedy."
      - {eval_time: 25m, alertname: PaxfsBackupFailed}
      - eval_time: 15m
        alertname: PaxfsBackupLost
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations:
              summary: kept backups can no longer be restored
              description: "`paxfs status` shows the host, the path and the remedy."
      - {eval_time: 25m, alertname: PaxfsBackupLost}
      - eval_time: 15m
        alertname: PaxfsBackupOverdue
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations:
              summary: a backup directory has received no backup within its time limit
              description: "`paxfs status` shows the host, the path and the remedy."
      - {eval_time: 25m, alertname: PaxfsBackupOverdue}
      - eval_time: 15m
        alertname: PaxfsRestoreIncomplete
        exp_alerts:
          - exp_labels: {job: a, severity: warning}
            exp_annotations:
              summary: a restore in place has left its files partly restored
              description: "`paxfs status` shows the host, the path and the remedy."
      - {eval_time: 25m, alertname: PaxfsRestoreIncomplete}

  - name: all data hosts stop, with or without an arbiter, or have never responded
    interval: 5m
    input_series:
      - {series: 'up{job="a",instance="n1"}', values: 1 1 0+0x30}
      - {series: 'paxfs_info{job="a",instance="n1"}', values: 1 1 stale}
      - {series: 'paxfs_working{job="a",instance="n1"}', values: 1 1 stale}
      - {series: 'up{job="a",instance="n2"}', values: 0+0x32}
      - {series: 'up{job="b",instance="n3"}', values: 1+0x32}
      - {series: 'paxfs_info{job="b",instance="n3"}', values: _ _ 1+0x30}
      - {series: 'paxfs_working{job="b",instance="n3"}', values: _ _ 0+0x30}
      - {series: 'paxfs_arbiter{job="b",instance="n3"}', values: _ _ 1+0x30}
      - {series: 'paxfs_working{job="b",instance="n4"}', values: _ _ 1+0x30}
      - {series: 'paxfs_light{job="b",instance="n4"}', values: _ _ 1+0x30}
      - {series: 'up{job="paxfs",instance="n1"}', values: _ _ 0+0x30}
      - {series: 'up{job="another program",instance="n1"}', values: 0+0x32}
    alert_rule_test:
      - {eval_time: 5m, alertname: PaxfsDown}
      - eval_time: 2h
        alertname: PaxfsDown
        exp_alerts:
          - exp_labels: {job: a, severity: critical}
            exp_annotations: &down
              summary: no host that stores the files responds
              description: Run `paxfs status` on each host. If the daemons run, check their setting `http` and the network.
          - {exp_labels: {job: b, severity: critical}, exp_annotations: *down}
          - {exp_labels: {job: paxfs, severity: critical}, exp_annotations: *down}
      - {eval_time: 2h, alertname: PaxfsNotWorking}
      - eval_time: 2h
        alertname: PaxfsArbiterNotWorking
        exp_alerts:
          - exp_labels: {job: b, instance: n3, severity: warning}
            exp_annotations:
              summary: the arbiter n3 cannot vote
              description: "`paxfs status` on that host shows the cause and the remedy."
