package statuspage

import (
	"cmp"
	"time"

	"sluice/internal/calls"
	"sluice/server/diagnosis/advice"
)

// Tuning is what a member reports for the advice and for sluice tune --cluster.
type Tuning struct {
	Instance string            `json:"instance"`           // identifies the process; see admin.Instance
	Settings map[string]string `json:"settings"`           // the numeric ones
	Ceilings map[string]int64  `json:"ceilings,omitempty"` // the largest values that fit the memory limit
	Totals   advice.Meters     `json:"totals"`             // since the member's start
	// Recent covers the seconds under load in the last minute, or since the last change of a setting.
	Recent advice.Meters `json:"recent"`
	// Calls covers the whole last minute. Members before 0.8.0 report neither it nor the next two.
	Calls *calls.Record      `json:"calls,omitempty"`
	Work  calls.Work         `json:"work,omitzero"`
	Acks  map[string]float64 `json:"acks_s,omitempty"` // by ID: see tracing.Tracer.FastestAcks
	// Traces are the exported calls that no later one has exceeded. Members up to 0.8.0 report none.
	Traces []calls.Trace `json:"traces,omitempty"`
	// Election is the member's latest of the last minute. Members up to 0.8.0 report none.
	Election calls.Election `json:"election,omitzero"`
	// Restarted is the uptime of a member that has restarted in the last minute. Members up to 0.9.0 do not report it.
	Restarted float64   `json:"restarted_s,omitempty"`
	Interval  *Interval `json:"interval,omitempty"` // only in a Look
	Process
}

// Process is the part of Tuning that is fixed while the member runs. An older member reports none of it.
type Process struct {
	DataDir string `json:"data_dir,omitempty"` // absolute
	Socket  string `json:"socket,omitempty"`   // the admin socket
	Tracing bool   `json:"tracing,omitempty"`  // spans are exported
	Jaeger  string `json:"jaeger,omitempty"`   // the URL of the web page that shows them, if it is known
}

// SettingsChanged makes the advice disregard what was measured under the previous settings.
func (p *Pipeline) SettingsChanged() { p.history.restart() }

func (p *Pipeline) tuning(request peerRequest) *Tuning {
	t := &Tuning{Settings: map[string]string{}, Calls: new(p.history.calls(historyMax))}
	t.Totals, t.Recent = p.history.report()
	if up := p.history.uptime(); p.cfg.Restarted && up < historyMax*sampleEvery {
		t.Restarted = up.Seconds()
	}
	if tracer := p.cfg.Tracer; tracer != nil {
		t.Work, t.Acks = tracer.HeaviestWork(), map[string]float64{}
		t.Traces, t.Election = p.exportedTraces(), tracer.LastElection()
		if !request.Keys {
			t.Work.Prefix = ""
		}
		for id, took := range tracer.FastestAcks() {
			t.Acks[hex(id)] = time.Duration(took).Seconds()
		}
	}
	if request.Window > 0 {
		t.Interval = p.interval(fromSeconds(request.Window))
	}
	if p.cfg.Instance != nil {
		t.Instance = p.cfg.Instance()
	}
	if p.cfg.Process != nil {
		t.Process = p.cfg.Process()
	}
	if p.cfg.Ceilings != nil {
		t.Ceilings = p.cfg.Ceilings()
	}
	if p.cfg.Settings != nil {
		for _, v := range p.cfg.Settings.List() {
			if v.Unit.Numeric() {
				t.Settings[v.Name] = v.Value
			}
		}
	}
	return t
}

// Report is the cluster's figures with the inputs of the advice, for sluice tune.
type Report struct {
	Cluster *Cluster           `json:"pipeline"`
	Tuning  map[string]*Tuning `json:"tuning"` // by member ID; without members that are unreachable, etcd or too old
}

// Advise judges the interval since an earlier report of the same cluster, or the last minute if since is the zero
// Report. The result has no command.
func (r Report) Advise(since Report) advice.Advice {
	a := advice.Advise(r.members(since), r.Cluster.Leader != "").WithCapacity(r.Cluster.Findings)
	a.SlowestTrace = r.slowestTrace(since)
	return a
}

func (r Report) members(since Report) []advice.Member {
	members := make([]advice.Member, len(r.Cluster.Members))
	for i, m := range r.Cluster.Members {
		members[i] = advice.Member{
			Name: cmp.Or(m.Name, m.ID), Leader: m.ID == r.Cluster.Leader, ID: m.ID, ClientURL: m.ClientURL, Learner: m.Learner,
			Etcd: m.Reach == Foreign,
		}
		if leader := r.Tuning[r.Cluster.Leader]; leader != nil {
			members[i].Ack = leader.Acks[m.ID]
		}
		if m.Figures != nil {
			members[i].Host, members[i].User = mainSender(m.Figures.Clients)
		}
		t := r.Tuning[m.ID]
		if t == nil || t.Calls == nil {
			continue
		}
		members[i].Settings, members[i].Ceilings, members[i].Meters = t.Settings, t.Ceilings, &t.Recent
		members[i].Tracing, members[i].Calls, members[i].Work = t.Tracing, t.Calls, t.Work
		members[i].Election, members[i].Restarted = t.Election, t.Restarted
		if before := since.Tuning[m.ID]; before != nil && before.Instance == t.Instance { // else it has restarted
			members[i].Meters, members[i].Restarted = new(t.Totals.Sub(before.Totals)), 0
			members[i].Calls = &members[i].Meters.Calls
			if t.Election.Age > members[i].Meters.Seconds {
				members[i].Election = calls.Election{}
			}
		}
	}
	return members
}

// mainSender returns the client that has sent two thirds of the bytes, if there is one.
func mainSender(clients []Client) (host, user string) {
	var all uint64
	for _, c := range clients {
		all += c.Received
	}
	for _, c := range clients {
		if 3*c.Received > 2*all {
			return c.Host, c.User
		}
	}
	return "", ""
}

// WithCommands returns a with the commands that make its change. If sluice tune with clusterFlags reaches every member,
// that is one command. Otherwise each member gets a command to run on its own machine.
func (r Report) WithCommands(a advice.Advice, clusterFlags []string, reaches func(*Tuning) bool) advice.Advice {
	var members []advice.Location
	all := true
	for _, m := range r.Cluster.Members {
		if t := r.Tuning[m.ID]; t != nil {
			members = append(members, advice.Location{Name: cmp.Or(m.Name, m.ID), DataDir: t.DataDir})
			all = all && reaches(t)
		}
	}
	a = a.WithCommand(clusterFlags)
	if all {
		return a
	}
	return a.WithSteps(members)
}

// pageAdvice returns the advice for the last minute, with commands.
func (p *Pipeline) pageAdvice(r Report) advice.Advice {
	reaches := func(t *Tuning) bool { return p.cfg.Reaches == nil || p.cfg.Reaches(t) }
	return r.WithCommands(r.Advise(Report{}), p.tuneFlags(), reaches)
}

func (p *Pipeline) tuneFlags() []string {
	if p.cfg.TuneFlags == nil {
		return nil
	}
	return p.cfg.TuneFlags()
}
