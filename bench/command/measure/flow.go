package measure

import (
	"fmt"

	"sluice/bench/process"
	"sluice/runtime/settings"
)

const (
	cpuSeconds = "process_cpu_seconds_total"
	walFsyncs  = "etcd_disk_wal_fsync_duration_seconds"
)

// readings are the samples of one scrape, by name and labels.
type readings map[string]float64

// since returns how much each sample has grown.
func (r readings) since(before readings) readings {
	diff := readings{}
	for name, v := range r {
		diff[name] = v - before[name]
	}
	return diff
}

// Flow is where the time of a run went on one member, according to its metrics.
type Flow struct {
	Member    string
	Leading   bool
	Stages    []StageFlow
	Mailboxes []MailboxFlow
	Gates     []GateFlow `json:",omitempty"`
	Fsync     float64    // of the log: mean, microseconds
}

// StageFlow is the work of one stage.
type StageFlow struct {
	Name           string
	Batches, Items float64
	Service        float64 // microseconds per batch
	Busy           float64 // seconds
}

// MailboxFlow is the waiting in one mailbox.
type MailboxFlow struct {
	Name               string
	Messages, Receives float64
	Wait               float64 // microseconds per message
	Blocked, Rejected  float64
	Settings           []string `json:",omitempty"` // that size it, as NAME=VALUE
}

// GateFlow is the waiting at one limit, such as flight-bytes.
type GateFlow struct {
	Name   string
	Held   float64 // requests, entries or messages that had to wait
	Wait   float64 // microseconds per wait
	Closed float64 // seconds during which anything waited
}

// stageNames are the stages in the order of a write.
func stageNames() []string {
	return []string{"propose", "replicate", "persist", "apply", "backend", "watch", "expire"}
}

// flowOf reads what has changed since the run began; now is the reading at its end. What did nothing is left out.
func flowOf(member string, now, diff readings) Flow {
	mean := func(family, label string) float64 {
		return 1e6 * diff[family+"_sum"+label] / max(1, diff[family+"_count"+label])
	}
	f := Flow{Member: member, Leading: now["etcd_server_is_leader"] == 1}
	for _, name := range stageNames() {
		label := fmt.Sprintf("{stage=%q}", name)
		if n := diff["sluice_stage_service_seconds_count"+label]; n > 0 {
			f.Stages = append(f.Stages, StageFlow{
				Name: name, Batches: n, Items: diff["sluice_stage_batch_size_sum"+label],
				Service: mean("sluice_stage_service_seconds", label),
				Busy:    diff["sluice_stage_service_seconds_sum"+label],
			})
		}
	}
	for _, name := range mailboxNames(diff) {
		label := fmt.Sprintf("{mailbox=%q}", name)
		if n := diff["sluice_mailbox_received_total"+label]; n > 0 {
			f.Mailboxes = append(f.Mailboxes, MailboxFlow{
				Name: name, Messages: n, Receives: diff["sluice_mailbox_batches_total"+label],
				Wait:     mean("sluice_mailbox_wait_seconds", label),
				Blocked:  diff["sluice_mailbox_blocked_sends_total"+label],
				Rejected: diff["sluice_mailbox_rejected_total"+label],
				Settings: mailboxSettings(name, now),
			})
		}
	}
	for _, name := range process.LabelValues(diff, "sluice_gate_held_total{gate=%q}") {
		label := fmt.Sprintf("{gate=%q}", name)
		if n := diff["sluice_gate_held_total"+label]; n > 0 {
			f.Gates = append(f.Gates, GateFlow{
				Name: name, Held: n, Wait: 1e6 * diff["sluice_gate_wait_seconds_total"+label] / n,
				Closed: diff["sluice_gate_closed_seconds_total"+label],
			})
		}
	}
	f.Fsync = mean(walFsyncs, "")
	return f
}

// mailboxNames returns the pipeline's mailboxes in a scrape, sorted. Those outside it have no wait histogram.
func mailboxNames(r readings) []string {
	return process.LabelValues(r, "sluice_mailbox_wait_seconds_count{mailbox=%q}")
}

// mailboxSettings returns the settings that size a mailbox, as NAME=VALUE.
func mailboxSettings(mailbox string, r readings) (all []string) {
	pattern := fmt.Sprintf("sluice_mailbox_setting{mailbox=%q,setting=%%q}", mailbox)
	for _, name := range process.LabelValues(r, pattern) {
		spec, _ := settings.Lookup(name)
		all = append(all, name+"="+spec.Type.Format(int64(r[fmt.Sprintf(pattern, name)])))
	}
	return all
}

// wait is the mean wait in a mailbox, 0 if nothing came through it.
func (f Flow) wait(name string) float64 {
	for _, m := range f.Mailboxes {
		if m.Name == name {
			return m.Wait
		}
	}
	return 0
}

// service is the mean work on a batch of a stage, 0 if there was none.
func (f Flow) service(name string) float64 {
	for _, s := range f.Stages {
		if s.Name == name {
			return s.Service
		}
	}
	return 0
}

// leader returns the flow of the member that led at the end of the run, or else that of the first member.
func (r Run) leader() Flow {
	for _, f := range r.Members {
		if f.Leading {
			return f
		}
	}
	if len(r.Members) > 0 {
		return r.Members[0]
	}
	return Flow{}
}

func (f Flow) role() string {
	if f.Leading {
		return "leader"
	}
	return "follower"
}
