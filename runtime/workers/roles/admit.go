package roles

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice/internal/text"
	"sluice/runtime/address"
	"sluice/runtime/workers/announce"
)

// NotAllAuto is the reason to wait beside etcd, an older release, or a member with another initial state.
const NotAllAuto = "not every voter runs with --initial-cluster-state=auto"

// Applicant is a member without data that asks to join.
type Applicant struct {
	ID       uint64
	Name     string
	PeerURLs []string
	Role     announce.Role // empty for a voter
	Replaces bool          // its peer URLs were a member's while it asked
}

// Applicants is the source of applications; see package join.
type Applicants interface {
	Pending() bool
	// Poll returns the applicants that are confirmed by a response from their peer URLs.
	Poll(ctx context.Context) []Applicant
	// Explain tells an applicant why it waits. An empty reason means that it need not.
	Explain(id uint64, reason, command string)
}

// ManualCommand returns the commands with which an operator admits a member in place of old, which may be 0.
func ManualCommand(old uint64, name string, urls []string) string {
	add := fmt.Sprintf("etcdctl member add %s --learner --peer-urls=%s",
		text.Quote(name), text.Quote(strings.Join(address.URLs(urls), ",")))
	if old == 0 {
		return add
	}
	return removeCommand(old) + " && " + add
}

func removeCommand(id uint64) string { return "etcdctl member remove " + text.Hex(id) }

// admission records a verdict for each applicant, and returns the most urgent change: the end of a replacement, then
// the start of one, then growth.
func (c *core) admission(o observation, health Health) (best decision, admitted Applicant) {
	urgency := 0
	for _, a := range o.applicants {
		d, rank := admit(o, health, a), 1
		if d.action == removeEmptied {
			rank = 2
		} else if a.Replaces {
			rank = 3
		}
		c.verdicts = append(c.verdicts, d)
		if d.action != "" && rank > urgency {
			best, urgency = d, rank
			admitted = a
		}
	}
	return best, admitted
}

// admit returns the next step for one applicant.
func admit(o observation, health Health, a Applicant) decision {
	wait := func(reason, command string) decision { return decision{member: a.ID, reason: reason, command: command} }
	urls := address.URLs(a.PeerURLs)
	old, listed := o.find(func(m observed) bool {
		return slices.ContainsFunc(address.URLs(m.urls), func(u string) bool { return slices.Contains(urls, u) })
	})
	namesake, taken := o.find(func(m observed) bool { return m.name == a.Name && m.ID != old.ID })
	other, manual := o.find(func(m observed) bool {
		return !m.Learner && m.ID != old.ID && m.Up() && (m.Status == nil || !m.Status.Auto)
	})
	byHand := ManualCommand(old.ID, a.Name, a.PeerURLs)
	switch {
	case listed && old.ID == a.ID: // it can join as it is
		return decision{}
	case listed && (old.Connected || old.Status != nil):
		return wait(fmt.Sprintf("member %x at its address is still connected", old.ID), "")
	case listed && !slices.Equal(address.URLs(old.urls), urls):
		return wait(fmt.Sprintf("its peer URLs differ from those of member %x", old.ID), byHand)
	case listed && !old.started && !a.Replaces: // the operator's consent must be on record before its entry is removed
		return decision{}
	case taken && namesake.Connected:
		return wait("a running member at another address has its name. Rename this one", "")
	case taken:
		return wait("a member at another address has its name. Rename this one, or remove the other if it is gone",
			removeCommand(namesake.ID))
	case manual:
		return wait(NotAllAuto+", such as "+other.name, byHand)
	case !listed && !a.Replaces:
		if reason := refuseGrowth(o, urls); reason != "" {
			return wait(reason, byHand)
		}
	}
	// A learner that would raise the quorum waits for all voters, so it must not hold up the removal of an emptied one.
	joiner, busy := o.find(observed.joining)
	switch {
	case listed && (old.Learner || busy && health.Voters%2 == 1):
	case busy:
		return wait("members join one at a time, and "+joiner.name+" is first", "")
	case o.learnersFull:
		return wait("the cluster has as many learners as --max-learners allows. Raise it on all members, "+
			"or remove a learner", "etcdctl member list")
	}
	if listed {
		return decision{action: removeEmptied, member: old.ID, reason: "its peer URL says that it has no data"}
	}
	return decision{action: addLearner, member: a.ID, reason: "a member without data has asked to join"}
}

// refuseGrowth says why the data must not go to the new address urls, or returns "".
func refuseGrowth(o observation, urls []string) string {
	if down, ok := o.find(func(m observed) bool { return !m.Learner && (m.Status == nil || !m.Live()) }); ok {
		return fmt.Sprintf("a cluster grows only while all voters are healthy, and %s (%x) is not", down.name, down.ID)
	}
	_, certificates := o.find(func(m observed) bool { return m.Status != nil && m.Status.ClientCertificates })
	plaintext := slices.ContainsFunc(urls, func(u string) bool {
		return !strings.HasPrefix(u, "https:") && !strings.HasPrefix(u, "unixs:")
	})
	if (o.authEnabled || certificates) && (!o.peersVerified || plaintext) {
		return "clients need a password or a certificate, so a new address needs a verified peer certificate, " +
			"or an operator's consent"
	}
	return ""
}

// joining reports whether m is a learner on its way to being promoted under --initial-cluster-state=auto.
func (m observed) joining() bool {
	return m.Learner && m.confirmed() && m.Status.Auto && m.Status.Role == announce.Voter && !m.lowOnSpace() &&
		!m.Status.CutOff
}

func (m observed) lowOnSpace() bool { return m.Status.Space != nil && m.Status.Space.Low }

func (o observation) find(match func(observed) bool) (observed, bool) {
	if i := slices.IndexFunc(o.members, match); i >= 0 {
		return o.members[i], true
	}
	return observed{}, false
}
