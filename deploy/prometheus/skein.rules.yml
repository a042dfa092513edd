# Alerting and recording rules for a Skein cluster. Load with `rule_files` of Prometheus. The job's name must contain "skein", as
# it does with the Helm chart: other servers, such as Kubernetes' own etcd, have metrics of the same names.
# Checked by promtool, and every name in it compared with what a server exports: npm test -- metrics
groups:
  - name: skein-recorded
    rules:
      - record: skein:fsync_seconds:p99
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*skein.*"}[5m])))
      - record: skein:loop_delay_seconds:p99
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(skein_loop_delay_seconds_bucket[5m])))
      - record: skein:request_seconds:p99
        expr: histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (rate(grpc_server_handling_seconds_bucket{job=~".*skein.*"}[5m])))
      - record: skein:queue_waits_seconds
        expr: max by (namespace, job, space, queue) (skein_queue_waits_seconds)
      # Data servers and learners do not count towards the quorum. A server that is down counts as what it last was.
      - record: skein:voter_up
        expr: up{job=~".*skein.*"} unless on (namespace, job, instance) last_over_time(skein_is_voter[1d]) == 0
      - record: skein:disk_free_ratio
        expr: skein_disk_free_bytes / skein_disk_size_bytes

  - name: skein-alerts
    rules:
      # A restart or an upgrade takes a minute or two.
      - alert: SkeinServerDown
        expr: up{job=~".*skein.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} does not answer.'
          action: 'Start it again; see its server.log and `skein doctor`. What happened: `skein status --since 15m`.'
      - alert: SkeinMajorityLost
        expr: count by (namespace, job) (skein:voter_up == 0) > (count by (namespace, job) (skein:voter_up) - 1) / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} servers of {{ $labels.job }} are down: nothing can be written.'
          action: 'Bring servers back until there is a quorum. What happened: `skein status --since 15m`.'
      - alert: SkeinNoLeader
        expr: etcd_server_has_leader{job=~".*skein.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Server {{ $labels.instance }} knows no leader.'
          action: 'See `skein status`: there is no quorum, or this server is partitioned from it. What happened: `skein status --since 15m`.'
      - alert: SkeinSpaceNoLeader
        expr: max by (namespace, job, space) (skein_space_has_leader{space!="default"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The space {{ $labels.space }} of {{ $labels.job }} has no leader: it cannot be written.'
          action: 'See `skein space list`: a quorum of its replicas must be up. What happened: `skein status --since 15m`.'
      # Groups without a running replica, and placement groups, have no skein_space_has_leader.
      - alert: SkeinGroupUnavailable
        expr: max by (namespace, job, space, placement_group) (skein_failure_margin) < 0 unless on (namespace, job, space, placement_group) skein_space_has_leader
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Too few replicas of {{ $labels.space }} in {{ $labels.job }} can be reached.'
          action: 'See `skein doctor`, and bring back the servers that it names. What happened: `skein status --since 15m`.'
      - alert: SkeinSpaceCopyBehind
        expr: max by (namespace, job, space, copy) (skein_space_behind_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The replica of {{ $labels.space }} on {{ $labels.copy }} has been behind the others for {{ $value | humanizeDuration }}.'
          action: 'See `skein status`: whether {{ $labels.copy }} runs, and reaches the other servers. What happened: `skein status --since 15m`.'
      # The next job has waited long, and longer than it had 15 minutes ago: workers do not keep up.
      - alert: SkeinQueueGrows
        expr: skein:queue_waits_seconds > 600 and skein:queue_waits_seconds > skein:queue_waits_seconds offset 15m
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The queue {{ $labels.queue }} is backing up: its next job has waited for {{ $value | humanizeDuration }}.'
          action: 'See `skein queue show "{{ $labels.queue }}" --space {{ $labels.space }}`: whether it is paused, and whether enough workers run. What happened: `skein status --since 15m`.'
      - alert: SkeinQueueUnattended
        expr: max by (namespace, job, space, queue) (skein_queue_unattended_seconds) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The queue {{ $labels.queue }} has no worker or was paused by a restore, and a job or schedule has been due for {{ $value | humanizeDuration }}.'
          action: 'Start its workers, or after a restore: `skein queue resume --restored`. If it is meant to wait: `skein queue pause "{{ $labels.queue }}" --space {{ $labels.space }}`. What happened: `skein status --since 15m`.'
      - alert: SkeinTickMissed
        expr: max by (namespace, job, space, queue, tick) (skein_queue_tick_late_seconds) > 120
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: 'The repeatable job {{ $labels.tick }} of the queue {{ $labels.queue }} is {{ $value | humanizeDuration }} late.'
          action: 'Check that an instance that schedules it is running. If it is no longer needed: `skein del "{{ $labels.queue }}/next/{{ $labels.tick }}" --space {{ $labels.space }}`. What happened: `skein status --since 15m`.'
      - alert: SkeinLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job=~".*skein.*"}[15m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} has seen {{ $value | humanize }} leader changes in 15 minutes.'
          action: 'Look for slow disks, a busy event loop or a bad network; raise --election-timeout if servers are far apart. What happened: `skein status --since 15m`.'
      - alert: SkeinPeerUnreachable
        expr: skein_link_up{lane="control"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} has no connection with {{ $labels.peer }}.'
          action: 'See whether {{ $labels.peer }} runs, and whether the network lets both dial each other. What happened: `skein status --since 15m`.'
      - alert: SkeinPeerRefused
        expr: increase(skein_peers_refused_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Server {{ $labels.instance }} and a peer reject each other’s connections.'
          action: 'See peer-refused in its server.log: a mismatch of cluster, key or version, or a lost disk. What happened: `skein status --since 15m`.'
      # A leader change may fail a few writes. This fires on continuous failures.
      - alert: SkeinProposalsFailing
        expr: increase(etcd_server_proposals_failed_total{job=~".*skein.*"}[5m]) > 5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Writes of server {{ $labels.instance }} keep failing: {{ $value | humanize }} in five minutes.'
          action: 'See `skein status` and the load: the leader is overloaded, or there is none. What happened: `skein status --since 15m`.'
      - alert: SkeinSlowDisk
        expr: skein:fsync_seconds:p99 > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'p99 fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}.'
          action: 'Put the data directory on a dedicated SSD. What happened: `skein status --since 15m`.'
      - alert: SkeinDiskNearlyFull
        expr: skein:disk_free_ratio < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left.'
          action: 'Make the disk larger, or compact what is not needed. What happened: `skein status --since 15m`.'
      - alert: SkeinDiskFull
        expr: skein_log_full == 1
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full: it writes nothing.'
          action: 'Free disk space; the server resumes automatically. What happened: `skein status --since 15m`.'
      - alert: SkeinSnapshotTooLarge
        expr: skein_snapshot_too_large == 1
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} cannot catch up: a Raft snapshot does not fit on its disk.'
          action: 'Make the disk larger, or delete data and compact; the server resumes automatically. What happened: `skein status --since 15m`.'
      - alert: SkeinFilesLost
        expr: max by (namespace, job) (skein_files_lost_parts) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Objects of {{ $labels.job }} have lost data on all servers.'
          action: '`skein bucket verify` names them. If an old disk still has them, start its server again. What happened: `skein status --since 15m`.'
      # A server that restarts is back long before, and a large disk takes hours to fill.
      - alert: SkeinFilesThin
        expr: max by (namespace, job) (skein_files_thin_parts + skein_files_late_parts) > 0 or max by (namespace, job) (skein_files_unchecked_shards) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: 'Objects of {{ $labels.job }} have been under-replicated for six hours.'
          action: 'See `skein bucket verify`: which server is down or full. `skein member remove` removes one permanently. What happened: `skein status --since 15m`.'
      - alert: SkeinFilesDamaged
        expr: increase(skein_files_damaged_total[1d]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has returned corrupt object data, which is repaired from other replicas.'
          action: 'Check the disk for errors, and replace it if this recurs. What happened: `skein status --since 15m`.'
      - alert: SkeinArchiveBehind
        expr: skein_archive_lag_seconds > 60 + skein_archive_interval_seconds
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of {{ $labels.instance }} lacks the last {{ $value | humanizeDuration }} of writes.'
          action: 'See `backup-behind` in the log of that server, and check the target and its credentials. What happened: `skein status --since 15m`.'
      - alert: SkeinArchiveStopped
        expr: skein_archive_stopped == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is no longer backed up.'
          action: 'See `backup-stopped` in the log of that server: another server may have taken its archive. What happened: `skein status --since 15m`.'
      # A cluster may need no backups, so this fires only if a server has --expect-backups. An archive has its own alerts.
      - alert: SkeinBackupMissing
        expr: max by (namespace, job) (skein_backup_expected) == 1 unless max by (namespace, job) (skein_backup_last_success_timestamp_seconds) unless max by (namespace, job) (skein_archive_stopped) == 0
        for: 26h
        labels: { severity: warning }
        annotations:
          summary: 'No backup of {{ $labels.job }} has ever succeeded.'
          action: 'See why `skein backup create TARGET` does not run, or fails. What happened: `skein status --since 15m`.'
      - alert: SkeinBackupOld
        expr: time() - max by (namespace, job) (skein_backup_last_success_timestamp_seconds) > 2 * 86400 unless max by (namespace, job) (skein_archive_stopped) == 0
        labels: { severity: warning }
        annotations:
          summary: 'The last backup of {{ $labels.job }} was made {{ $value | humanizeDuration }} ago.'
          action: 'See why `skein backup create TARGET` no longer runs, or fails. What happened: `skein status --since 15m`.'
      - alert: SkeinBackupWithoutInstant
        expr: max by (namespace, job) (skein_backup_last_success_timestamp_seconds and skein_backup_last_without_instant == 1) == max by (namespace, job) (skein_backup_last_success_timestamp_seconds)
        labels: { severity: warning }
        annotations:
          summary: 'The last backup of {{ $labels.job }} did not save its spaces at one instant.'
          action: 'See the reason in the output of `skein backup create`, and run it again. What happened: `skein status --since 15m`.'
      - alert: SkeinFilesFail
        expr: sum by (namespace, job) (rate(skein_files_requests_total{code=~"InternalError|ServiceUnavailable|SlowDown"}[5m])) / sum by (namespace, job) (rate(skein_files_requests_total[5m])) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the S3 requests to {{ $labels.job }} fail.'
          action: 'See `skein doctor` and `skein bucket verify`. What happened: `skein status --since 15m`.'
      - alert: SkeinFilesSlow
        expr: histogram_quantile(0.99, sum by (namespace, job, operation, le) (rate(skein_files_request_seconds_bucket{operation=~"GetObject|HeadObject|PutObject|ListObjects"}[5m]))) > 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'p99 latency of {{ $labels.operation }} is {{ $value | humanizeDuration }} at {{ $labels.job }}.'
          action: 'See the disks, the event loops and the load of its servers. What happened: `skein status --since 15m`.'
      - alert: SkeinUploadsRefused
        expr: sum by (namespace, job, code) (rate(skein_files_refused_uploads_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Uploads to {{ $labels.job }} have been rejected for ten minutes: {{ $labels.code }}.'
          action: 'InsufficientStorage: delete objects, or add disks or servers. ServiceUnavailable: see `skein status`. What happened: `skein status --since 15m`.'
      - alert: SkeinAlarm
        expr: skein_alarms > 0
        labels: { severity: critical }
        annotations:
          summary: 'Server {{ $labels.instance }} knows of {{ $value }} alarms: writes are rejected.'
          action: 'See which: etcdctl alarm list. NOSPACE: delete data, then run `skein reclaim`. What happened: `skein status --since 15m`.'
      - alert: SkeinQuotaNearlyReached
        expr: max by (namespace, job, space) (skein_space_size_bytes / skein_space_quota_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The space {{ $labels.space }} of {{ $labels.job }} fills {{ $value | humanizePercentage }} of its quota.'
          action: 'Delete data and run `skein reclaim --space NAME` (not needed for .files or an available space), or raise --quota-bytes (for .files, --object-quota-bytes). What happened: `skein status --since 15m`.'
      - alert: SkeinLoopDelay
        expr: skein:loop_delay_seconds:p99 > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The event loop of {{ $labels.instance }} is {{ $value | humanizeDuration }} late.'
          action: 'Give the server more CPU, or keep other work out of its process. What happened: `skein status --since 15m`.'
      - alert: SkeinFewFilesLeft
        expr: process_open_fds{job=~".*skein.*"} / process_max_fds{job=~".*skein.*"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the file descriptors of {{ $labels.instance }} are in use.'
          action: 'Raise the limit: LimitNOFILE of the unit, or ulimit -n. What happened: `skein status --since 15m`.'
      - alert: SkeinApplyBacklog
        expr: skein_raft_apply_backlog > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} is {{ $value }} entries behind what is committed.'
          action: 'See whether its disk is slow or its CPU busy. What happened: `skein status --since 15m`.'
      - alert: SkeinTaskFails
        expr: skein_task_failing_seconds > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Server {{ $labels.instance }} has had a background task failing for {{ $value | humanizeDuration }}: {{ $labels.task }}.'
          action: '`skein status` shows the reason. What happened: `skein status --since 15m`.'
      - alert: SkeinSlowRequests
        expr: skein:request_seconds:p99{grpc_method=~"Range|Put|DeleteRange|Txn"} > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'p99 latency of {{ $labels.grpc_method }} is {{ $value | humanizeDuration }} at {{ $labels.instance }}.'
          action: 'See its disk, its event loop and its load. What happened: `skein status --since 15m`.'
      - alert: SkeinClockJumped
        expr: increase(skein_clock_jumps_total[30m]) > 0
        labels: { severity: info }
        annotations:
          summary: 'The clock of {{ $labels.instance }} was set.'
          action: 'Use an NTP client that slews. Consensus does not depend on the wall clock; certificates and logs do. What happened: `skein status --since 15m`.'
      # Certificates live for hours or for ten years, and are renewed when a third of that is left, or thirty days.
      - alert: SkeinCertificateEnds
        expr: skein_tls_left_seconds < 14 * 86400 and skein_tls_left_seconds / skein_tls_lifetime_seconds < 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The TLS {{ $labels.of }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          action: 'Renew its file: the server reloads it automatically. If that was done, see tls-files-not-usable in its log. What happened: `skein status --since 15m`.'
