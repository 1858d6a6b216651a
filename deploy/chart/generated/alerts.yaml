# Alerts for a Sluice cluster that Prometheus scrapes as the job "etcd". Each names its runbook in the manual,
# and the kind of finding that sluice status shows for it.
groups:
  # etcd's own alerts work unchanged, and cover this group. Delete it if you load them.
  - name: sluice-basics
    rules:
      - alert: SluiceMemberDown
        expr: up{job="etcd"} == 0
        for: 3m
        labels: {severity: critical, finding: unreachable}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: The member is down or unreachable, and its other alerts cannot fire.
          runbook: docs/runbooks.md#a-member-is-down
      - alert: SluiceNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical, finding: no-leader}
        annotations:
          summary: "{{ $labels.instance }} has no leader."
          description: Its writes and linearizable reads fail.
          runbook: docs/runbooks.md#there-is-no-leader
      - alert: SluiceQuotaNearlyFull
        expr: etcd_mvcc_db_total_size_in_bytes / (etcd_server_quota_backend_bytes > 0) >= 0.8
        for: 5m
        labels: {severity: warning, finding: quota}
        annotations:
          summary: The database of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its quota.
          description: At the quota, the cluster rejects writes.
          runbook: docs/runbooks.md#nospace
  - name: sluice
    rules:
      - alert: SluiceMailboxFull
        expr: sluice_mailbox_depth / sluice_mailbox_capacity >= 0.9 and sluice_mailbox_capacity > 16
        for: 1m
        labels: {severity: warning, finding: full-mailbox}
        annotations:
          summary: Mailbox {{ $labels.mailbox }} of {{ $labels.instance }} is nearly full.
          description: A stage cannot keep up. /pipeline shows which one.
          runbook: docs/runbooks.md#requests-are-slow
      - alert: SluiceSendersWait
        # A compaction waits for apply-work by design.
        expr: rate(sluice_mailbox_blocked_sends_total{mailbox!="apply-work"}[5m]) > 10
        for: 10m
        labels: {severity: warning, finding: saturated}
        annotations:
          summary: Senders wait for room in {{ $labels.mailbox }} of {{ $labels.instance }}.
          description: The mailbox is often full. Run sluice tune --advise.
          runbook: docs/runbooks.md#requests-are-slow
      - alert: SluiceGateClosed
        expr: rate(sluice_gate_closed_seconds_total{gate!="background-io"}[5m]) > 0.5
        for: 10m
        labels: {severity: info, finding: saturated}
        annotations:
          summary: Work waits at the gate {{ $labels.gate }} of {{ $labels.instance }} most of the time.
          description: Run sluice tune --advise to see whether raising the limit would help.
          runbook: docs/runbooks.md#requests-are-slow
      - alert: SluiceRequestsRefused
        expr: rate(sluice_admission_refused_total{gate!~"max-request-bytes|share-.*"}[5m]) > 0
        for: 5m
        labels: {severity: warning, finding: rejecting}
        annotations:
          summary: "{{ $labels.instance }} rejects requests at the gate {{ $labels.gate }}."
          description: Requests arrive faster than they are applied, or exceed the memory limit. Run sluice tune --advise.
          runbook: docs/runbooks.md#requests-are-rejected
      - alert: SluicePrefixQuotaNearlyFull
        expr: max without (instance) (sluice_prefix_quota_used / sluice_prefix_quota_limit) >= 0.8
        for: 5m
        labels: {severity: warning, finding: prefix-quota}
        annotations:
          summary: "Rule {{ $labels.rule }} of admission-shares has used {{ $value | humanizePercentage }} of its {{ $labels.resource }}."
          description: sluice status names the prefix.
          runbook: docs/runbooks.md#a-prefix-quota-is-full
      - alert: SluicePrefixQuotaExceeded
        expr: increase(sluice_prefix_quota_exceeded_total[5m]) > 0
        for: 1m
        labels: {severity: warning, finding: prefix-quota}
        annotations:
          summary: "Writes through {{ $labels.instance }} exceed the quota in rule {{ $labels.rule }} of admission-shares."
          description: They are rejected, unless the rule has quota=warn. sluice status names the prefix.
          runbook: docs/runbooks.md#a-prefix-quota-is-full
      - alert: SluiceSettingsDiffer
        expr: max without (instance) (sluice_setting_checksum) != min without (instance) (sluice_setting_checksum)
        for: 15m
        labels: {severity: warning, finding: settings-differ}
        annotations:
          summary: "The members of {{ $labels.job }} differ in {{ $labels.setting }}."
          description: What a client gets depends on its member. sluice status names the members.
          runbook: docs/runbooks.md#settings-differ-between-members
      - alert: SluicePeerURLMismatch
        expr: sluice_peer_url_mismatch == 1
        for: 1m
        labels: {severity: critical, finding: peer-url}
        annotations:
          summary: "{{ $labels.instance }} does not listen at its stored peer URL."
          description: Its peers cannot dial it. Restart no other member until this is corrected.
          runbook: docs/runbooks.md#a-peer-url-matches-no-listener
      - alert: SluiceMemberBehind
        expr: >-
          etcd_server_proposals_applied_total
          < ignoring (instance) group_left max without (instance) (etcd_server_proposals_applied_total offset 1m)
        for: 10m
        labels: {severity: warning, finding: behind}
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the other members."
          description: Its clients wait or read old data.
          runbook: docs/runbooks.md#a-member-is-behind
      - alert: SluiceFsyncSlow
        expr: rate(sluice_stage_fsync_seconds_sum{stage="persist"}[5m]) / rate(sluice_stage_fsync_seconds_count{stage="persist"}[5m]) > 0.05
        for: 5m
        labels: {severity: warning, finding: slow}
        annotations:
          summary: The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a WAL sync.
          description: Every write waits for a sync on a majority of the members.
          runbook: docs/runbooks.md#a-disk-is-slow
      - alert: SluiceQuorumSlow
        expr: histogram_quantile(0.99, rate(sluice_raft_quorum_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning, finding: slow}
        annotations:
          summary: "{{ $labels.instance }}, the leader, waits {{ $value | humanizeDuration }} for the other members."
          description: Its own disk is done by then. The network or the disks of the others are slow.
          runbook: docs/runbooks.md#the-leader-waits-for-its-followers
      - alert: SluiceApplySlow
        expr: histogram_quantile(0.99, rate(sluice_stage_service_seconds_bucket{stage="apply"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning, finding: slow}
        annotations:
          summary: apply takes {{ $value | humanizeDuration }} for a batch on {{ $labels.instance }}.
          description: Large transactions, or a machine without a free core.
          runbook: docs/runbooks.md#requests-are-slow
      - alert: SluiceStageBusy
        expr: rate(sluice_stage_service_seconds_sum{stage!="backend"}[5m]) > 0.9
        for: 10m
        labels: {severity: info, finding: saturated}
        annotations:
          summary: "{{ $labels.stage }} is the bottleneck of {{ $labels.instance }}: busy {{ $value | humanizePercentage }} of the time."
          description: Additional load will queue in front of this stage.
          runbook: docs/runbooks.md#requests-are-slow
      - alert: SluiceAppendsDropped
        expr: rate(sluice_raft_append_dropped_total[5m]) > 0
        for: 5m
        labels: {severity: warning, finding: saturated}
        annotations:
          summary: "{{ $labels.instance }} drops the leader's appends because its backlog is full."
          description: It falls behind, and will be sent a snapshot if it stays there.
          runbook: docs/runbooks.md#a-disk-is-slow
      - alert: SluiceWatchersBehind
        expr: sluice_watch_lag_revisions > 10000
        for: 10m
        labels: {severity: warning, finding: watchers}
        annotations:
          summary: Watchers of {{ $labels.instance }} are {{ $value }} revisions behind ({{ $labels.class }}).
          description: Blocked ones wait for their clients to read; scanning ones for history to be read.
          runbook: docs/runbooks.md#watchers-are-behind
      - alert: SluiceViewHeld
        expr: sluice_view_oldest_seconds > 300
        for: 1m
        labels: {severity: warning, finding: view}
        annotations:
          summary: A reader of {{ $labels.instance }} has held its view for {{ $value | humanizeDuration }}.
          description: Values that are overwritten meanwhile stay in memory.
          runbook: docs/runbooks.md#a-read-view-is-held
      - alert: SluiceLeasesOverdue
        expr: sluice_lease_due > 1000
        for: 5m
        labels: {severity: warning, finding: leases}
        annotations:
          summary: "{{ $value }} leases of {{ $labels.instance }} have expired and are not revoked."
          description: Revocations are proposed at --revoke-rate a second at most.
          runbook: docs/runbooks.md#leases-expire-late
      - alert: SluiceConnectionsNearLimit
        expr: sluice_connections_open / sluice_connections_limit > 0.9
        for: 5m
        labels: {severity: warning, finding: connections}
        annotations:
          summary: The {{ $labels.listener }} connections of {{ $labels.instance }} are near their limit.
          description: Further connections will wait. Raise the limit on open files, or look for a client that leaks them.
          runbook: docs/runbooks.md#connections-are-near-the-limit
      - alert: SluiceCredentialExpiring
        # The second condition keeps short-lived certificates quiet while they are renewed in time.
        expr: >-
          sluice_credential_expiry_timestamp_seconds - time() < 14 * 86400
          and sluice_credential_expiry_timestamp_seconds - time()
          < (sluice_credential_expiry_timestamp_seconds - sluice_credential_start_timestamp_seconds) / 5
        for: 5m
        labels: {severity: warning, finding: credential}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: Replace the file; no restart is needed. For a bundle, sluice status names the certificate.
          runbook: docs/runbooks.md#a-certificate-expires-or-does-not-load
      - alert: SluiceCredentialReloadFailing
        expr: sluice_credential_reload_failing == 1
        for: 5m
        labels: {severity: warning, finding: credential}
        annotations:
          summary: "{{ $labels.instance }} cannot load {{ $labels.file }}."
          description: The last good version stays in force, but a restart may fail. The log gives the cause.
          runbook: docs/runbooks.md#a-certificate-expires-or-does-not-load
      - alert: SluiceClientsLockedOut
        # If a reload is the cause, the level is 2 and SluiceProblem fires instead.
        expr: sluice_condition{kind="lockout"} == 1
        for: 5m
        labels: {severity: warning, finding: lockout}
        annotations:
          summary: "Clients cannot connect to {{ $labels.instance }}, or may be unable to reconnect."
          description: Their certificates or CA files do not match the member's. sluice status gives the details.
          runbook: docs/runbooks.md#new-clients-cannot-connect
      - alert: SluiceBlind
        expr: >-
          rate(sluice_log_dropped_total[5m]) + rate(sluice_trace_spans_dropped_total[5m]) > 0
          or sum without (reason) (rate(sluice_trace_dropped_total{reason=~"span_queue|mailbox"}[5m])) > 0
        for: 10m
        labels: {severity: info, finding: telemetry}
        annotations:
          summary: "{{ $labels.instance }} drops log lines or spans."
          description: An output is blocked, or the collector is down or slow. Requests are not affected.
          runbook: docs/runbooks.md#log-lines-or-spans-are-dropped
  - name: sluice-recovery
    rules:
      - alert: SluiceNoFailureTolerated
        # An isolated member sees no quorum, so the best-connected member's view counts.
        expr: max without (instance) (sluice_cluster_failures_tolerated and sluice_cluster_voters > 1) <= 0
        for: 5m
        labels: {severity: warning, finding: no-failure-tolerated}
        annotations:
          summary: The cluster {{ $labels.job }} tolerates no further failure.
          description: A voter is down, fenced or under repair, or there are only two. /pipeline shows which.
          runbook: docs/runbooks.md#no-failure-tolerated
      - alert: SluicePeerUnreachable
        # Prometheus may still reach a member that its peers cannot, and the link may work in the other direction.
        expr: max without (instance, state) (sluice_cluster_members{state="unreachable"}) > 0
        for: 10m
        labels: {severity: warning, finding: unreachable}
        annotations:
          summary: A member of {{ $labels.job }} cannot reach one of its peers.
          description: sluice status against each member gives the cause.
          runbook: docs/runbooks.md#a-member-is-down
      - alert: SluiceMemberRestarting
        # The first part also counts orderly restarts, such as a failing liveness probe's. It allows three rollouts.
        expr: >-
          changes(process_start_time_seconds{job="etcd"}[30m]) > 3
          or max without (kind, runbook) (max_over_time(sluice_condition{kind="restarts"}[10m])) > 0
        for: 1m
        labels: {severity: critical, finding: restarts}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          description: Its calls fail each time, and it may look healthy in between.
          runbook: docs/runbooks.md#a-member-keeps-restarting
      - alert: SluiceLeaderUnstable
        # Leadership transfers, as in a rolling restart, do not count.
        expr: max without (instance, kind, runbook) (max_over_time(sluice_condition{kind="elections"}[10m])) > 0
        for: 1m
        labels: {severity: warning, finding: elections}
        annotations:
          summary: The cluster {{ $labels.job }} keeps losing its leader.
          description: Writes and linearizable reads wait during each election.
          runbook: docs/runbooks.md#the-leader-keeps-changing
      - alert: SluiceNoSpaceAlarm
        expr: max without (instance) (sluice_alarm_raised{type="NOSPACE"}) > 0
        for: 1m
        labels: {severity: critical, finding: alarm}
        annotations:
          summary: "The alarm NOSPACE is raised in {{ $labels.job }}."
          description: The cluster rejects puts and lease grants, even if its databases have shrunk since.
          runbook: docs/runbooks.md#nospace
      - alert: SluiceCorruptAlarm
        expr: max without (instance) (sluice_alarm_raised{type="CORRUPT"}) > 0
        for: 1m
        labels: {severity: critical, finding: alarm}
        annotations:
          summary: "The alarm CORRUPT is raised in {{ $labels.job }}."
          description: The cluster rejects reads and writes. sluice status names the member.
          runbook: docs/runbooks.md#a-mismatch-without-a-majority
      - alert: SluiceMemberFenced
        expr: sluice_member_fenced == 1
        for: 1m
        labels: {severity: critical, finding: fenced}
        annotations:
          summary: "{{ $labels.instance }} is fenced."
          description: It serves no clients until its data is verified or repaired.
          runbook: docs/runbooks.md#a-member-is-fenced
      - alert: SluiceScrubMismatch
        expr: max without (instance) (sluice_scrub_mismatch) == 1
        for: 5m
        labels: {severity: critical, finding: mismatch}
        annotations:
          summary: The members of {{ $labels.job }} hold different data.
          description: Unless a member is fenced, clients may be reading damaged data.
          runbook: docs/runbooks.md#a-mismatch-without-a-majority
      - alert: SluiceScrubOverdue
        # Allows for three passes at 8 MiB/s and an hour. Members that run etcd or Sluice 0.1.0 take no part.
        expr: >-
          time() - (sluice_scrub_last_clean_timestamp_seconds > 0 or process_start_time_seconds)
          > 3 * ((sluice_scrub_interval_seconds > 0) + etcd_mvcc_db_total_size_in_bytes / 8388608) + 3600
          and sluice_cluster_voters_unknown == 0
        for: 15m
        labels: {severity: warning, finding: scrub}
        annotations:
          summary: "{{ $labels.instance }} has had no clean scrub for {{ $value | humanizeDuration }}."
          description: Damage to its data would go unnoticed.
          runbook: docs/runbooks.md#scrubs-are-overdue
      - alert: SluiceSettingIgnored
        expr: sluice_ignored_settings > 0
        for: 5m
        labels: {severity: warning, finding: setting}
        annotations:
          summary: "{{ $labels.instance }} ignores a variable or file key that it cannot use."
          description: Its backups, archive or quotas may be off.
          runbook: docs/runbooks.md#a-setting-is-ignored
      - alert: SluiceBackupOverdue
        expr: >-
          time() - (sluice_backup_last_success_timestamp_seconds > 0 or process_start_time_seconds)
          > 2 * (sluice_backup_interval_seconds > 0)
        for: 15m
        labels: {severity: warning, finding: backup}
        annotations:
          summary: "{{ $labels.instance }} has taken no backup for {{ $value | humanizeDuration }}."
          description: A restore would lose the writes since then.
          runbook: docs/runbooks.md#backups-are-failing
      - alert: SluiceBackupFailing
        # The second condition ends the alert at the next success.
        expr: >-
          increase(sluice_backup_failures_total[1h]) > 0
          and time() - sluice_backup_last_success_timestamp_seconds > (sluice_backup_interval_seconds > 0)
        for: 10m
        labels: {severity: warning, finding: backup}
        annotations:
          summary: The backups of {{ $labels.instance }} are failing.
          description: Its log gives the cause.
          runbook: docs/runbooks.md#backups-are-failing
      - alert: SluiceArchiveBehind
        # A member without a leader may not know what the others have archived.
        expr: max without (instance) (sluice_archive_lag_seconds and etcd_server_has_leader == 1) > 60
        for: 5m
        labels: {severity: warning, finding: archive}
        annotations:
          summary: The archive of {{ $labels.job }} is {{ $value | humanizeDuration }} behind.
          description: A restore would lose the writes since then. sluice status gives the cause.
          runbook: docs/runbooks.md#the-archive-is-behind
      - alert: SluiceArchiveProblem
        expr: sluice_archive_problem == 1 and etcd_server_has_leader == 1
        for: 5m
        labels: {severity: warning, finding: archive}
        annotations:
          summary: "{{ $labels.instance }} cannot upload a base snapshot, or list or prune the archive."
          description: Or the members' recipients are inconsistent. sluice status gives the cause.
          runbook: docs/runbooks.md#the-archive-needs-attention
      - alert: SluiceArchiveBaseOld
        # A cluster that changes anything takes a base every day. An idle one uploads nothing.
        expr: >-
          time() - (sluice_archive_newest_base_timestamp_seconds > 0) > 2 * 86400
          and increase(sluice_archive_objects_total[1h]) > 0
        for: 30m
        labels: {severity: warning, finding: archive}
        annotations:
          summary: The newest base snapshot of {{ $labels.job }} is {{ $value | humanizeDuration }} old.
          description: A restore has ever more log to replay, and nothing is pruned.
          runbook: docs/runbooks.md#the-archive-needs-attention
      - alert: SluiceArchiveGap
        expr: increase(sluice_archive_gaps_total[1h]) > 0
        for: 1m
        labels: {severity: warning, finding: archive}
        annotations:
          summary: The archive of {{ $labels.job }} has a gap.
          description: Some recent revisions cannot be restored, or objects were lost. The newest state is archived.
          runbook: docs/runbooks.md#the-archive-needs-attention
      - alert: SluiceNotice
        expr: sluice_notice_timestamp_seconds > 0 and time() - sluice_notice_timestamp_seconds < 3600
        for: 1m
        labels: {severity: warning, finding: notice}
        annotations:
          summary: "{{ $labels.instance }} has founded, restored or forced its cluster, or has replaced a member."
          description: If nobody intended that, a volume is lost or not mounted. sluice status describes it for a day.
          runbook: docs/runbooks.md#there-is-a-notice
      - alert: SluiceRepairStuck
        # The peers report it too, because a member under repair serves metrics only on its metrics URLs.
        expr: max without (instance, state) (sluice_member_repairing or sluice_cluster_members{state="repairing"}) > 0
        for: 30m
        labels: {severity: warning, finding: repairing}
        annotations:
          summary: A member of {{ $labels.job }} has been under repair for 30 minutes.
          description: It may be waiting for a quorum, a donor or disk space. Its log says which.
          runbook: docs/runbooks.md#a-repair-is-stuck
      - alert: SluiceVolumeLow
        expr: sluice_volume_low == 1
        for: 1m
        labels: {severity: warning, finding: volume}
        annotations:
          summary: "A volume of {{ $labels.instance }} is down to its reserve."
          description: The member falls behind when the volume is full. Writes stop when too few voters have room.
          runbook: docs/runbooks.md#a-volume-is-nearly-full
      - alert: SluiceCompactingEarly
        expr: sluice_early_compaction_recent == 1
        for: 1m
        labels: {severity: warning, finding: early-compaction}
        annotations:
          summary: "{{ $labels.instance }} has compacted early, because the database was near its quota."
          description: Writes go on, but clients that needed the lost revisions must list again.
          runbook: docs/runbooks.md#history-is-compacted-early
      - alert: SluiceDefragPostponed
        expr: sluice_defrag_postponed == 1
        for: 15m
        labels: {severity: warning, finding: defrag}
        annotations:
          summary: "{{ $labels.instance }} lacks the disk space to defragment."
          description: --auto-defrag cannot shrink its database or clear a NOSPACE alarm.
          runbook: docs/runbooks.md#nospace
  # These fire for every finding that lasts, unless an alert of its own kind is pending or firing.
  - name: sluice-findings
    rules:
      - alert: SluiceWarning
        expr: >-
          sluice_condition == 1
          unless on (job, kind) label_replace(ALERTS{finding!=""}, "kind", "$1", "finding", "(.+)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports a warning of the kind {{ $labels.kind }}."
          description: sluice status describes it.
          runbook: "docs/runbooks.md#{{ $labels.runbook }}"
      - alert: SluiceProblem
        expr: >-
          sluice_condition == 2
          unless on (job, kind) label_replace(ALERTS{finding!=""}, "kind", "$1", "finding", "(.+)")
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports a problem of the kind {{ $labels.kind }}."
          description: sluice status describes it.
          runbook: "docs/runbooks.md#{{ $labels.runbook }}"
