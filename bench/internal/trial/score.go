package trial

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice/internal/cause"
	"sluice/internal/gates"
	"sluice/internal/testkit/traces"
	"sluice/server/tune"
)

// answer is a tool's diagnosis. The zero value says that it has found nothing.
type answer struct {
	cause, member string
	otherEnd      string // of a link
	unsure        bool
}

func (a answer) String() string {
	return strings.TrimSpace(a.cause + " " + a.member + " " + a.otherEnd)
}

// score judges an answer.
type score string

const (
	right     score = "right"
	undecided score = "undecided"
	wrong     score = "WRONG" // and stated without doubt
)

func (p plan) score(tool string, a answer) score {
	culprits := p.culprits()
	switch {
	case p.fault == none && (a.cause == "" || a.cause == "clients" || a.cause == "idle"):
		return right
	case a.unsure || a.cause == "" || a.cause == cause.Unknown:
		return undecided
	case p.fault == none && a.cause == cause.CPU && (p.saturating || tool != byAdvice):
		return right // the members and the load share the cores, and nothing else can delay a request
	case a.cause != causes[p.fault]:
		return wrong
	case p.fault != slowDisk && len(culprits) == p.members,
		slices.Contains(culprits, a.member), slices.Contains(culprits, a.otherEnd):
		return right
	case a.member == "":
		return undecided
	}
	return wrong
}

var memberName = regexp.MustCompile(`\bm\d\b`)

// adviceAnswer reads the members from the text, as a person does and as older versions require.
func (p plan) adviceAnswer(advice tune.Advice) answer {
	a, words := answer{cause: string(advice.Bottleneck), unsure: advice.Unsure}, advice.Summary
	if a.cause == cause.Setting {
		if words += " " + strings.Join(advice.Evidence, " "); !strings.HasPrefix(p.limit, advice.Setting+"=") {
			a.cause += " " + advice.Setting
		}
	}
	names := append(memberName.FindAllString(words, 2), "", "")
	if a.member = names[0]; a.cause == cause.Network {
		a.otherEnd = names[1]
	}
	return a
}

// votes is the time of the slow requests, by their answers.
type votes map[answer]time.Duration

// winner returns the commonest named cause with its commonest member. There is none if its time is at most least, or a
// quarter of the total.
func (v votes) winner(least time.Duration) answer {
	byCause, total, most := map[string]time.Duration{}, time.Duration(0), time.Duration(0)
	for a, took := range v {
		if total += took; a.cause != cause.Unknown {
			byCause[a.cause] += took
			most = max(most, byCause[a.cause])
		}
	}
	if most <= max(least, total/4) {
		return answer{}
	}
	return slices.MaxFunc(slices.Collect(maps.Keys(v)), func(a, b answer) int {
		return slices.Compare([]time.Duration{byCause[a.cause], v[a]}, []time.Duration{byCause[b.cause], v[b]})
	})
}

// rightShare returns the share of the time whose requests have a right answer.
func (p plan) rightShare(tool string, v votes) float64 {
	var good, all time.Duration
	for a, took := range v {
		if all += took; p.score(tool, a) == right {
			good += took
		}
	}
	return float64(good) / float64(max(all, 1))
}

// verdict derives the cause from the blame for a version that names none.
func verdict(named, blame, where, called string) answer {
	a := answer{cause: cmp.Or(named, cause.Of(blame)), member: where}
	if a.cause == cause.Network {
		a.otherEnd = called
	}
	return a
}

// ofLoad reports whether a method is the load's or a flood's, and not that of a job.
func ofLoad(method string) bool {
	return strings.HasSuffix(method, "/Put") || strings.HasSuffix(method, "/Range")
}

// addVerdicts counts the slow requests in a member's log.
func (v votes) addVerdicts(member string, log []byte, since time.Time) {
	for line := range bytes.Lines(log) {
		var r struct {
			Msg, Method, Took, Cause, Blame, Where string
			TS                                     time.Time
		}
		if json.Unmarshal(line, &r) == nil && r.Msg == "slow request" && ofLoad(r.Method) && r.TS.After(since) {
			took, _ := time.ParseDuration(r.Took) // a line without one counts for nothing
			v[verdict(r.Cause, r.Blame, r.Where, member)] += took
		}
	}
}

// pathAnswer reads a trace as the manual says: it follows the critical path to its longest part.
func pathAnswer(t traces.Trace) answer {
	type place struct{ member, span string }
	path, times := t.CriticalPath(), map[place]time.Duration{}
	var at place
	for _, s := range t {
		p := place{s.Member, s.Name}
		if times[p] += path[s.ID]; times[p] > times[at] {
			at = p
		}
	}
	root, _ := t.Root()
	tags := root.Attributes
	tag := verdict(tags["sluice.cause"], tags["sluice.blame"], tags["sluice.where"], root.Member)
	spanless := slices.Contains([]string{cause.Pause, cause.CPU, cause.Job, cause.Watchers}, tag.cause)
	_, atGate := gates.Table[at.span]
	switch {
	case tags["sluice.cause"] == cause.Unknown, tag.cause == cause.Flood, spanless && tag.member == at.member:
		return tag
	case slices.Contains([]string{"forward", "replication", "quorum", "barrier", "round"}, at.span):
		if tag.cause == cause.Disk || tag.cause == cause.Job { // the path has missed that sync
			return answer{cause: cause.Network, member: at.member}
		}
		return tag
	case at.span == "catchup" && tag.member == at.member: // the write that a read waits for has its own trace
		return tag
	case atGate, at.span == "persist-wait":
		return answer{cause: cause.Setting, member: at.member}
	}
	return answer{cause: cause.Of(at.span), member: at.member}
}
