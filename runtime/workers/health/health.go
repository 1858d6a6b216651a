// Package health describes a cluster's redundancy, scrubs and backups as one member sees them.
package health

import (
	"time"

	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/roles"
)

// State is the condition of a member.
type State string

// The states.
const (
	Healthy     State = "healthy"
	Behind      State = "behind" // has not stored the recently committed entries
	Fenced      State = "fenced"
	Repairing   State = "repairing"
	Unknown     State = "unknown" // connected, but announces nothing, like etcd and older releases
	Unreachable State = "unreachable"
)

// Cluster is the health of all members.
type Cluster struct {
	roles.Health
	Members map[uint64]Member // by ID
}

// Member is the health of one member.
type Member struct {
	Role            string // see roles.Peer.Role
	State           State
	Mismatch        bool // a scrub has found a difference that is not resolved
	Defragmenting   bool
	DefragPostponed bool              // for lack of disk space
	CompactedEarly  bool              // recently, because the quota was near
	Scrub, Backup   *Job              // nil if unknown
	Archive         *announce.Archive // nil if it is off or unknown
}

// Job is a periodic job of a member.
type Job struct {
	Interval time.Duration // 0 if the job is off
	Last     time.Time     // the last success, by that member's clock; zero if there is none
	Error    string        // the last one, while attempts keep failing
}

// Describe returns the health of the cluster that consists of peers.
func Describe(peers []roles.Peer) Cluster {
	c := Cluster{Health: roles.Assess(peers), Members: make(map[uint64]Member, len(peers))}
	for _, p := range peers {
		m := Member{Role: p.Role(), State: stateOf(p)}
		if m.State == Healthy || m.State == Behind || m.State == Fenced { // during a repair, a member announces only that
			s := p.Status
			m.Mismatch, m.Defragmenting, m.Archive = s.Mismatch, s.Defragmenting, s.Archive
			m.DefragPostponed, m.CompactedEarly = s.DefragPostponed, s.CompactedEarly
			m.Scrub = &Job{Interval: s.ScrubInterval, Last: s.LastCleanPass}
			m.Backup = &Job{Interval: s.BackupInterval, Last: s.LastBackup, Error: s.BackupError}
		}
		c.Members[p.ID] = m
	}
	return c
}

func stateOf(p roles.Peer) State {
	switch {
	case p.Status != nil && p.Status.Repairing: // raft is not running, so it has no connections
		return Repairing
	case !p.Connected:
		return Unreachable
	case p.Status == nil:
		return Unknown
	case p.Status.Fenced:
		return Fenced
	case !p.Live():
		return Behind
	}
	return Healthy
}
