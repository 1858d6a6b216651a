package propose

import "sluice/mailbox"

// hold is the reason why a lane's requests are waiting.
type hold int

const (
	notHeld hold = iota
	heldWithoutLeader
	heldByBacklog
	heldByFlight
	heldByBatchCount
	heldByBatchBytes
	holds // the number of reasons
)

// gateMeters measure the limits that make requests wait. The loop writes them, but for slots, which callers write.
type gateMeters struct {
	lanes [holds]mailbox.Gate
	conf  mailbox.Gate
	slots mailbox.Gate
}

// Gates returns the limits of this stage that can make requests wait, apart from its mailboxes, by name.
func (s *Stage) Gates() map[string]*mailbox.Gate {
	return map[string]*mailbox.Gate{
		"no-leader":              &s.gates.lanes[heldWithoutLeader],
		"raft-uncommitted-bytes": &s.gates.lanes[heldByBacklog],
		"flight-bytes":           &s.gates.lanes[heldByFlight],
		"batch-propose":          &s.gates.lanes[heldByBatchCount],
		"batch-propose-bytes":    &s.gates.lanes[heldByBatchBytes],
		"membership-change":      &s.gates.conf,
		"pending-requests":       &s.gates.slots,
	}
}

// holding returns the reason why a lane is not being drained.
func (c *core) holding(l Lane) hold {
	switch {
	case c.standing.Leader == 0:
		return heldWithoutLeader
	case !c.open(l):
		return heldByBacklog
	case l == Client:
		return c.stopped
	}
	return notHeld
}

// meterGates charges all requests of a held lane to the limit that holds the first one. That includes those still in
// the mailbox and those that wait for room in it.
func (s *Stage) meterGates() {
	var waiting [holds]int
	conf := s.core.conf.len()
	if len(s.retries) == 1 && s.retries[0].conf() {
		conf++
	} else {
		waiting[heldWithoutLeader] = len(s.retries)
	}
	for _, l := range [...]Lane{Client, System} {
		if reason := s.core.holding(l); reason != notHeld {
			waiting[reason] += s.core.waiting(l) + s.lanes[l].Backlog()
		}
	}
	for reason := notHeld + 1; reason < holds; reason++ {
		s.gates.lanes[reason].Set(waiting[reason])
	}
	s.gates.conf.Set(conf)
}
