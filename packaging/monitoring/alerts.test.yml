# For `promtool test rules`. The trouble begins after 30 minutes: each alert is silent before, and fires after.
rule_files: [alerts.yml]
tests:
  # A job's name is not enough, unless it is one of the usual names.
  - interval: 1m
    input_series:
      - {series: 'up{job="feed-fetcher"}', values: 1x30 0x60}
      - {series: 'up{job="etcd-backup"}', values: 1x30 0x60}
      - {series: 'up{job="etcd/backup-exporter"}', values: 1x30 0x60}
      - {series: 'up{job="etcd/default/never-started"}', values: 0x90}
      - {series: 'up{job="prodetcd"}', values: 1x30 0x60}
      - {series: 'etcd_server_has_leader{job="prodetcd"}', values: 1x30 stale}
      - {series: 'up{job="pods", instance="web"}', values: 1x30 0x60}
      - {series: 'etcd_server_has_leader{job="pods", instance="member"}', values: 1x90}
      - {series: 'os_fd_used{job="pods", instance="web"}', values: 9x90}
      - {series: 'os_fd_limit{job="pods", instance="web"}', values: 10x90}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing"})
        eval_time: 55m
        exp_samples: [{labels: '{job="etcd/default/never-started"}', value: 1}, {labels: '{job="prodetcd"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="etcd"}', values: 1x30 0x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdMemberDown", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdMemberDown", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader', values: 1x30 0x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdNoLeader", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdNoLeader", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_network_active_peers', values: 1x30 0x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdPeerUnreachable", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdPeerUnreachable", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total', values: 0x30 60+60x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdFrequentElections", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdFrequentElections", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_failed_total', values: 0x30 60+60x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdProposalsFail", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdProposalsFail", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'grpc_server_handled_total{grpc_service="etcdserverpb.KV",grpc_type="unary",grpc_code="Unavailable"}', values: 0x30 60+60x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdCallsFail", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdCallsFail", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_committed_total', values: 0x30 2000x60}
      - {series: 'etcd_server_proposals_applied_total', values: 0x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdApplyLags", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdApplyLags", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"}', values: 0x90}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{le="2"}', values: 0x30 10+10x60}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}', values: 0x30 10+10x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdSlowLog", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdSlowLog", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{le="0.001"}', values: 0x90}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{le="2"}', values: 0x30 10+10x60}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{le="+Inf"}', values: 0x30 10+10x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdSlowDatabase", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdSlowDatabase", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{le="0.001"}', values: 0x90}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{le="2"}', values: 0x30 10+10x60}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{le="+Inf"}', values: 0x30 10+10x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdSlowPeer", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdSlowPeer", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_quota_backend_warning', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdQuotaNearlyUsed", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdQuotaNearlyUsed", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_key_memory_bytes', values: 800x30 810x60}
      - {series: 'etcd_server_key_memory_limit_bytes', values: 1000x91}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdKeyMemoryNearlyUsed", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdKeyMemoryNearlyUsed", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_prefix_live_bytes{prefix="/ml/"}', values: 800x30 810x60}
      - {series: 'etcd_prefix_limit_bytes{prefix="/ml/"}', values: 1000x91}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdPrefixNearlyFull", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdPrefixNearlyFull", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_prefix_waiting_writes{prefix="/ml/"}', values: 0x91}
      - {series: 'etcd_prefix_refused_total{limit="size",prefix="/ml/"}', values: 0x30 1+1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdPrefixLimited", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdPrefixLimited", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_debugging_server_alarms', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdAlarmRaised", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdAlarmRaised", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_disk_damaged', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdFileDamaged", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdFileDamaged", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_server_panics_total', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdPanicked", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdPanicked", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_disk_repairs_total', values: _x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdFileRepaired", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdFileRepaired", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_tls_certificate_days_left', values: 90x30 20x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdCertificateEndsSoon", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdCertificateEndsSoon", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_tls_certificate_days_left', values: 20x30 3x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdCertificateEnds", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdCertificateEnds", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_tls_client_certificate_days_left{due="false",name="job"}', values: 0.5x120}
      - {series: 'etcd_tls_client_certificate_days_left{due="true",name="app"}', values: _x30 29x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdClientCertificateEnds", alertstate="firing"})', eval_time: 80m}
      - {expr: 'count by (name) (ALERTS{alertname="EtcdClientCertificateEnds", alertstate="firing"})', eval_time: 100m, exp_samples: [{labels: '{name="app"}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_tls_reload_failures_total', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdCertificateNotLoaded", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdCertificateNotLoaded", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'os_fd_used', values: 1x30 9x60}
      - {series: 'os_fd_limit', values: 10x90}
      - {series: 'etcd_server_has_leader', values: 1x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdFewFileDescriptors", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdFewFileDescriptors", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_dns_broken_records', values: 0x30 1x60}
      - {series: 'etcd_dns_records_incomplete', values: 0x90}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdDnsRecordsMissing", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdDnsRecordsMissing", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_archive_lag_seconds{instance="a"}', values: 1x30 60+60x60}
      - {series: 'etcd_archive_lag_seconds{instance="b"}', values: 600+60x90}
      - {series: 'etcd_archive_lag_max_seconds{instance="a"}', values: 60x90}
      - {series: 'etcd_archive_lag_max_seconds{instance="b"}', values: 60x90}
      - {series: 'etcd_archive_is_broken{instance="a"}', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdArchiveBehind", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdArchiveBehind", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertname="EtcdArchiveBroken", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdArchiveBroken", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'etcd_service_down{service="web"}', values: 0x30 1x60}
      - {series: 'etcd_service_instances{service="web", state="passing"}', values: 1x30 0x60}
      - {series: 'etcd_service_instances{service="web", state="failing"}', values: 0x30 1x60}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="EtcdServiceDown", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdServiceDown", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'count(ALERTS{alertname="EtcdServiceInstanceFailing", alertstate="firing"})', eval_time: 25m}
      - {expr: 'count(ALERTS{alertname="EtcdServiceInstanceFailing", alertstate="firing"})', eval_time: 55m, exp_samples: [{labels: '{}', value: 1}]}
