package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/features/diagnosis/statuspage"
	"sluice/server/report"
	"sluice/tests/simulation/cluster"
)

// This file compares the incident history with what has really happened.

const (
	// lingerMax is how long the effects of a fault can show after its member serves again.
	lingerMax = 15 * time.Second
	// recordedWithin is how long a member must live to store a failed call.
	recordedWithin = 20 * time.Second
	// countIncidents and countOutages count the minutes that were checked.
	countIncidents, countOutages = "minutes of incidents checked", "failed probes found in the history"
)

// ledger is what the history should agree with. sim.mu guards it.
type ledger struct {
	faulty  map[memberMinute]bool
	outages []outage
	seen    []*node // at the last note
}

type memberMinute struct {
	name   string
	minute int64
}

// outage is a probe that a running member has failed.
type outage struct {
	node *node
	at   time.Time
	err  error
}

// keepLedger notes the faults from now on. Members can crash while they found the cluster.
func (s *sim) keepLedger() {
	s.ledger.faulty = map[memberMinute]bool{}
	go func() {
		for range time.Tick(probeInterval) {
			s.locked(s.noteFaulty)
		}
	}()
}

// noteFaulty records which members have a fault now, or are at one end of a link that has one.
func (s *sim) noteFaulty() {
	for _, n := range s.nodes {
		if s.ledger.seen != nil && !slices.Contains(s.ledger.seen, n) { // a new member has been absent since the cluster added it
			for _, at := range []time.Time{time.Now().Add(-lingerMax), time.Now()} {
				s.ledger.faulty[memberMinute{n.Name, at.Unix() / 60}] = true
			}
		}
		if !n.healthy() && n.voter || n.troubles > 0 || n.exemptions > 0 || n.leaving || n.suspect || n.process == nil ||
			time.Since(n.troubledAt) < outageMax {
			for _, at := range []time.Time{time.Now(), time.Now().Add(lingerMax)} {
				s.ledger.faulty[memberMinute{n.Name, at.Unix() / 60}] = true
			}
		}
	}
	s.ledger.seen = slices.Clone(s.nodes)
}

// servingProcess returns the process of n if that accepts clients, and otherwise nil.
func (s *sim) servingProcess(n *node) (p *cluster.Process) {
	s.locked(func() { p = n.process })
	if p == nil {
		return nil
	}
	select {
	case <-p.Ready():
		return p
	default:
		return nil
	}
}

// noteProbe records the failure of a probe that began while p was serving, if p lives long enough to store it.
func (s *sim) noteProbe(n *node, p *cluster.Process, err error) {
	code, at := status.Code(err), time.Now()
	if p == nil || code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.ResourceExhausted {
		return
	}
	time.AfterFunc(recordedWithin, func() {
		s.locked(func() {
			if n.process == p && n.heldBy == 0 {
				s.ledger.outages = append(s.ledger.outages, outage{n, at, err})
			}
		})
	})
}

// forgetOutages drops those of a member whose history has gone with its directory.
func (s *sim) forgetOutages(n *node) {
	s.locked(func() {
		s.ledger.outages = slices.DeleteFunc(s.ledger.outages, func(o outage) bool { return o.node == n })
	})
}

// checkIncidents fails the run if the history blames a member or a client without a fault, or misses an outage.
func (s *sim) checkIncidents() {
	var history incidents.Timeline
	s.insist("read the history", func(ctx context.Context) error {
		n := s.office.anyNode()
		_, _ = s.office.to(n).put(ctx, "k", "") // renews the token if necessary
		page, err := s.office.host.Get(ctx, n.ClientURL+statuspage.IncidentsPath+"?since=5h", s.office.currentToken())
		history = incidents.Timeline{}
		if err == nil {
			err = json.Unmarshal(page, &history)
		}
		if err == nil && history.Missing != nil {
			err = fmt.Errorf("%v gave none", history.Missing)
		}
		return err
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	troubled := map[int64]bool{}
	for _, p := range history.Points {
		if p.Trouble != nil {
			s.note("the history has at %s: %+v", s.at(p.At), *p.Trouble)
			troubled[p.At.Unix()/60] = true
			s.count(countIncidents, 1)
			s.checkBlame(p.At, *p.Trouble)
		}
	}
	for _, o := range s.ledger.outages {
		if o.node.retired { // see forgetOutages
			continue
		}
		// A member cuts its minutes at its next reading, and a paused one sees a call only afterwards.
		if !troubled[o.at.Add(-2*time.Second).Unix()/60] && !troubled[o.at.Add(time.Second).Unix()/60] {
			s.fail(truthful, "%s has failed a call at %s, but no incident covers that: %v", o.node, s.at(o.at), o.err)
		}
		s.count(countOutages, 1)
	}
}

func (s *sim) checkBlame(minute time.Time, t report.Trouble) {
	if host, _, _ := strings.Cut(t.Client[strings.LastIndex(t.Client, " ")+1:], ":"); t.Blamed && !slices.Contains(s.heavy, host) {
		s.fail(truthful, "the minute at %s blames the client %s: %s", s.at(minute), t.Client, t.Text)
	}
	innocent := slices.DeleteFunc(slices.Clone(t.Members), func(name string) bool {
		return !slices.Contains(s.names, name) || s.ledger.faulty[memberMinute{name, minute.Unix() / 60}] // a member has no name until it starts
	})
	switch {
	case len(innocent) == 0, t.Rank == report.Standing: // such as an early compaction, which accuses nobody
	case t.Cause == cause.Disk && s.commit > 0 && s.commit >= s.delay, t.Cause == cause.Network && s.delay >= time.Millisecond:
		// All disks or links of this world are slow.
	case (t.Cause == cause.Network || t.Cause == string(condition.Link)) && len(innocent) < len(t.Members):
		// A link has two ends.
	case t.Cause == cause.Setting, t.Cause == cause.Flood: // the member has only the limit, or receives the flood
	case t.Cause == cause.CPU: // the members read the counters of the real machine, whose load the ledger does not know
	default:
		s.fail(truthful, "the minute at %s blames %v, which had no fault: %s", s.at(minute), innocent, t.Text)
	}
}
