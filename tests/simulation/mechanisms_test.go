package simulation

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// mechanism is something that a member does by itself. Its evidence is part of a line in its log, or of a counter's
// name and labels in /metrics.
type mechanism struct{ name, evidence string }

const countHandovers, countLinkHandovers = "handover by a slow leader", "handover for a broken link"

var mechanisms = []mechanism{
	{"fast failover", "peer is gone"},
	{"leadership transfer at a stop", "leadership transfer finished"},
	{countHandovers, "transferring leadership because this member is slow"},
	{countLinkHandovers, "because this member cannot reach a voter"},
	{"resignation", `"commit-delay"`},
	{"stepping down for a stalled disk", `sluice_leader_step_downs_total{reason="disk"}`},
	{"stepping down for a full volume", `sluice_leader_step_downs_total{reason="space"}`},
	{"repeated proposals", "sluice_proposals_repeated_total"},
	{"repeated read rounds", "waiting for ReadIndex response took too long"},
	{"group commit", `sluice_gate_held_total{gate="batch-persist-linger"}`},
	{"limit on unsynced entries", `sluice_gate_held_total{gate="raft-unsynced-bytes"}`},
	{"pacing of background work", `sluice_gate_held_total{gate="background-io"}`},
	{"lease checkpoints", `etcd_server_apply_duration_seconds_count{op="LeaseCheckpoint"`},
	{"lease expiry", "etcd_debugging_server_lease_expired_total"},
	{"catching up from the WAL (bytes)", "sluice_raft_log_reread_bytes_total"},
	{"snapshots to followers", "received and saved database snapshot"},
	{"resumed snapshot transfers", "resuming the transfer of a database snapshot"},
	{"purging the WAL", "\tpurged"},
	{"repair of a torn WAL", "repaired WAL"},
	{"comparison at a start", "this member has the same history as a majority"},
	{"scrub passes", "finished a scrub pass"},
	{"etcd's corruption checks", "finished peer corruption check"},
	{"fences", "fenced this member"},
	{"repair from a peer", "repaired the database"},
	{"founding with auto", "founding a cluster"},
	{"replacing an emptied member", `sluice_membership_changes_total{action="remove_emptied"}`},
	{"replacing a dead voter", `sluice_membership_changes_total{action="remove_dead"}`},
	{"promotion", `sluice_membership_changes_total{action="promote_learner"}`},
	{"serving without a quorum", "no quorum since the restart"},
	{"periodic compaction", "completed auto periodic compaction"},
	{"compaction near the quota", "compacting early"},
	{"defragmentation", "finished automatic defragmentation"},
	{"NOSPACE for the quota", "message exceeded backend quota"},
	{"NOSPACE for full volumes", "too few voters have free disk space"},
	{"the volume reserve", "volume is running out of space"},
	{"rules that refuse writes", `sluice_admission_refused_total{gate="share-bytes-per-second"}`},
	{"rules that delay reads", `sluice_gate_held_total{gate="share-read-bytes-per-second"}`},
	{"prefix quotas", "a write exceeds a prefix quota"},
	{"watchers that catch up", "sluice_watch_scans_total"},
	{"the archive (objects)", "sluice_archive_objects_total"},
	{"pruning the archive", "deleted expired log from the archive"},
	{"backups", "saved a scheduled backup"},
	{"explaining slow calls", "sluice_trace_kept_total"},
	{"exported spans", "sluice_trace_spans_exported_total"},
	{"sizing for a memory limit", `"snapshot-bytes"`},
	{"the incident history", "sluice_history_looks_total"},
}

// What the clients count. The first two are mechanisms too, which leave no other evidence.
const (
	countProgress  = "progress notifications"
	countRechecks  = "watches ended by a revocation"
	countCalls     = "clients: recorded calls"
	countEvents    = "clients: watch events"
	countRenewals  = "clients: lease renewals"
	countLosses    = "clients: leases lost to faults"
	countDependent = "clients: calls that depend on one through another member"
	countHolds     = "clients: holds of the lock"
	countRevoked   = "clients: revocations"
	countSnapshots = "clients: snapshots saved"
	countAgreed    = "clients: reads after going back to copies"
)

func (j *journal) countEvidence(text string, n int) {
	for _, m := range mechanisms {
		if strings.Contains(text, m.evidence) {
			j.count(m.name, n)
		}
	}
}

// evidenceCounter takes one line of the log at a time.
type evidenceCounter struct{ *journal }

func (c evidenceCounter) Write(line []byte) (int, error) {
	c.countEvidence(string(line), 1)
	return len(line), nil
}

// countedNames lists all that a report shows.
func countedNames() (names []string) {
	for _, m := range mechanisms {
		names = append(names, m.name)
	}
	return append(names, countProgress, countRechecks, countCalls, countEvents, countRenewals, countLosses, countHolds,
		countDependent, countRevoked, countSnapshots, countAgreed)
}

func mechanismReport(counts map[string]int) string {
	var b strings.Builder
	for _, name := range countedNames() {
		_, _ = fmt.Fprintf(&b, "%12d  %s\n", counts[name], name)
	}
	return b.String()
}

// scrapeRegularly counts what a node's metrics show. It misses what a process does in its last seconds.
func (s *sim) scrapeRegularly(ctx context.Context, n *node) {
	for sleep(ctx, 15*time.Second) {
		s.scrape(ctx, n)
	}
}

func (s *sim) scrape(ctx context.Context, n *node) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var before map[string]int
	s.locked(func() { before = n.counters })
	page, _ := s.office.host.Get(ctx, n.ClientURL+"/metrics", "") // a member that is down has nothing to add
	s.mu.Lock()
	defer s.mu.Unlock()
	for line := range bytes.Lines(page) {
		space := bytes.LastIndexByte(line, ' ')
		if space < 0 || line[0] == '#' || bytes.Contains(line, []byte("_bucket{")) {
			continue
		}
		value, _ := strconv.ParseFloat(string(bytes.TrimSpace(line[space:])), 64)
		if series := string(line[:space]); int(value) > before[series] {
			s.countEvidence(series, int(value)-before[series])
			before[series] = int(value)
		}
	}
}
