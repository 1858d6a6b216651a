package report

import (
	"net/url"

	"sluice/internal/calls"
	"sluice/internal/event"
	"sluice/internal/loads"
	"sluice/internal/steps"
	"sluice/server/report/counters"
	"sluice/tracing/metrics"
	"sluice/tracing/tracer"
)

// Tuning is what a member reports for the advice, the history and sluice tune --cluster. Unless it has a Minute, it
// covers the last minute.
type Tuning struct {
	Instance string            `json:"instance"`           // identifies the process; see admin.Instance
	Settings map[string]string `json:"settings"`           // the numeric ones
	Ceilings map[string]int64  `json:"ceilings,omitempty"` // the largest values that fit the memory limit
	Totals   counters.Counters `json:"totals"`             // since the member's start
	// Recent covers the seconds under load, since the last change of a setting or the leader.
	Recent counters.Counters `json:"recent"`
	Calls  *calls.Record     `json:"calls,omitempty"`
	loads.Standouts
	Acks map[string]float64 `json:"acks_s,omitempty"` // by ID: see tracer.Tracer.FastestAcks
	// Traces are the exported calls that no later one has exceeded.
	Traces   []calls.Trace  `json:"traces,omitempty"`
	Election calls.Election `json:"election,omitzero"`
	// Restarted is the uptime of a member that has restarted in that time.
	Restarted float64 `json:"restarted_s,omitempty"`
	Minute    *Minute `json:"minute,omitempty"`
	Process
}

// Minute is a member's own account of one minute of the clock, or of the part that has passed. It names key prefixes.
type Minute struct {
	Run int64 `json:"run"` // identifies one run of the member
	// Whole says that this run has counted the minute from its start.
	Whole     bool              `json:"whole,omitempty"`
	Counters  counters.Counters `json:"counters"`
	Load      steps.Load        `json:"load"`
	Latencies metrics.Histogram `json:"latencies"`
	Rates     loads.Report      `json:"rates"`
	Slowest   []tracer.Record   `json:"slowest,omitempty"`
	Events    []event.Event     `json:"events,omitempty"`
}

// Process is the part of Tuning that is fixed while the member runs.
type Process struct {
	DataDir string `json:"data_dir,omitempty"` // absolute
	Socket  string `json:"socket,omitempty"`   // the admin socket
	Tracing bool   `json:"tracing,omitempty"`  // spans are exported
	Jaeger  string `json:"jaeger,omitempty"`   // the URL of the web page that shows them, if it is known
}

// TraceURL returns the address of a trace's page, or "" unless Jaeger is a web address.
func (p Process) TraceURL(id string) string {
	u, err := url.Parse(p.Jaeger)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return ""
	}
	u.User = nil
	return u.JoinPath("trace", id).String()
}

// Report is the cluster's figures with the members' counters.
type Report struct {
	Cluster *Cluster           `json:"pipeline"`
	Tuning  map[string]*Tuning `json:"tuning"` // by member ID; without members that are unreachable or run etcd
}

// WithoutKeys returns r with a copy of its Tuning that names no key. The Cluster is shared.
func (r Report) WithoutKeys() Report {
	tuning := make(map[string]*Tuning, len(r.Tuning))
	for id, t := range r.Tuning {
		tuning[id] = new(*t)
		tuning[id].Standouts, tuning[id].Minute = t.WithoutKeys(), nil
	}
	return Report{Cluster: r.Cluster, Tuning: tuning}
}

// WithCommands returns a with the commands that make its change. If sluice tune with clusterFlags reaches every member,
// that is one command. Otherwise each member gets a command to run on its own machine.
func (r Report) WithCommands(a Advice, clusterFlags []string, reaches func(*Tuning) bool) Advice {
	var members []Location
	all := true
	for _, m := range r.Cluster.Members {
		if t := r.Tuning[m.ID]; t != nil {
			members = append(members, Location{Name: m.Title(), DataDir: t.DataDir})
			all = all && reaches(t)
		}
	}
	a = a.WithCommand(clusterFlags)
	if all {
		return a
	}
	return a.WithSteps(members)
}
