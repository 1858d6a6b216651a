package diagnoses

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/tests/testkit/traces"
	"sluice/tests/testkit/trials"
)

// diagnosis is a tool's result. The zero value says that it has found nothing.
type diagnosis struct {
	cause, member string
	otherEnd      string // of a link
	unsure        bool
}

func (a diagnosis) String() string {
	return strings.TrimSpace(a.cause + " " + a.member + " " + a.otherEnd)
}

// score judges a diagnosis.
type score string

const (
	right     score = "right"
	undecided score = "undecided"
	wrong     score = "WRONG" // and stated without doubt
)

// best returns the best score that a diagnosis gets for any of the right causes.
func best(causes []trials.Cause, judge func(trials.Cause) score) score {
	s := wrong
	for _, c := range causes {
		if next := judge(c); s == wrong || next == right {
			s = next
		}
	}
	return s
}

// score judges the diagnosis of the verdicts or the critical path.
func (p plan) score(tool string, causes []trials.Cause, a diagnosis) score {
	return best(causes, func(c trials.Cause) score {
		if tool == byPath {
			return p.scorePath(c, a)
		}
		return scoreCause(c, a)
	})
}

func isHealthy(causes []trials.Cause) bool {
	return causes[0].Name == trials.Healthy && !causes[0].Vague
}

func scoreCause(c trials.Cause, a diagnosis) score {
	if c.Name == silentMember && a.cause == cause.Unknown && slices.Contains(c.Members, a.member) {
		a.cause = silentMember
	}
	nothing := a.cause == "" || a.cause == "clients" || a.cause == "idle"
	switch {
	case c.Name == trials.Healthy && nothing && c.Vague:
		return undecided
	case c.Name == trials.Healthy && nothing:
		return right
	case a.unsure || a.cause == "" || a.cause == cause.Unknown:
		return undecided
	case a.cause != c.Name:
		return wrong
	case c.Anywhere, slices.Contains(c.Members, a.member), slices.Contains(c.Members, a.otherEnd):
		return right
	case a.member == "":
		return undecided
	}
	return wrong
}

// votes is the time of the slow requests, by their diagnoses.
type votes map[diagnosis]time.Duration

// winner returns the commonest named cause with its commonest member. There is none if its time is at most least, or a
// quarter of the total.
func (v votes) winner(least time.Duration) diagnosis {
	byCause, total, most := map[string]time.Duration{}, time.Duration(0), time.Duration(0)
	for a, took := range v {
		total += took
		if a.cause != cause.Unknown {
			byCause[a.cause] += took
			most = max(most, byCause[a.cause])
		}
	}
	if most <= max(least, total/4) {
		return diagnosis{}
	}
	return slices.MaxFunc(slices.Collect(maps.Keys(v)), func(a, b diagnosis) int {
		return slices.Compare([]time.Duration{byCause[a.cause], v[a]}, []time.Duration{byCause[b.cause], v[b]})
	})
}

// rightShare returns the share of the time whose requests have a right diagnosis.
func (p plan) rightShare(tool string, causes []trials.Cause, v votes) float64 {
	var good, all time.Duration
	for a, took := range v {
		all += took
		if p.score(tool, causes, a) == right {
			good += took
		}
	}
	return float64(good) / float64(max(all, 1))
}

// isEtcd reports whether the member with this name runs etcd.
func (p plan) isEtcd(member string) bool {
	return slices.ContainsFunc(p.etcd, func(i int) bool { return name(i) == member })
}

// ofLoad reports whether clients expect a prompt response from a method.
func ofLoad(method string) bool {
	return strings.Contains(method, "/") && !strings.Contains(method, ".Maintenance/") &&
		!strings.HasSuffix(method, "/Observe")
}

// addVerdicts counts the slow requests in a member's log.
func (p plan) addVerdicts(v votes, member string, log []byte, since time.Time) {
	for line := range bytes.Lines(log) {
		var r struct {
			Msg, Method, Took, Cause, Blame, Where string
			TS                                     time.Time
		}
		if json.Unmarshal(line, &r) == nil && r.Msg == "slow request" && ofLoad(r.Method) && r.TS.After(since) {
			took, _ := time.ParseDuration(r.Took) // a line without one counts for nothing
			a := diagnosis{cause: cmp.Or(r.Cause, cause.Of(r.Blame)), member: r.Where}
			switch {
			case a.cause == cause.Network:
				a.otherEnd = member
			case a.cause == cause.Unknown && p.isEtcd(a.member):
				a.cause = silentMember
			}
			v[a] += took
		}
	}
}

// pathDiagnosis reads a trace as the manual says: it follows the critical path to its longest part. The diagnosis's
// cause is the kind of that span.
func pathDiagnosis(t traces.Trace) diagnosis {
	type place struct{ member, span string }
	path, times := t.CriticalPath(), map[place]time.Duration{}
	var at place
	for _, s := range t {
		p := place{s.Member, s.Name}
		times[p] += path[s.ID]
		if times[p] > times[at] {
			at = p
		}
	}
	kind := at.span
	switch _, atGate := gates.Table[kind]; {
	case slices.Contains([]string{"forward", "replication", "quorum", "barrier", "round"}, kind):
		kind = cause.Network
	case slices.Contains([]string{"read", "reply", "apply", "commit", "password", gates.PasswordSlots}, kind):
		kind = cause.CPU
	case kind == gates.SealedBuffers:
		kind = cause.Disk
	case atGate, kind == "persist-wait":
		kind = cause.Setting
	case cause.Of(kind) != cause.Unknown:
		kind = cause.Of(kind)
	}
	return diagnosis{cause: kind, member: at.member}
}

// scorePath judges a result of pathDiagnosis.
func (p plan) scorePath(c trials.Cause, a diagnosis) score {
	onCulprit, between := c.Anywhere || slices.Contains(c.Members, a.member), a.cause == cause.Network
	matches := false
	switch {
	case c.Name == cause.Network, c.Name == silentMember:
		matches = between
	case c.Name == cause.Pause, p.fault == starvation:
		matches = onCulprit || between
	case c.Name == cause.Disk, c.Name == cause.Job: // a read's catch-up is its wait for the member's writes
		matches = onCulprit && (a.cause == cause.Disk || a.cause == "catchup")
	default:
		matches = onCulprit && a.cause == c.Name
	}
	switch {
	case matches:
		return right
	case slices.Contains([]string{cause.Network, cause.Disk, cause.CPU, cause.Setting}, a.cause):
		return wrong
	}
	return undecided
}
