# Alerts for paxfs. In prometheus.yml:
#
#   rule_files: [/usr/share/paxfs/prometheus/paxfs.rules.yml]
#   scrape_configs:
#     - job_name: paxfs
#       static_configs: [{targets: ["10.0.0.1:7601", "10.0.0.2:7601", "10.0.0.3:7601"]}]
#
# Each host exports its own metrics and its view of every member: `instance` is the reporting host, and
# `member` is the host reported on. `paxfs status` on the affected host shows the cause and the remedy.
groups:
  - name: paxfs
    rules:
      # All other rules need a running daemon. A job is recognized by its name, or by its metrics of the last week.
      - alert: PaxfsDown
        expr: >
          group by (job) (up{job="paxfs"} or (up and on (job) last_over_time(paxfs_info[7d])))
          unless on (job) (paxfs_working unless paxfs_arbiter == 1 unless paxfs_light == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no host that stores the files responds"
          description: "Run `paxfs status` on each host. If the daemons run, check their setting `http` and the network."

      - alert: PaxfsNotWorking
        expr: paxfs_working == 0 unless paxfs_arbiter == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "calls on the mount of {{ $labels.instance }} fail or wait"
          description: "`paxfs status` on that host shows the cause and the remedy."

      # Covers every status code. The rules below report the urgent ones sooner.
      - alert: PaxfsDegraded
        expr: paxfs_degraded > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports the problem {{ $labels.code }}"
          description: "`paxfs status` on that host shows the cause and the remedy."

      - alert: PaxfsArbiterNotWorking
        expr: paxfs_working == 0 and paxfs_arbiter == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the arbiter {{ $labels.instance }} cannot vote"
          description: "`paxfs status` on that host shows the cause and the remedy."

      - alert: PaxfsMountLost
        expr: paxfs_mount_lost == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the mount of {{ $labels.instance }} is dead or missing"
          description: "Mount it again. `paxfs status` on that host shows the mount point."

      - alert: PaxfsMemberUnreachable
        expr: min by (job, member) (paxfs_member_connected) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is not connected to every other member"
          description: "Start paxfsd on that host, or check the network."

      - alert: PaxfsNoSpareVoter
        expr: min by (job) (paxfs_voters_spare) == 0 and min by (job) (paxfs_voters) > 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "calls will block if one more voter fails"
          description: "Restart the missing voter, or replace it with `paxfs member replace`."

      - alert: PaxfsOneCopy
        expr: max by (job) (paxfs_one_copy) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "new data has only one copy"
          description: "A host has missed more than the arbiter's log holds. Start it, or replace it."

      - alert: PaxfsCallsWait
        expr: paxfs_calls_oldest_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "a call on the mount of {{ $labels.instance }} has waited for {{ $value }} s"

      - alert: PaxfsIoErrors
        expr: increase(paxfs_errors_total{errno="EIO"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "programs on {{ $labels.instance }} received EIO"

      - alert: PaxfsChangesLost
        expr: max by (job) (paxfs_losses_unacknowledged) > 0
        labels: {severity: critical}
        annotations:
          summary: "a host lost changes after their calls had returned"
          description: "`paxfs status` names the host and the time. Check the data, then run `paxfs ahead acknowledge`."

      - alert: PaxfsMountStopped
        expr: paxfs_mount_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: "the mount of {{ $labels.instance }} lost changes, and fails every call with EIO"
          description: "Stop the programs that use it, run `paxfs umount`, and mount it again."

      - alert: PaxfsMemberLags
        expr: max by (job, member) (paxfs_member_lag_slots) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} log slots behind"
          description: "The member is not catching up with the write load. Check its disk and CPU."

      - alert: PaxfsClockOff
        expr: max by (job, member) (abs(paxfs_member_clock_off_seconds)) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.member }} differs from the other clocks by {{ $value }} s"
          description: "Synchronize the clocks of all hosts with chrony or systemd-timesyncd."

      - alert: PaxfsElections
        expr: increase(paxfs_elections_total[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} leader changes in 15 minutes"
          description: "Hosts or the network are stalling for a second or more. Check the load and the network."

      - alert: PaxfsSlowSync
        expr: histogram_quantile(0.99, rate(paxfs_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the p99 sync latency of the disk of {{ $labels.instance }} is {{ $value }} s"
          description: "If the disks of a majority are slow, every durable change is slow."

      - alert: PaxfsBufferFull
        expr: paxfs_held_bytes / paxfs_held_bytes_max > 0.9 or paxfs_held_slots / paxfs_held_slots_max > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} applies changes more slowly than they arrive"

      - alert: PaxfsSpace
        expr: paxfs_space_used_bytes / (paxfs_space_capacity_bytes > 0) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the capacity is used"
          description: "At 100 %, calls that need more space fail with ENOSPC. The smallest voter's disk determines the capacity."

      - alert: PaxfsFull
        expr: paxfs_space_used_bytes / (paxfs_space_capacity_bytes > 0) >= 0.99
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "the filesystem is full, and writes fail with ENOSPC"
          description: "Delete files and snapshots, or free space on the voter with the least free disk space."

      - alert: PaxfsSnapshotSpace
        expr: (paxfs_tree_snapshot_held_bytes + paxfs_tree_snapshot_reserved_bytes) / (paxfs_space_capacity_bytes > 0) >= 0.5
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "snapshots take {{ $value | humanizePercentage }} of the capacity"
          description: "`paxfs snapshot list` shows the space that deleting the oldest snapshots would free."

      - alert: PaxfsSnapshotSchedule
        expr: paxfs_tree_snapshot_schedule_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "scheduled snapshots are not being created"
          description: "`paxfs status` shows the cause. Delete snapshots, or free space."

      # For daily backups. A time in the future, from a wrong clock, must not silence the alert.
      - alert: PaxfsBackupOld
        expr: min by (job) (abs(time() - (paxfs_backup_timestamp_seconds > 0))) > 36 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the last good backup is {{ $value | humanizeDuration }} old"
          description: "`journalctl -u 'paxfs-backup@*'` on the host that takes the backups shows the cause."

      - alert: PaxfsBackupMissing
        expr: max by (job) (paxfs_backup_timestamp_seconds) == 0 and max by (job) (paxfs_uptime_seconds) > 48 * 3600
        labels: {severity: info}
        annotations:
          summary: "no good backup has ever been recorded"
          description: "Set up `paxfs backup run`, or end your own backup script with `paxfs backup record`."

      - alert: PaxfsBackupFailed
        expr: max by (job) (paxfs_backup_directories_failed) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the last run of a backup directory has failed"
          description: "`paxfs status` shows the host, the path and the remedy."

      - alert: PaxfsBackupLost
        expr: max by (job) (paxfs_backup_directories_damaged) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "kept backups can no longer be restored"
          description: "`paxfs status` shows the host, the path and the remedy."

      - alert: PaxfsBackupOverdue
        expr: max by (job) (paxfs_backup_directories_overdue) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a backup directory has received no backup within its time limit"
          description: "`paxfs status` shows the host, the path and the remedy."

      - alert: PaxfsRestoreIncomplete
        expr: max by (job) (paxfs_restores_incomplete) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a restore in place has left its files partly restored"
          description: "`paxfs status` shows the host, the path and the remedy."

      - alert: PaxfsFenced
        expr: paxfs_host_fenced == 1 or paxfs_fenced_services > 0 or paxfs_barred_volumes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} or one of its services is fenced or barred, and its changes fail"
          description: "`paxfs status` on that host shows the cause and the remedy."

      - alert: PaxfsDiskShort
        expr: paxfs_disk_short == 1
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} is full, and the host has stopped participating"
          description: "Free some space on that disk. The host then resumes automatically."

      - alert: PaxfsStateDiffers
        expr: max by (job, member) (paxfs_member_diverged) == 1
        labels: {severity: critical}
        annotations:
          summary: "the replica of {{ $labels.member }} differs from another host's"

      - alert: PaxfsDamage
        expr: paxfs_quarantined == 1 or increase(paxfs_damaged_records_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found corrupt data on its disk, and is repairing it from another host"
          description: "Check its disk and memory."

      - alert: PaxfsStorageIncidents
        expr: paxfs_unacknowledged_repairs + paxfs_unacknowledged_quarantines + paxfs_unacknowledged_lost_logs > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had to repair or replace its data"
          description: "Check its disk and memory, then run `paxfs incidents acknowledge` on that host."

      - alert: PaxfsRestarts
        expr: resets(paxfs_uptime_seconds[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "the daemon of {{ $labels.instance }} is restarting repeatedly"
