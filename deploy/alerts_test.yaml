# promtool test rules deploy/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a single member with every feature off
    interval: 1m
    input_series:
      - {series: 'sluice_cluster_failures_tolerated{instance="a"}', values: 0x150}
      - {series: 'sluice_cluster_voters{instance="a"}', values: 1x150}
      - {series: 'sluice_member_fenced{instance="a"}', values: 0x150}
      - {series: 'sluice_scrub_mismatch{instance="a"}', values: 0x150}
      - {series: 'sluice_defrag_postponed{instance="a"}', values: 0x150}
      - {series: 'sluice_cluster_members{instance="a", state="repairing"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="a"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="a"}', values: 0x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="a"}', values: 0x150}
      - {series: 'sluice_cluster_voters_unknown{instance="a"}', values: 0x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="a"}', values: 0x150}
      - {series: 'sluice_backup_interval_seconds{instance="a"}', values: 0x150}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="a"}', values: 0x150}
      - {series: 'sluice_backup_failures_total{instance="a"}', values: 0x150}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 150m
        exp_samples: []
  - name: one member is down, one has no leader, and one database is nearly full
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: 0x10}
      - {series: 'up{job="etcd", instance="b"}', values: 1x10}
      - {series: 'up{job="node", instance="b"}', values: 0x10}
      - {series: 'etcd_server_has_leader{instance="b"}', values: 0x10}
      - {series: 'etcd_server_has_leader{instance="c"}', values: 1x9 0}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="b"}', values: 80x10}
      - {series: 'etcd_server_quota_backend_bytes{instance="b"}', values: 0x10}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="c"}', values: 80x10}
      - {series: 'etcd_server_quota_backend_bytes{instance="c"}', values: 100x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SluiceMemberDown", instance="a"}', value: 1}
          - {labels: '{alertname="SluiceNoLeader", instance="b"}', value: 1}
          - {labels: '{alertname="SluiceQuotaNearlyFull", instance="c"}', value: 1}
  - name: one member is isolated, then a second voter fails
    interval: 1m
    input_series:
      - {series: 'sluice_cluster_failures_tolerated{instance="a"}', values: 1x9 0x20}
      - {series: 'sluice_cluster_failures_tolerated{instance="b"}', values: -3x30}
      - {series: 'sluice_cluster_voters{instance="a"}', values: 5x30}
      - {series: 'sluice_cluster_voters{instance="b"}', values: 5x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SluiceNoFailureTolerated"}', value: 1}
  - name: a mismatch, a fence and a long repair
    interval: 1m
    input_series:
      - {series: 'sluice_scrub_mismatch{instance="a"}', values: 1x19 0x40}
      - {series: 'sluice_member_fenced{instance="b"}', values: 1x19 stale}
      - {series: 'sluice_cluster_members{instance="a", state="repairing"}', values: 0x19 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="SluiceScrubMismatch"}', value: 1}
          - {labels: '{alertname="SluiceMemberFenced", instance="b"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 49m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="SluiceRepairStuck"}', value: 1}
  - name: a long repair that only the member itself reports
    interval: 1m
    input_series:
      - {series: 'sluice_member_repairing{instance="a"}', values: 1x40}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="SluiceRepairStuck"}', value: 1}
  - name: scrubs
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="working"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="working"}', values: 600x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="working"}', values: 0+60x150}
      - {series: 'sluice_cluster_voters_unknown{instance="working"}', values: 0x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="working"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="stopped"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="stopped"}', values: 600x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="stopped"}', values: 60x150}
      - {series: 'sluice_cluster_voters_unknown{instance="stopped"}', values: 0x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="stopped"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="never"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="never"}', values: 600x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="never"}', values: 0x150}
      - {series: 'sluice_cluster_voters_unknown{instance="never"}', values: 0x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="never"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="beside-etcd"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="beside-etcd"}', values: 600x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="beside-etcd"}', values: 0x150}
      - {series: 'sluice_cluster_voters_unknown{instance="beside-etcd"}', values: 1x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="beside-etcd"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="large"}', values: 0x150}
      - {series: 'sluice_scrub_interval_seconds{instance="large"}', values: 600x150}
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="large"}', values: 60x150}
      - {series: 'sluice_cluster_voters_unknown{instance="large"}', values: 0x150}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="large"}', values: 8589934592x150}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 100m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="SluiceScrubOverdue", instance="stopped"}', value: 1}
          - {labels: '{alertname="SluiceScrubOverdue", instance="never"}', value: 1}
  - name: archives
    interval: 1m
    input_series:
      - {series: 'sluice_archive_lag_seconds{job="behind", instance="a"}', values: 0+60x10}
      - {series: 'etcd_server_has_leader{job="behind", instance="a"}', values: 1x10}
      - {series: 'sluice_archive_lag_seconds{job="behind", instance="b"}', values: 0+60x10}
      - {series: 'etcd_server_has_leader{job="behind", instance="b"}', values: 1x10}
      - {series: 'sluice_archive_lag_seconds{job="partitioned", instance="a"}', values: 1x10}
      - {series: 'etcd_server_has_leader{job="partitioned", instance="a"}', values: 1x10}
      - {series: 'sluice_archive_lag_seconds{job="partitioned", instance="b"}', values: 0+60x10}
      - {series: 'etcd_server_has_leader{job="partitioned", instance="b"}', values: 0x10}
      - {series: 'sluice_archive_lag_seconds{job="caught-up", instance="a"}', values: 0+60x5 1x4}
      - {series: 'etcd_server_has_leader{job="caught-up", instance="a"}', values: 1x10}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="SluiceArchiveBehind", alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{job="behind"}', value: 1}
  - name: an archive that is up to date, but has another fault
    interval: 1m
    input_series:
      - {series: 'sluice_archive_problem{instance="failing"}', values: 1x60}
      - {series: 'etcd_server_has_leader{instance="failing"}', values: 1x60}
      - {series: 'sluice_archive_gaps_total{instance="gap"}', values: 0x30 1x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="SluiceArchiveProblem", instance="failing"}', value: 1}
          - {labels: '{alertname="SluiceArchiveGap", instance="gap"}', value: 1}
  - name: an ignored setting
    interval: 1m
    input_series:
      - {series: 'sluice_ignored_settings{instance="sound"}', values: 0x10}
      - {series: 'sluice_ignored_settings{instance="mistyped"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="SluiceSettingIgnored", instance="mistyped"}', value: 1}
  - name: backups
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="working"}', values: 0x150}
      - {series: 'sluice_backup_interval_seconds{instance="working"}', values: 3600x150}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="working"}', values: 1x59 3600x59 7200x30}
      - {series: 'sluice_backup_failures_total{instance="working"}', values: 0x150}
      - {series: 'process_start_time_seconds{instance="recovered"}', values: 0x150}
      - {series: 'sluice_backup_interval_seconds{instance="recovered"}', values: 3600x150}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="recovered"}', values: 1x64 3900x59 7500x25}
      - {series: 'sluice_backup_failures_total{instance="recovered"}', values: 0x59 1x90}
      - {series: 'process_start_time_seconds{instance="failing"}', values: 0x150}
      - {series: 'sluice_backup_interval_seconds{instance="failing"}', values: 3600x150}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="failing"}', values: 1x150}
      - {series: 'sluice_backup_failures_total{instance="failing"}', values: 0x59 1+1x90}
      - {series: 'process_start_time_seconds{instance="never"}', values: 0x150}
      - {series: 'sluice_backup_interval_seconds{instance="never"}', values: 3600x150}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="never"}', values: 0x150}
      - {series: 'sluice_backup_failures_total{instance="never"}', values: 0x150}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 75m
        exp_samples:
          - {labels: '{alertname="SluiceBackupFailing", instance="failing"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 140m
        exp_samples:
          - {labels: '{alertname="SluiceBackupFailing", instance="failing"}', value: 1}
          - {labels: '{alertname="SluiceBackupOverdue", instance="failing"}', value: 1}
          - {labels: '{alertname="SluiceBackupOverdue", instance="never"}', value: 1}
  - name: no room to defragment
    interval: 1m
    input_series:
      - {series: 'sluice_defrag_postponed{instance="a"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SluiceDefragPostponed", instance="a"}', value: 1}
  - name: a volume stays at its reserve
    interval: 1m
    input_series:
      - {series: 'sluice_volume_low{instance="a"}', values: 0x4 1x5}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="SluiceVolumeLow", instance="a"}', value: 1}
  - name: a member is stuck and lacks the rules, and a prefix is full
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_applied_total{instance="a"}', values: 0+600x20}
      - {series: 'etcd_server_proposals_applied_total{instance="b"}', values: -100+600x20}
      - {series: 'etcd_server_proposals_applied_total{instance="c"}', values: 0x20}
      - {series: 'sluice_setting_checksum{instance="a", setting="admission-shares"}', values: 7x20}
      - {series: 'sluice_setting_checksum{instance="c", setting="admission-shares"}', values: 0x20}
      - {series: 'sluice_setting_checksum{instance="a", setting="archive-url"}', values: 1x20}
      - {series: 'sluice_setting_checksum{instance="c", setting="archive-url"}', values: 1x20}
      - {series: 'sluice_prefix_quota_used{instance="a", rule="1"}', values: 8x20}
      - {series: 'sluice_prefix_quota_limit{instance="a", rule="1"}', values: 10x20}
      - {series: 'sluice_prefix_quota_used{instance="a", rule="2"}', values: 7x20}
      - {series: 'sluice_prefix_quota_limit{instance="a", rule="2"}', values: 10x20}
      - {series: 'sluice_prefix_quota_exceeded_total{instance="a", rule="1"}', values: 0+1x20}
      - {series: 'sluice_prefix_quota_exceeded_total{instance="a", rule="2"}', values: 5x20}
    promql_expr_test:
      - expr: count by (alertname, instance, rule, setting) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SluiceMemberBehind", instance="c"}', value: 1}
          - {labels: '{alertname="SluiceSettingsDiffer", setting="admission-shares"}', value: 1}
          - {labels: '{alertname="SluicePrefixQuotaNearlyFull", rule="1"}', value: 1}
          - {labels: '{alertname="SluicePrefixQuotaExceeded", instance="a", rule="1"}', value: 1}
