# Alert rules for Prometheus. See docs/guides/observability.md.
groups:
  - name: etch
    rules:
      # Names such as feed-fetcher and etcd-backup match too, so an unusual name counts only if the job has had a member.
      - alert: EtcdMemberDown
        expr: >-
          up{job=~"(kube-)?etc[dh]|etcd/.+/.+"} == 0
          or (up{job=~".*etc[dh].*"} == 0 and on (job) last_over_time(etcd_server_has_leader[1d]))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The member does not answer scrapes."
          description: "Check its process, its log and the network."
      - alert: EtcdNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The member has no leader and cannot serve writes."
          description: "A majority of the members must run and reach each other."
      - alert: EtcdPeerUnreachable
        expr: etcd_network_active_peers == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The member cannot reach member {{ $labels.Remote }}."
          description: "Check that member, its peer URL and its certificate."
      - alert: EtcdFrequentElections
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often."
          description: "Look for a slow disk, a slow network or a lack of CPU."
      - alert: EtcdProposalsFail
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes keep failing."
          description: "Look for elections, overload and oversized requests."
      - alert: EtcdCallsFail
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*", grpc_type="unary",
          grpc_code=~"Unknown|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total{grpc_service=~"etcdserverpb.*", grpc_type="unary"}[5m]))
          > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Over 5 % of the calls fail because of the server."
          description: "See slowest_stage in the log."
      - alert: EtcdApplyLags
        expr: etcd_server_proposals_committed_total - etcd_server_proposals_applied_total > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The member applies entries too slowly."
          description: "Look for large transactions and a slow database disk."
      - alert: EtcdSlowLog
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs of the log are slow."
          description: "Give the log a disk of its own with --wal-dir."
      - alert: EtcdSlowDatabase
        expr: histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Commits of the database are slow."
          description: "Check the disk of the data directory."
      - alert: EtcdSlowPeer
        expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Round trips to member {{ $labels.To }} are slow."
          description: "Check the network and the load of that member."
      - alert: EtcdQuotaNearlyUsed
        expr: etcd_server_quota_backend_warning == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The database uses over 80 % of its quota."
          description: "Compact, delete keys, or raise --quota-backend-bytes."
      - alert: EtcdKeyMemoryNearlyUsed
        expr: etcd_server_key_memory_bytes / etcd_server_key_memory_limit_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The keys use over 80 % of the memory that the member has for them."
          description: "At 100 % it refuses new keys. Delete keys and compact, or raise its memory limit."
      - alert: EtcdPrefixNearlyFull
        expr: max by (job, prefix) (etcd_prefix_live_bytes / etcd_prefix_limit_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The prefix {{ $labels.prefix }} uses over 80 % of its size limit."
          description: "At 100 % it cannot grow. Delete some of its keys, or raise the limit with etcdctl limit set."
      - alert: EtcdPrefixLimited
        expr: sum by (job, prefix) (max_over_time(etcd_prefix_waiting_writes[2m])) + sum by (job, prefix) (increase(etcd_prefix_refused_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The limit of the prefix {{ $labels.prefix }} delays or refuses writes."
          description: "etcdctl limit list names the writers."
      - alert: EtcdAlarmRaised
        expr: etcd_debugging_server_alarms == 1
        labels: {severity: critical}
        annotations:
          summary: "Member {{ $labels.server_id }} has the alarm {{ $labels.alarm_type }}."
          description: "Writes are refused. See etcdctl alarm list."
      - alert: EtcdFileDamaged
        expr: etcd_disk_damaged == 1
        labels: {severity: critical}
        annotations:
          summary: "A file of the member is damaged."
          description: "The log names the file and the way out. Check the disk."
      # A repair restarts the member, so the counter starts at 1 and increase() may miss it.
      - alert: EtcdFileRepaired
        expr: >-
          etcd_disk_repairs_total > 0
          unless min_over_time(etcd_disk_repairs_total[1h] offset 1h) > 0
        labels: {severity: warning}
        annotations:
          summary: "The member has replaced damaged files with data from its peers."
          description: "Its disk may be failing."
      - alert: EtcdPanicked
        expr: etcd_server_panics_total > 0
        labels: {severity: warning}
        annotations:
          summary: "The member has had an internal error. Its archive, DNS, console or tracing may have stopped."
          description: "Find `panicked` in its log, and report it as a bug. Then restart the member."
      # Only the member that writes the archive knows how far it is.
      - alert: EtcdArchiveBehind
        expr: min by (job) (etcd_archive_lag_seconds - etcd_archive_lag_max_seconds) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The archive lacks the latest changes."
          description: "`etcdctl archive status` says why. Check the store and its credentials."
      - alert: EtcdArchiveBroken
        expr: etcd_archive_is_broken == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The newest state cannot be restored: objects are missing, or histories compete."
          description: "Run `etcdctl archive status`. For missing objects, check the mount and the bucket's lifecycle rules."
      - alert: EtcdCertificateEndsSoon
        expr: etcd_tls_certificate_days_left < 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} ends in less than 30 days."
          description: "Replace the file. No restart is needed."
      - alert: EtcdCertificateEnds
        expr: etcd_tls_certificate_days_left < 7
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.file }} has less than 7 days left."
          description: "Replace the file. No restart is needed."
      - alert: EtcdClientCertificateEnds
        expr: min by (job, name) (etcd_tls_client_certificate_days_left{due="true"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The client {{ $labels.name }} is connected with a certificate that expires soon or has expired."
          description: "Renew the client's certificate, and make the client reconnect."
      - alert: EtcdCertificateNotLoaded
        expr: increase(etcd_tls_reload_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A renewed TLS file could not be loaded."
          description: "The old one stays in use until a restart. The log names the file."
      - alert: EtcdFewFileDescriptors
        expr: os_fd_used / os_fd_limit > 0.8 and on (job, instance) etcd_server_has_leader
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Over 80 % of the file descriptors are in use."
          description: "Raise LimitNOFILE, or find the client that leaks connections."
      - alert: EtcdDnsRecordsMissing
        expr: etcd_dns_broken_records > 0 or etcd_dns_records_incomplete > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Keys in the DNS zones are missing from answers."
          description: "The log names them and the cure: search for 'skipping a DNS record'."
      - alert: EtcdServiceDown
        expr: max by (job, service) (etcd_service_down) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A registered service has no passing instance. {{ $labels.service }}"
          description: "See `etcdctl service list --all`. For a retired service, run `etcdctl service forget`."
      - alert: EtcdServiceInstanceFailing
        expr: max by (job, service) (etcd_service_instances{state="failing"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A registered instance fails its check. {{ $labels.service }}"
          description: "`etcdctl service list --all` shows the check's output."
