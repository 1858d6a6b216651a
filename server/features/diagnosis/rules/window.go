package rules

import (
	"time"

	"sluice/internal/calls"
	"sluice/internal/loads"
	"sluice/server/report"
	"sluice/server/report/counters"
)

// Member is what the causes read of one member, for the interval that they judge.
type Member struct {
	Name     string
	Leader   bool
	Meters   *counters.Counters // of the interval to judge; nil for a member that reports none
	Settings map[string]string  // current values, spelled as in sluice tune
	Ceilings map[string]int64   // the largest values that fit the member's memory limit
	Tracing  bool               // it exports spans

	ID, ClientURL string
	Learner       bool
	Host, User    string // of the client that has sent it nearly all bytes, if one has

	Calls *calls.Record // which can reach back further than Meters; nil for a member that keeps none
	loads.Standouts
	Election  calls.Election
	Restarted float64 // its uptime, if it has restarted within the interval; otherwise 0
	Etcd      bool
	Ack       float64 // the least time in which it has lately acknowledged an entry; 0 if that is unknown
}

// membersOf selects the interval of Advise.
func membersOf(r, since report.Report) []Member {
	members := make([]Member, len(r.Cluster.Members))
	for i, shown := range r.Cluster.Members {
		m := &members[i]
		*m = Member{
			Name: shown.Title(), Leader: shown.ID == r.Cluster.Leader, ID: shown.ID, ClientURL: shown.ClientURL,
			Learner: shown.Learner, Etcd: shown.Reach == report.Foreign,
		}
		if leader := r.Tuning[r.Cluster.Leader]; leader != nil {
			m.Ack = leader.Acks[m.ID]
		}
		if shown.Figures != nil {
			m.Host, m.User = mainSender(shown.Figures.Clients)
		}
		t := r.Tuning[m.ID]
		if t == nil || t.Calls == nil {
			continue
		}
		m.Settings, m.Ceilings, m.Meters, m.Tracing = t.Settings, t.Ceilings, &t.Recent, t.Tracing
		m.Calls, m.Standouts, m.Election, m.Restarted = t.Calls, t.Standouts, t.Election, t.Restarted
		if before := since.Tuning[m.ID]; before != nil && before.Instance == t.Instance { // else it has restarted
			m.Meters, m.Restarted = t.Totals.Sub(&before.Totals), 0
			m.Calls = &m.Meters.Calls
			if t.Election.Age > m.Meters.Seconds {
				m.Election = calls.Election{}
			}
		}
	}
	return members
}

// mainSender returns the client that has sent two thirds of the bytes, if there is one.
func mainSender(clients []report.Client) (host, name string) {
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

// slowestTrace returns the slowest exported trace of the interval that Advise judges, or nil.
func slowestTrace(r, since report.Report) (slowest *calls.Trace) {
	for _, m := range r.Cluster.Members {
		now := r.Tuning[m.ID]
		if now == nil {
			continue
		}
		ageMax := time.Minute.Seconds()
		if before := since.Tuning[m.ID]; before != nil && before.Instance == now.Instance {
			ageMax = now.Totals.Seconds - before.Totals.Seconds
		}
		for _, t := range now.Traces {
			if t.Age <= ageMax && (slowest == nil || t.Seconds > slowest.Seconds) {
				t.Member, t.URL = m.Title(), now.TraceURL(t.ID)
				slowest = &t
			}
		}
	}
	return slowest
}
