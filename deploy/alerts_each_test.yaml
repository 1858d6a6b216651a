# promtool test rules deploy/alerts_each_test.yaml
# Each alert stays quiet just below its threshold, and then fires just above it. alerts_test.yaml has whole scenarios.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: SluiceMemberDown
    interval: 1m
    input_series:
      - {series: 'up{instance="a", job="etcd"}', values: 1x10 0x10}
    promql_expr_test:
      - expr: &MemberDown count(ALERTS{alertname="SluiceMemberDown", alertstate="firing"})
        eval_time: 10m
      - {expr: *MemberDown, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceNoLeader
    interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{instance="a"}', values: 1x10 0x10}
    promql_expr_test:
      - expr: &NoLeader count(ALERTS{alertname="SluiceNoLeader", alertstate="firing"})
        eval_time: 10m
      - {expr: *NoLeader, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceQuotaNearlyFull
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="a"}', values: 79x10 80x10}
      - {series: 'etcd_server_quota_backend_bytes{instance="a"}', values: 100x20}
    promql_expr_test:
      - expr: &QuotaNearlyFull count(ALERTS{alertname="SluiceQuotaNearlyFull", alertstate="firing"})
        eval_time: 10m
      - {expr: *QuotaNearlyFull, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceMailboxFull
    interval: 1m
    input_series:
      - {series: 'sluice_mailbox_depth{instance="a", mailbox="large"}', values: 17x10 18x10}
      - {series: 'sluice_mailbox_capacity{instance="a", mailbox="large"}', values: 20x20}
      - {series: 'sluice_mailbox_depth{instance="a", mailbox="small"}', values: 16x20}
      - {series: 'sluice_mailbox_capacity{instance="a", mailbox="small"}', values: 16x20}
    promql_expr_test:
      - expr: &MailboxFull count(ALERTS{alertname="SluiceMailboxFull", alertstate="firing"})
        eval_time: 10m
      - {expr: *MailboxFull, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceSendersWait
    interval: 1m
    input_series:
      - {series: 'sluice_mailbox_blocked_sends_total{instance="a", mailbox="apply"}', values: 0+540x20 11460+660x20}
      - {series: 'sluice_mailbox_blocked_sends_total{instance="a", mailbox="apply-work"}', values: 0+9000x40}
    promql_expr_test:
      - expr: &SendersWait count(ALERTS{alertname="SluiceSendersWait", alertstate="firing"})
        eval_time: 20m
      - {expr: *SendersWait, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceGateClosed
    interval: 1m
    input_series:
      - {series: 'sluice_gate_closed_seconds_total{instance="a"}', values: 0+29x20 611+31x20}
    promql_expr_test:
      - expr: &GateClosed count(ALERTS{alertname="SluiceGateClosed", alertstate="firing"})
        eval_time: 20m
      - {expr: *GateClosed, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceRequestsRefused
    interval: 1m
    input_series:
      - {series: 'sluice_admission_refused_total{instance="a", gate="waiting-max"}', values: 0+0x10 1+1x10}
      - {series: 'sluice_admission_refused_total{instance="a", gate="share-waiting-max"}', values: 0+9x20}
    promql_expr_test:
      - expr: &RequestsRefused count(ALERTS{alertname="SluiceRequestsRefused", alertstate="firing"})
        eval_time: 10m
      - {expr: *RequestsRefused, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluicePrefixQuotaNearlyFull
    interval: 1m
    input_series:
      - {series: 'sluice_prefix_quota_used{instance="a"}', values: 79x10 80x10}
      - {series: 'sluice_prefix_quota_limit{instance="a"}', values: 100x20}
    promql_expr_test:
      - expr: &PrefixQuotaNearlyFull count(ALERTS{alertname="SluicePrefixQuotaNearlyFull", alertstate="firing"})
        eval_time: 10m
      - {expr: *PrefixQuotaNearlyFull, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluicePrefixQuotaExceeded
    interval: 1m
    input_series:
      - {series: 'sluice_prefix_quota_exceeded_total{instance="a"}', values: 0+0x10 1+1x10}
    promql_expr_test:
      - expr: &PrefixQuotaExceeded count(ALERTS{alertname="SluicePrefixQuotaExceeded", alertstate="firing"})
        eval_time: 10m
      - {expr: *PrefixQuotaExceeded, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceSettingsDiffer
    interval: 1m
    input_series:
      - {series: 'sluice_setting_checksum{instance="a"}', values: 7x20 8x20}
      - {series: 'sluice_setting_checksum{instance="b"}', values: 7x40}
    promql_expr_test:
      - expr: &SettingsDiffer count(ALERTS{alertname="SluiceSettingsDiffer", alertstate="firing"})
        eval_time: 20m
      - {expr: *SettingsDiffer, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluicePeerURLMismatch
    interval: 1m
    input_series:
      - {series: 'sluice_peer_url_mismatch{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &PeerURLMismatch count(ALERTS{alertname="SluicePeerURLMismatch", alertstate="firing"})
        eval_time: 10m
      - {expr: *PeerURLMismatch, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceMemberBehind
    interval: 1m
    input_series:
      - {series: 'etcd_server_proposals_applied_total{instance="a"}', values: 0+9x20 180+0x20}
      - {series: 'etcd_server_proposals_applied_total{instance="b"}', values: 0+9x40}
    promql_expr_test:
      - expr: &MemberBehind count(ALERTS{alertname="SluiceMemberBehind", alertstate="firing"})
        eval_time: 20m
      - {expr: *MemberBehind, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceFsyncSlow
    interval: 1m
    input_series:
      - {series: 'sluice_stage_fsync_seconds_sum{instance="a", stage="persist"}', values: 0+9x20 191+11x20}
      - {series: 'sluice_stage_fsync_seconds_count{instance="a", stage="persist"}', values: 0+200x40}
    promql_expr_test:
      - expr: &FsyncSlow count(ALERTS{alertname="SluiceFsyncSlow", alertstate="firing"})
        eval_time: 20m
      - {expr: *FsyncSlow, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceQuorumSlow
    interval: 1m
    input_series:
      - {series: 'sluice_raft_quorum_seconds_bucket{instance="a", le="0.1"}', values: 0+199x20 4177+197x20}
      - {series: 'sluice_raft_quorum_seconds_bucket{instance="a", le="0.2"}', values: 0+200x40}
      - {series: 'sluice_raft_quorum_seconds_bucket{instance="a", le="+Inf"}', values: 0+200x40}
    promql_expr_test:
      - expr: &QuorumSlow count(ALERTS{alertname="SluiceQuorumSlow", alertstate="firing"})
        eval_time: 20m
      - {expr: *QuorumSlow, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceApplySlow
    interval: 1m
    input_series:
      - {series: 'sluice_stage_service_seconds_bucket{instance="a", stage="apply", le="0.1"}', values: 0+199x20 4177+197x20}
      - {series: 'sluice_stage_service_seconds_bucket{instance="a", stage="apply", le="0.2"}', values: 0+200x40}
      - {series: 'sluice_stage_service_seconds_bucket{instance="a", stage="apply", le="+Inf"}', values: 0+200x40}
    promql_expr_test:
      - expr: &ApplySlow count(ALERTS{alertname="SluiceApplySlow", alertstate="firing"})
        eval_time: 20m
      - {expr: *ApplySlow, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceStageBusy
    interval: 1m
    input_series:
      - {series: 'sluice_stage_service_seconds_sum{instance="a", stage="apply"}', values: 0+53x20 1115+55x20}
      - {series: 'sluice_stage_service_seconds_sum{instance="a", stage="backend"}', values: 0+60x40}
    promql_expr_test:
      - expr: &StageBusy count(ALERTS{alertname="SluiceStageBusy", alertstate="firing"})
        eval_time: 20m
      - {expr: *StageBusy, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceAppendsDropped
    interval: 1m
    input_series:
      - {series: 'sluice_raft_append_dropped_total{instance="a"}', values: 0+0x10 1+1x10}
    promql_expr_test:
      - expr: &AppendsDropped count(ALERTS{alertname="SluiceAppendsDropped", alertstate="firing"})
        eval_time: 10m
      - {expr: *AppendsDropped, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceWatchersBehind
    interval: 1m
    input_series:
      - {series: 'sluice_watch_lag_revisions{instance="a"}', values: 10000x20 10001x20}
    promql_expr_test:
      - expr: &WatchersBehind count(ALERTS{alertname="SluiceWatchersBehind", alertstate="firing"})
        eval_time: 20m
      - {expr: *WatchersBehind, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceViewHeld
    interval: 1m
    input_series:
      - {series: 'sluice_view_oldest_seconds{instance="a"}', values: 300x10 301x10}
    promql_expr_test:
      - expr: &ViewHeld count(ALERTS{alertname="SluiceViewHeld", alertstate="firing"})
        eval_time: 10m
      - {expr: *ViewHeld, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceLeasesOverdue
    interval: 1m
    input_series:
      - {series: 'sluice_lease_due{instance="a"}', values: 1000x10 1001x10}
    promql_expr_test:
      - expr: &LeasesOverdue count(ALERTS{alertname="SluiceLeasesOverdue", alertstate="firing"})
        eval_time: 10m
      - {expr: *LeasesOverdue, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceConnectionsNearLimit
    interval: 1m
    input_series:
      - {series: 'sluice_connections_open{instance="a"}', values: 90x10 91x10}
      - {series: 'sluice_connections_limit{instance="a"}', values: 100x20}
    promql_expr_test:
      - expr: &ConnectionsNearLimit count(ALERTS{alertname="SluiceConnectionsNearLimit", alertstate="firing"})
        eval_time: 10m
      - {expr: *ConnectionsNearLimit, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceCredentialExpiring
    interval: 1m
    input_series:
      - {series: 'sluice_credential_expiry_timestamp_seconds{instance="a", file="long"}', values: 1296000x10 1209600x10}
      - {series: 'sluice_credential_start_timestamp_seconds{instance="a", file="long"}', values: -30000000x20}
      - {series: 'sluice_credential_expiry_timestamp_seconds{instance="a", file="short"}', values: 3600x20}
      - {series: 'sluice_credential_start_timestamp_seconds{instance="a", file="short"}', values: 0x20}
    promql_expr_test:
      - expr: &CredentialExpiring count(ALERTS{alertname="SluiceCredentialExpiring", alertstate="firing"})
        eval_time: 10m
      - {expr: *CredentialExpiring, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceCredentialReloadFailing
    interval: 1m
    input_series:
      - {series: 'sluice_credential_reload_failing{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &CredentialReloadFailing count(ALERTS{alertname="SluiceCredentialReloadFailing", alertstate="firing"})
        eval_time: 10m
      - {expr: *CredentialReloadFailing, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceClientsLockedOut
    interval: 1m
    input_series:
      - {series: 'sluice_condition{instance="a", kind="lockout"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &ClientsLockedOut count(ALERTS{alertname="SluiceClientsLockedOut", alertstate="firing"})
        eval_time: 10m
      - {expr: *ClientsLockedOut, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceBlind
    interval: 1m
    input_series:
      - {series: 'sluice_log_dropped_total{instance="a"}', values: 0+0x20 1+1x20}
      - {series: 'sluice_trace_spans_dropped_total{instance="a"}', values: 0+0x40}
    promql_expr_test:
      - expr: &Blind count(ALERTS{alertname="SluiceBlind", alertstate="firing"})
        eval_time: 20m
      - {expr: *Blind, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceBlind for a full queue, but not for the span limit
    interval: 1m
    input_series:
      - {series: 'sluice_trace_dropped_total{instance="a",reason="budget"}', values: 0+1x40}
      - {series: 'sluice_trace_dropped_total{instance="a",reason="span_queue"}', values: 0+0x20 1+1x20}
    promql_expr_test:
      - {expr: *Blind, eval_time: 20m}
      - {expr: *Blind, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceNoFailureTolerated
    interval: 1m
    input_series:
      - {series: 'sluice_cluster_failures_tolerated{instance="a"}', values: 1x10 0x10}
      - {series: 'sluice_cluster_voters{instance="a"}', values: 3x20}
    promql_expr_test:
      - expr: &NoFailureTolerated count(ALERTS{alertname="SluiceNoFailureTolerated", alertstate="firing"})
        eval_time: 10m
      - {expr: *NoFailureTolerated, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluicePeerUnreachable
    interval: 1m
    input_series:
      - {series: 'sluice_cluster_members{instance="a", state="unreachable"}', values: 0x20 1x20}
      - {series: 'sluice_cluster_members{instance="a", state="healthy"}', values: 3x20 2x20}
    promql_expr_test:
      - expr: &PeerUnreachable count(ALERTS{alertname="SluicePeerUnreachable", alertstate="firing"})
        eval_time: 20m
      - {expr: *PeerUnreachable, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceNoSpaceAlarm
    interval: 1m
    input_series:
      - {series: 'sluice_alarm_raised{instance="a", type="NOSPACE"}', values: 0x10 1x10}
      - {series: 'sluice_alarm_raised{instance="a", type="CORRUPT"}', values: 1x10 0x10}
    promql_expr_test:
      - expr: &NoSpaceAlarm count(ALERTS{alertname="SluiceNoSpaceAlarm", alertstate="firing"})
        eval_time: 10m
      - {expr: *NoSpaceAlarm, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceCorruptAlarm
    interval: 1m
    input_series:
      - {series: 'sluice_alarm_raised{instance="a", type="CORRUPT"}', values: 0x10 1x10}
      - {series: 'sluice_alarm_raised{instance="a", type="NOSPACE"}', values: 1x10 0x10}
    promql_expr_test:
      - expr: &CorruptAlarm count(ALERTS{alertname="SluiceCorruptAlarm", alertstate="firing"})
        eval_time: 10m
      - {expr: *CorruptAlarm, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceMemberFenced
    interval: 1m
    input_series:
      - {series: 'sluice_member_fenced{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &MemberFenced count(ALERTS{alertname="SluiceMemberFenced", alertstate="firing"})
        eval_time: 10m
      - {expr: *MemberFenced, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceScrubMismatch
    interval: 1m
    input_series:
      - {series: 'sluice_scrub_mismatch{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &ScrubMismatch count(ALERTS{alertname="SluiceScrubMismatch", alertstate="firing"})
        eval_time: 10m
      - {expr: *ScrubMismatch, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceScrubOverdue
    interval: 1m
    input_series:
      - {series: 'sluice_scrub_last_clean_timestamp_seconds{instance="a"}', values: 1x120}
      - {series: 'sluice_scrub_interval_seconds{instance="a"}', values: 600x120}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="a"}', values: 0x120}
      - {series: 'sluice_cluster_voters_unknown{instance="a"}', values: 0x120}
    promql_expr_test:
      - expr: &ScrubOverdue count(ALERTS{alertname="SluiceScrubOverdue", alertstate="firing"})
        eval_time: 60m
      - {expr: *ScrubOverdue, eval_time: 120m, exp_samples: [{value: 1}]}
  - name: SluiceSettingIgnored
    interval: 1m
    input_series:
      - {series: 'sluice_ignored_settings{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &SettingIgnored count(ALERTS{alertname="SluiceSettingIgnored", alertstate="firing"})
        eval_time: 10m
      - {expr: *SettingIgnored, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceBackupOverdue
    interval: 1m
    input_series:
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="a"}', values: 0+60x40 2400+0x40}
      - {series: 'sluice_backup_interval_seconds{instance="a"}', values: 600x80}
    promql_expr_test:
      - expr: &BackupOverdue count(ALERTS{alertname="SluiceBackupOverdue", alertstate="firing"})
        eval_time: 40m
      - {expr: *BackupOverdue, eval_time: 80m, exp_samples: [{value: 1}]}
  - name: SluiceBackupFailing
    interval: 1m
    input_series:
      - {series: 'sluice_backup_failures_total{instance="a"}', values: 0+1x60}
      - {series: 'sluice_backup_last_success_timestamp_seconds{instance="a"}', values: 0+60x30 1800+0x30}
      - {series: 'sluice_backup_interval_seconds{instance="a"}', values: 600x60}
    promql_expr_test:
      - expr: &BackupFailing count(ALERTS{alertname="SluiceBackupFailing", alertstate="firing"})
        eval_time: 30m
      - {expr: *BackupFailing, eval_time: 60m, exp_samples: [{value: 1}]}
  - name: SluiceArchiveBehind
    interval: 1m
    input_series:
      - {series: 'sluice_archive_lag_seconds{instance="a"}', values: 60x10 61x10}
      - {series: 'etcd_server_has_leader{instance="a"}', values: 1x20}
    promql_expr_test:
      - expr: &ArchiveBehind count(ALERTS{alertname="SluiceArchiveBehind", alertstate="firing"})
        eval_time: 10m
      - {expr: *ArchiveBehind, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceArchiveProblem
    interval: 1m
    input_series:
      - {series: 'sluice_archive_problem{instance="a"}', values: 0x10 1x10}
      - {series: 'etcd_server_has_leader{instance="a"}', values: 1x20}
    promql_expr_test:
      - expr: &ArchiveProblem count(ALERTS{alertname="SluiceArchiveProblem", alertstate="firing"})
        eval_time: 10m
      - {expr: *ArchiveProblem, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceArchiveBaseOld
    interval: 5m
    input_series:
      - {series: 'sluice_archive_newest_base_timestamp_seconds{instance="a"}', values: 1x600}
      - {series: 'sluice_archive_objects_total{instance="a"}', values: 0+1x600}
      - {series: 'sluice_archive_newest_base_timestamp_seconds{instance="idle"}', values: 1x600}
      - {series: 'sluice_archive_objects_total{instance="idle"}', values: 5x600}
    promql_expr_test:
      - expr: &ArchiveBaseOld count(ALERTS{alertname="SluiceArchiveBaseOld", alertstate="firing"})
        eval_time: 48h
      - {expr: *ArchiveBaseOld, eval_time: 49h, exp_samples: [{value: 1}]}
  - name: SluiceArchiveGap
    interval: 1m
    input_series:
      - {series: 'sluice_archive_gaps_total{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &ArchiveGap count(ALERTS{alertname="SluiceArchiveGap", alertstate="firing"})
        eval_time: 10m
      - {expr: *ArchiveGap, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceNotice
    interval: 1m
    input_series:
      - {series: 'sluice_notice_timestamp_seconds{instance="a"}', values: 0x10 660x80}
    promql_expr_test:
      - expr: &Notice count(ALERTS{alertname="SluiceNotice", alertstate="firing"})
        eval_time: 10m
      - {expr: *Notice, eval_time: 20m, exp_samples: [{value: 1}]}
      - {expr: *Notice, eval_time: 80m}
  - name: SluiceRepairStuck
    interval: 1m
    input_series:
      - {series: 'sluice_member_repairing{instance="a"}', values: 0x40 1x40}
    promql_expr_test:
      - expr: &RepairStuck count(ALERTS{alertname="SluiceRepairStuck", alertstate="firing"})
        eval_time: 40m
      - {expr: *RepairStuck, eval_time: 80m, exp_samples: [{value: 1}]}
  - name: SluiceVolumeLow
    interval: 1m
    input_series:
      - {series: 'sluice_volume_low{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &VolumeLow count(ALERTS{alertname="SluiceVolumeLow", alertstate="firing"})
        eval_time: 10m
      - {expr: *VolumeLow, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceCompactingEarly
    interval: 1m
    input_series:
      - {series: 'sluice_early_compaction_recent{instance="a"}', values: 0x10 1x10}
    promql_expr_test:
      - expr: &CompactingEarly count(ALERTS{alertname="SluiceCompactingEarly", alertstate="firing"})
        eval_time: 10m
      - {expr: *CompactingEarly, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceDefragPostponed
    interval: 1m
    input_series:
      - {series: 'sluice_defrag_postponed{instance="a"}', values: 0x20 1x20}
    promql_expr_test:
      - expr: &DefragPostponed count(ALERTS{alertname="SluiceDefragPostponed", alertstate="firing"})
        eval_time: 20m
      - {expr: *DefragPostponed, eval_time: 40m, exp_samples: [{value: 1}]}
  - name: SluiceWarning
    interval: 1m
    input_series:
      - {series: 'sluice_condition{instance="a", kind="link"}', values: 0x10 1x10}
      - {series: 'sluice_condition{instance="a", kind="defrag"}', values: 1x20}
      - {series: 'sluice_defrag_postponed{instance="a"}', values: 1x20}
    promql_expr_test:
      - expr: &Warning count(ALERTS{alertname="SluiceWarning", alertstate="firing"})
        eval_time: 10m
      - {expr: *Warning, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceProblem
    interval: 1m
    input_series:
      - {series: 'sluice_condition{instance="a", kind="stalled"}', values: 1x10 2x10}
      - {series: 'sluice_condition{instance="a", kind="fenced"}', values: 2x20}
      - {series: 'sluice_member_fenced{instance="a"}', values: 1x20}
    promql_expr_test:
      - expr: &Problem count(ALERTS{alertname="SluiceProblem", alertstate="firing"})
        eval_time: 10m
      - {expr: *Problem, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceMemberRestarting
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="a", job="etcd"}', values: 1x2 2x2 3x2 4x2 5x10}
      - {series: 'process_start_time_seconds{instance="b", job="other"}', values: 1+1x20}
    promql_expr_test:
      - expr: &MemberRestarting count(ALERTS{alertname="SluiceMemberRestarting", alertstate="firing"})
        eval_time: 11m
      - {expr: *MemberRestarting, eval_time: 20m, exp_samples: [{value: 1}]}
  - name: SluiceMemberRestarting while the member is down for two minutes of every three
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{instance="a", job="etcd"}'
        values: 1 stale _ 2 stale _ 3 stale _ 4 stale _ 5 stale _ 6x40
      - series: 'sluice_condition{instance="a", job="etcd", kind="restarts"}'
        values: 0 stale _ 0 stale _ 0 stale _ 1 stale _ 1 stale _ 1x5 0x34
    promql_expr_test:
      - {expr: *MemberRestarting, eval_time: 8m}
      - {expr: *MemberRestarting, eval_time: 11m, exp_samples: [{value: 1}]}
      - {expr: *MemberRestarting, eval_time: 14m, exp_samples: [{value: 1}]}
      - {expr: *MemberRestarting, eval_time: 45m}
  - name: SluiceLeaderUnstable
    interval: 1m
    input_series:
      - {series: 'sluice_condition{instance="a", job="etcd", kind="elections"}', values: 0x10 1 0x10}
      - {series: 'sluice_condition{instance="b", job="etcd", kind="elections"}', values: 0x10 1 0x10}
    promql_expr_test:
      - expr: &LeaderUnstable count(ALERTS{alertname="SluiceLeaderUnstable", alertstate="firing"})
        eval_time: 10m
      - {expr: *LeaderUnstable, eval_time: 20m, exp_samples: [{value: 1}]}
