package roles

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice/runtime/workers/announce"
)

func machine(n uint64) (name string, urls []string) {
	return fmt.Sprint("m", n), []string{fmt.Sprintf("https://m%d:2380", n)}
}

// autoScene has the applicants at the given machines, whose IDs are 10 higher. A member at such a machine is gone.
func autoScene(voters int, learners []announce.Role, applicants ...uint64) *scene {
	s := newScene(Policy{Auto: true, ReplaceDeadAfter: 1000 * election}, voters, learners...)
	for i := range s.o.members {
		m := &s.o.members[i]
		m.name, m.urls = machine(m.ID)
		m.Status.Auto = true
	}
	for _, n := range applicants {
		a := Applicant{ID: 10 + n, Replaces: int(n) <= len(s.o.members)}
		a.Name, a.PeerURLs = machine(n)
		if a.Replaces {
			s.kill(n)
		}
		s.o.applicants = append(s.o.applicants, a)
	}
	return s
}

// settle carries out all changes, and lists them and the remaining reasons to wait.
func (s *scene) settle() string {
	var steps []string
	for range 100 {
		s.o.now += election
		for i, m := range s.o.members {
			if m.Status != nil {
				s.o.members[i].match, m.Status.Applied = s.o.committed, s.o.committed
			}
		}
		d := s.core.step(s.o)
		s.o.members = slices.Clone(s.o.members)
		switch d.action {
		case "":
			continue
		case removeEmptied:
			s.o.members = slices.DeleteFunc(s.o.members, func(m observed) bool { return m.ID == d.member })
		case addLearner:
			m := observed{started: true, Peer: Peer{d.member, true, true, &announce.Status{Role: announce.Voter, Auto: true}}}
			m.name, m.urls = machine(d.member - 10)
			s.o.members = append(s.o.members, m)
			s.o.applicants = slices.DeleteFunc(s.o.applicants, func(a Applicant) bool { return a.ID == d.member })
		default:
			s.member(d.member).Learner = false
		}
		verb, _, _ := strings.Cut(string(d.action), "_")
		steps = append(steps, fmt.Sprint(verb, " ", d.member))
	}
	for _, d := range s.core.verdicts {
		steps = append(steps, d.reason)
	}
	return strings.Join(steps, ", ")
}

func TestApplicantsAreAdmittedOneAtATime(t *testing.T) {
	for want, s := range map[string]*scene{
		"add 12, promote 12, add 13, promote 13":                     autoScene(1, nil, 2, 3),
		"remove 4, add 14, promote 14, remove 5, add 15, promote 15": autoScene(5, nil, 4, 5),
		"remove 3, add 13, promote 13, add 14, promote 14":           autoScene(3, nil, 4, 3),
		"remove 3, promote 4, add 13, promote 13":                    autoScene(3, []announce.Role{announce.Voter}, 3),
		"remove 3, add 13, promote 13":                               autoScene(3, []announce.Role{announce.Standby}, 3),
		"":                                                           autoScene(3, nil, 2, 3),
	} {
		if got := s.settle(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestApplicantIsToldWhyNothingChanges(t *testing.T) {
	for want, row := range map[string]struct {
		at     uint64
		change func(*scene)
	}{
		"member 3 at its address":     {3, func(s *scene) { s.member(3).Connected = true }},
		"its peer URLs differ":        {3, func(s *scene) { s.member(3).urls = append(s.member(3).urls, "https://b:1") }},
		"the cluster has as many":     {3, func(s *scene) { s.o.learnersFull = true }},
		"not every voter":             {3, func(s *scene) { s.member(2).Status = nil }},
		"a running member at another": {4, func(s *scene) { s.member(2).name = "m4" }},
		"a cluster grows only":        {4, func(s *scene) { s.member(2).Status.Fenced = true }},
		"clients need a password ":    {4, func(s *scene) { s.member(2).Status.ClientCertificates = true }},
		"clients need a password": {4, func(s *scene) {
			s.o.authEnabled, s.o.peersVerified, s.o.applicants[0].PeerURLs = true, true, []string{"http://m4:2380"}
		}},
	} {
		s := autoScene(3, nil, row.at)
		row.change(s)
		if got := s.settle(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEmptiedVoterStaysWhileTheQuorumNeedsAFencedOne(t *testing.T) {
	s := autoScene(3, nil, 3)
	s.member(2).Status.Fenced = true
	if got := s.settle(); got != "" {
		t.Errorf("got %q", got)
	}
}
