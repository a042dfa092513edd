# promtool test rules: alerts fire when they should, and only then.
rule_files: [skein.rules.yml]
evaluation_interval: 1m
# Alerts look at what was recorded in the same minute. Prometheus itself would leave the order open.
group_eval_order: [skein-recorded, skein-alerts]
tests:
  # The job that the Helm chart's ServiceMonitor makes of a release called db: two of its servers are down. The release of the
  # same name in another namespace is well.
  - interval: 1m
    input_series:
      - { series: 'up{namespace="one", job="db-skein-peers", instance="a"}', values: '1x20' }
      - { series: 'up{namespace="one", job="db-skein-peers", instance="b"}', values: '0x20' }
      - { series: 'up{namespace="one", job="db-skein-peers", instance="c"}', values: '0x20' }
      - { series: 'up{namespace="two", job="db-skein-peers", instance="a"}', values: '1x20' }
      - { series: 'up{namespace="two", job="db-skein-peers", instance="b"}', values: '1x20' }
      - { series: 'up{namespace="two", job="db-skein-peers", instance="c"}', values: '1x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinServerDown
        exp_alerts:
          - exp_labels: { severity: warning, namespace: one, job: db-skein-peers, instance: b }
            exp_annotations:
              summary: 'Server b does not answer.'
              action: 'Start it again; see its server.log and `skein doctor`. What happened: `skein status --since 15m`.'
          - exp_labels: { severity: warning, namespace: one, job: db-skein-peers, instance: c }
            exp_annotations:
              summary: 'Server c does not answer.'
              action: 'Start it again; see its server.log and `skein doctor`. What happened: `skein status --since 15m`.'
      - eval_time: 10m
        alertname: SkeinMajorityLost
        exp_alerts:
          - exp_labels: { severity: critical, namespace: one, job: db-skein-peers }
            exp_annotations:
              summary: '2 servers of db-skein-peers are down: nothing can be written.'
              action: 'Bring servers back until there is a quorum. What happened: `skein status --since 15m`.'
  # Only voters make the quorum: two of three are down in the first job, and only data servers in the second.
  - interval: 1m
    input_series:
      - { series: 'up{job="skein-one", instance="a"}', values: '1x20' }
      - { series: 'up{job="skein-one", instance="b"}', values: '0x20' }
      - { series: 'up{job="skein-one", instance="c"}', values: '0x20' }
      - { series: 'up{job="skein-one", instance="d"}', values: '1x20' }
      - { series: 'up{job="skein-one", instance="e"}', values: '1x20' }
      - { series: 'skein_is_voter{job="skein-one", instance="d"}', values: '0x20' }
      - { series: 'skein_is_voter{job="skein-one", instance="e"}', values: '0x20' }
      - { series: 'up{job="skein-two", instance="a"}', values: '1x20' }
      - { series: 'up{job="skein-two", instance="b"}', values: '1 0x19' }
      - { series: 'skein_is_voter{job="skein-two", instance="b"}', values: '0 stale' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinMajorityLost
        exp_alerts:
          - exp_labels: { severity: critical, job: skein-one }
            exp_annotations:
              summary: '2 servers of skein-one are down: nothing can be written.'
              action: 'Bring servers back until there is a quorum. What happened: `skein status --since 15m`.'
  # Each space has its own quota, so a database may be larger than one.
  - interval: 1m
    input_series:
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="skein", instance="a"}', values: '230x20' }
      - { series: 'etcd_server_quota_backend_bytes{job="skein", instance="a"}', values: '100x20' }
      - { series: 'skein_space_size_bytes{job="skein", instance="a", space="default"}', values: '60x20' }
      - { series: 'skein_space_quota_bytes{job="skein", instance="a", space="default"}', values: '100x20' }
      - { series: 'skein_space_size_bytes{job="skein", instance="a", space=".files"}', values: '170x20' }
      - { series: 'skein_space_quota_bytes{job="skein", instance="a", space=".files"}', values: '200x20' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinQuotaNearlyReached
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, space: .files }
            exp_annotations:
              summary: 'The space .files of skein fills 85% of its quota.'
              action: 'Delete data and run `skein reclaim --space NAME` (not needed for .files or an available space), or raise --quota-bytes (for .files, --object-quota-bytes). What happened: `skein status --since 15m`.'
  # Kubernetes' own etcd has metrics of the same names. Whatever is wrong with it is no alert about Skein.
  - interval: 1m
    input_series:
      - { series: 'up{job="kube-etcd", instance="k"}', values: '0x60' }
      - { series: 'etcd_server_has_leader{job="kube-etcd", instance="k"}', values: '0x60' }
      - { series: 'etcd_server_leader_changes_seen_total{job="kube-etcd", instance="k"}', values: '0+9x60' }
      - { series: 'etcd_server_proposals_failed_total{job="kube-etcd", instance="k"}', values: '0+9x60' }
      - { series: 'etcd_mvcc_db_total_size_in_bytes{job="kube-etcd", instance="k"}', values: '99x60' }
      - { series: 'etcd_server_quota_backend_bytes{job="kube-etcd", instance="k"}', values: '100x60' }
      - { series: 'process_open_fds{job="kube-etcd", instance="k"}', values: '99x60' }
      - { series: 'process_max_fds{job="kube-etcd", instance="k"}', values: '100x60' }
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kube-etcd", instance="k", le="4"}', values: '0x60' }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="kube-etcd", instance="k", le="+Inf"}',
          values: '0+60x60',
        }
      - {
          series: 'grpc_server_handling_seconds_bucket{job="kube-etcd", instance="k", grpc_method="Put", le="4"}',
          values: '0x60',
        }
      - {
          series: 'grpc_server_handling_seconds_bucket{job="kube-etcd", instance="k", grpc_method="Put", le="+Inf"}',
          values: '0+60x60',
        }
    promql_expr_test:
      - { expr: 'count(ALERTS)', eval_time: 50m, exp_samples: [] }
      - { expr: 'count({__name__=~"skein:.+"})', eval_time: 50m, exp_samples: [] }
  - interval: 1m
    input_series:
      - { series: 'up{job="skein", instance="a"}', values: '1x20' }
      - { series: 'up{job="skein", instance="b"}', values: '0x20' }
      - { series: 'up{job="skein", instance="c"}', values: '1x4 0x16' }
    alert_rule_test:
      - { eval_time: 3m, alertname: SkeinMajorityLost, exp_alerts: [] }
      - eval_time: 10m
        alertname: SkeinMajorityLost
        exp_alerts:
          - exp_labels: { severity: critical, job: skein }
            exp_annotations:
              summary: '2 servers of skein are down: nothing can be written.'
              action: 'Bring servers back until there is a quorum. What happened: `skein status --since 15m`.'
      - eval_time: 3m
        alertname: SkeinServerDown
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: b }
            exp_annotations:
              summary: 'Server b does not answer.'
              action: 'Start it again; see its server.log and `skein doctor`. What happened: `skein status --since 15m`.'
  - interval: 1m
    input_series:
      - { series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein", instance="a", le="0.256"}', values: '0x40' }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein", instance="a", le="1.024"}',
          values: '0+60x40',
        }
      - {
          series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="skein", instance="a", le="+Inf"}',
          values: '0+60x40',
        }
      - { series: 'skein_disk_free_bytes{job="skein", instance="a"}', values: '5x40' }
      - { series: 'skein_disk_size_bytes{job="skein", instance="a"}', values: '100x40' }
      - { series: 'process_open_fds{job="skein", instance="a"}', values: '700x40' }
      - { series: 'process_max_fds{job="skein", instance="a"}', values: '1024x40' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SkeinSlowDisk
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: a }
            exp_annotations:
              summary: 'p99 fsync latency is 1.016s on a.'
              action: 'Put the data directory on a dedicated SSD. What happened: `skein status --since 15m`.'
      - eval_time: 30m
        alertname: SkeinDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: a }
            exp_annotations:
              summary: 'The disk of a has 5% left.'
              action: 'Make the disk larger, or compact what is not needed. What happened: `skein status --since 15m`.'
      - { eval_time: 30m, alertname: SkeinFewFilesLeft, exp_alerts: [] }
  # Three certificates: one of a year that was not renewed, one of a day that still will be, and one of ten years.
  - interval: 1m
    input_series:
      - { series: 'skein_tls_left_seconds{job="skein", instance="a", of="certificate"}', values: '864000x30' }
      - { series: 'skein_tls_lifetime_seconds{job="skein", instance="a", of="certificate"}', values: '31536000x30' }
      - { series: 'skein_tls_left_seconds{job="skein", instance="b", of="certificate"}', values: '43200x30' }
      - { series: 'skein_tls_lifetime_seconds{job="skein", instance="b", of="certificate"}', values: '86400x30' }
      - { series: 'skein_tls_left_seconds{job="skein", instance="c", of="authority"}', values: '31536000x30' }
      - { series: 'skein_tls_lifetime_seconds{job="skein", instance="c", of="authority"}', values: '315360000x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: a, of: certificate }
            exp_annotations:
              summary: 'The TLS certificate of a expires in 10d 0h 0m 0s.'
              action: 'Renew its file: the server reloads it automatically. If that was done, see tls-files-not-usable in its log. What happened: `skein status --since 15m`.'
  # A space whose copies know no leader, and one of which a single copy is cut off.
  - interval: 1m
    input_series:
      - { series: 'skein_space_has_leader{job="skein", instance="a", space="orders"}', values: '1x5 0x20' }
      - { series: 'skein_space_has_leader{job="skein", instance="b", space="orders"}', values: '1x5 0x20' }
      - { series: 'skein_space_has_leader{job="skein", instance="a", space="carts"}', values: '0x25' }
      - { series: 'skein_space_has_leader{job="skein", instance="b", space="carts"}', values: '1x25' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinSpaceNoLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: skein, space: orders }
            exp_annotations:
              summary: 'The space orders of skein has no leader: it cannot be written.'
              action: 'See `skein space list`: a quorum of its replicas must be up. What happened: `skein status --since 15m`.'
  # One server cannot move copies, and another one could not for a few minutes.
  - interval: 1m
    input_series:
      - { series: 'skein_task_failing_seconds{job="skein", instance="a", task="move-copies"}', values: '0+60x40' }
      - { series: 'skein_task_failing_seconds{job="skein", instance="b", task="move-copies"}', values: '0+60x9 0x30' }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinTaskFails
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: a, task: move-copies }
            exp_annotations:
              summary: 'Server a has had a background task failing for 20m 0s: move-copies.'
              action: '`skein status` shows the reason. What happened: `skein status --since 15m`.'
  # Four writes fail in twenty minutes, while the leader changes. Those of another server keep failing.
  - interval: 1m
    input_series:
      - { series: 'etcd_server_proposals_failed_total{job="skein", instance="a"}', values: '0x9 1x4 2x4 3x4 4x40' }
      - { series: 'etcd_server_proposals_failed_total{job="skein", instance="b"}', values: '0+6x60' }
    alert_rule_test:
      - eval_time: 30m
        alertname: SkeinProposalsFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: b }
            exp_annotations:
              summary: 'Writes of server b keep failing: 30 in five minutes.'
              action: 'See `skein status` and the load: the leader is overloaded, or there is none. What happened: `skein status --since 15m`.'
  # An available space: the copy on S3 is cut off, which the others notice and it does not. The one on S2 was behind for a moment.
  - interval: 1m
    input_series:
      - {
          series: 'skein_space_behind_seconds{job="skein", instance="a", space="carts", copy="S3"}',
          values: '0x5 60+60x15',
        }
      - { series: 'skein_space_behind_seconds{job="skein", instance="c", space="carts", copy="S3"}', values: '0x20' }
      - {
          series: 'skein_space_behind_seconds{job="skein", instance="a", space="carts", copy="S2"}',
          values: '0x5 90x2 0x13',
        }
    alert_rule_test:
      - { eval_time: 9m, alertname: SkeinSpaceCopyBehind, exp_alerts: [] }
      - eval_time: 15m
        alertname: SkeinSpaceCopyBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, space: carts, copy: S3 }
            exp_annotations:
              summary: 'The replica of carts on S3 has been behind the others for 10m 0s.'
              action: 'See `skein status`: whether S3 runs, and reaches the other servers. What happened: `skein status --since 15m`.'
  # Workers of mails do not keep up. Those of reports are slow, but get on. A repeated job is late, and another one was for a moment.
  # The leader changes meanwhile.
  - interval: 1m
    input_series:
      - {
          series: 'skein_queue_waits_seconds{job="skein", instance="a", space="default", queue="mails"}',
          values: '0+60x29 _x30',
        }
      - {
          series: 'skein_queue_waits_seconds{job="skein", instance="b", space="default", queue="mails"}',
          values: '_x30 1800+60x30',
        }
      - {
          series: 'skein_queue_waits_seconds{job="skein", instance="a", space="default", queue="reports"}',
          values: '900x60',
        }
      - {
          series: 'skein_queue_tick_late_seconds{job="skein", instance="a", space="default", queue="mails", tick="nightly"}',
          values: '0x29 60+60x30',
        }
      - {
          series: 'skein_queue_tick_late_seconds{job="skein", instance="a", space="default", queue="mails", tick="hourly"}',
          values: '0x29 180x1 0x30',
        }
    alert_rule_test:
      - { eval_time: 15m, alertname: SkeinQueueGrows, exp_alerts: [] }
      - eval_time: 40m
        alertname: SkeinQueueGrows
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, space: default, queue: mails }
            exp_annotations:
              summary: 'The queue mails is backing up: its next job has waited for 40m 0s.'
              action: 'See `skein queue show "mails" --space default`: whether it is paused, and whether enough workers run. What happened: `skein status --since 15m`.'
      - { eval_time: 32m, alertname: SkeinTickMissed, exp_alerts: [] }
      - eval_time: 39m
        alertname: SkeinTickMissed
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, space: default, queue: mails, tick: nightly }
            exp_annotations:
              summary: 'The repeatable job nightly of the queue mails is 10m 0s late.'
              action: 'Check that an instance that schedules it is running. If it is no longer needed: `skein del "mails/next/nightly" --space default`. What happened: `skein status --since 15m`.'
  # The workers of mails have stopped. Those of reports were only restarted.
  - interval: 1m
    input_series:
      - {
          series: 'skein_queue_unattended_seconds{job="skein", instance="a", space="default", queue="mails"}',
          values: '0+60x10',
        }
      - {
          series: 'skein_queue_unattended_seconds{job="skein", instance="a", space="default", queue="reports"}',
          values: '0x4 90 0x5',
        }
    alert_rule_test:
      - { eval_time: 2m, alertname: SkeinQueueUnattended, exp_alerts: [] }
      - eval_time: 5m
        alertname: SkeinQueueUnattended
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, space: default, queue: mails }
            exp_annotations:
              summary: 'The queue mails has no worker or was paused by a restore, and a job or schedule has been due for 5m 0s.'
              action: 'Start its workers, or after a restore: `skein queue resume --restored`. If it is meant to wait: `skein queue pause "mails" --space default`. What happened: `skein status --since 15m`.'
  # One server has lost its disk, and another one has a bad sector. Uploads are refused while the disks are full.
  - interval: 1m
    input_series:
      - { series: 'skein_files_lost_parts{job="skein", instance="a"}', values: '0x50 2x400' }
      - { series: 'skein_files_thin_parts{job="skein", instance="a"}', values: '0x30 7x500' }
      - { series: 'skein_files_late_parts{job="skein", instance="a"}', values: '0x600' }
      - { series: 'skein_files_unchecked_shards{job="skein", instance="a"}', values: '256x1 0x600' }
      - { series: 'skein_files_damaged_total{job="skein", instance="b"}', values: '0x50 1x550' }
    alert_rule_test:
      - { eval_time: 30m, alertname: SkeinFilesLost, exp_alerts: [] }
      - eval_time: 70m
        alertname: SkeinFilesLost
        exp_alerts:
          - exp_labels: { severity: critical, job: skein }
            exp_annotations:
              summary: 'Objects of skein have lost data on all servers.'
              action: '`skein bucket verify` names them. If an old disk still has them, start its server again. What happened: `skein status --since 15m`.'
      - { eval_time: 5h, alertname: SkeinFilesThin, exp_alerts: [] }
      - eval_time: 8h
        alertname: SkeinFilesThin
        exp_alerts:
          - exp_labels: { severity: warning, job: skein }
            exp_annotations:
              summary: 'Objects of skein have been under-replicated for six hours.'
              action: 'See `skein bucket verify`: which server is down or full. `skein member remove` removes one permanently. What happened: `skein status --since 15m`.'
      - { eval_time: 40m, alertname: SkeinFilesDamaged, exp_alerts: [] }
      - eval_time: 2h
        alertname: SkeinFilesDamaged
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: b }
            exp_annotations:
              summary: 'The disk of b has returned corrupt object data, which is repaired from other replicas.'
              action: 'Check the disk for errors, and replace it if this recurs. What happened: `skein status --since 15m`.'
  - interval: 1m
    input_series:
      - {
          series: 'skein_files_refused_uploads_total{job="skein", instance="a", code="InsufficientStorage"}',
          values: '1+3x30',
        }
    alert_rule_test:
      - { eval_time: 5m, alertname: SkeinUploadsRefused, exp_alerts: [] }
      - eval_time: 20m
        alertname: SkeinUploadsRefused
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, code: InsufficientStorage }
            exp_annotations:
              summary: 'Uploads to skein have been rejected for ten minutes: InsufficientStorage.'
              action: 'InsufficientStorage: delete objects, or add disks or servers. ServiceUnavailable: see `skein status`. What happened: `skein status --since 15m`.'
  # Three in a hundred requests fail for a while. Reads are quick, and uploads slow.
  - interval: 1m
    input_series:
      - { series: 'skein_files_requests_total{job="skein", operation="GetObject", code="OK"}', values: '0+97x60' }
      - {
          series: 'skein_files_requests_total{job="skein", operation="GetObject", code="ServiceUnavailable"}',
          values: '0x20 0+3x40',
        }
      - {
          series: 'skein_files_request_seconds_bucket{job="skein", operation="GetObject", le="0.5"}',
          values: '0+97x60',
        }
      - {
          series: 'skein_files_request_seconds_bucket{job="skein", operation="GetObject", le="+Inf"}',
          values: '0+97x60',
        }
      - { series: 'skein_files_request_seconds_bucket{job="skein", operation="PutObject", le="4"}', values: '0+0x60' }
      - { series: 'skein_files_request_seconds_bucket{job="skein", operation="PutObject", le="8"}', values: '0+10x60' }
      - {
          series: 'skein_files_request_seconds_bucket{job="skein", operation="PutObject", le="+Inf"}',
          values: '0+10x60',
        }
    alert_rule_test:
      - { eval_time: 20m, alertname: SkeinFilesFail, exp_alerts: [] }
      - eval_time: 40m
        alertname: SkeinFilesFail
        exp_alerts:
          - exp_labels: { severity: warning, job: skein }
            exp_annotations:
              summary: '3% of the S3 requests to skein fail.'
              action: 'See `skein doctor` and `skein bucket verify`. What happened: `skein status --since 15m`.'
      - eval_time: 40m
        alertname: SkeinFilesSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, operation: PutObject }
            exp_annotations:
              summary: 'p99 latency of PutObject is 7.96s at skein.'
              action: 'See the disks, the event loops and the load of its servers. What happened: `skein status --since 15m`.'
  # One archive keeps up, one has had no upload for ten minutes, and one was taken over.
  - interval: 1m
    input_series:
      - { series: 'skein_archive_lag_seconds{job="skein", instance="a"}', values: '1x10' }
      - { series: 'skein_archive_lag_seconds{job="skein", instance="b"}', values: '0+60x10' }
      - { series: 'skein_archive_interval_seconds{job="skein", instance="b"}', values: '1x10' }
      - { series: 'skein_archive_lag_seconds{job="skein", instance="hourly"}', values: '0+60x10' }
      - { series: 'skein_archive_interval_seconds{job="skein", instance="hourly"}', values: '3600x10' }
      - { series: 'skein_archive_stopped{job="skein", instance="a"}', values: '0x10' }
      - { series: 'skein_archive_stopped{job="skein", instance="c"}', values: '1x10' }
    alert_rule_test:
      - eval_time: 10m
        alertname: SkeinArchiveBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: skein, instance: b }
            exp_annotations:
              summary: 'The archive of b lacks the last 10m 0s of writes.'
              action: 'See `backup-behind` in the log of that server, and check the target and its credentials. What happened: `skein status --since 15m`.'
      - eval_time: 10m
        alertname: SkeinArchiveStopped
        exp_alerts:
          - exp_labels: { severity: critical, job: skein, instance: c }
            exp_annotations:
              summary: 'c is no longer backed up.'
              action: 'See `backup-stopped` in the log of that server: another server may have taken its archive. What happened: `skein status --since 15m`.'
  # Four clusters without a backup at first: one expects none, one has an archive, and one makes its first after 20 hours.
  - interval: 1m
    input_series:
      - { series: 'skein_backup_expected{job="archived", instance="e"}', values: '1x1700' }
      - { series: 'skein_archive_stopped{job="archived", instance="e"}', values: '0x1700' }
      - { series: 'skein_backup_expected{job="never-saved", instance="a"}', values: '1x1700' }
      - { series: 'skein_backup_expected{job="scratch", instance="b"}', values: '0x1700' }
      - { series: 'skein_backup_expected{job="saved", instance="c"}', values: '1x1700' }
      - { series: 'skein_backup_last_success_timestamp_seconds{job="saved", instance="d"}', values: '_x1200 72000x500' }
    alert_rule_test:
      - { eval_time: 25h, alertname: SkeinBackupMissing, exp_alerts: [] }
      - eval_time: 27h
        alertname: SkeinBackupMissing
        exp_alerts:
          - exp_labels: { severity: warning, job: never-saved }
            exp_annotations:
              summary: 'No backup of never-saved has ever succeeded.'
              action: 'See why `skein backup create TARGET` does not run, or fails. What happened: `skein status --since 15m`.'
  # The first backup had no common instant. One server was cut off, and does not know the second.
  - interval: 1h
    input_series:
      - { series: 'skein_backup_last_success_timestamp_seconds{job="skein", instance="a"}', values: '_ 3600 7200' }
      - { series: 'skein_backup_last_without_instant{job="skein", instance="a"}', values: '_ 1 0' }
      - { series: 'skein_backup_last_success_timestamp_seconds{job="skein", instance="b"}', values: '_ 3600 3600' }
      - { series: 'skein_backup_last_without_instant{job="skein", instance="b"}', values: '_ 1 1' }
    alert_rule_test:
      - eval_time: 1h
        alertname: SkeinBackupWithoutInstant
        exp_alerts:
          - exp_labels: { severity: warning, job: skein }
            exp_annotations:
              summary: 'The last backup of skein did not save its spaces at one instant.'
              action: 'See the reason in the output of `skein backup create`, and run it again. What happened: `skein status --since 15m`.'
      - { eval_time: 2h, alertname: SkeinBackupWithoutInstant, exp_alerts: [] }
  # Backups were made after 1 and 25 hours, and then no more. One server was cut off, and knows the first one only.
  - interval: 1h
    input_series:
      - {
          series: 'skein_backup_last_success_timestamp_seconds{job="skein", instance="a"}',
          values: '_ 3600x23 90000x60',
        }
      - { series: 'skein_backup_last_success_timestamp_seconds{job="skein", instance="b"}', values: '_ 3600x83' }
      - { series: 'skein_files_parts{job="never-saved", instance="c"}', values: '0x84' }
    alert_rule_test:
      - { eval_time: 72h, alertname: SkeinBackupOld, exp_alerts: [] }
      - eval_time: 74h
        alertname: SkeinBackupOld
        exp_alerts:
          - exp_labels: { severity: warning, job: skein }
            exp_annotations:
              summary: 'The last backup of skein was made 2d 1h 0m 0s ago.'
              action: 'See why `skein backup create TARGET` no longer runs, or fails. What happened: `skein status --since 15m`.'
