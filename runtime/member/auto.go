package member

import (
	"sluice/runtime/backup/restorable"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/start/join"
	"sluice/runtime/workers/space"
	"sluice/stages/apply/members"
)

func (c *Config) newSeeker(storage bootstrap.Config, volumes *space.Volumes) *join.Seeker {
	return &join.Seeker{
		Options: *c.Auto, Storage: storage, Interval: c.Heartbeat, BcryptCost: c.BcryptCost,
		Conditions: c.Conditions, Audit: c.Audit, CheckRoom: volumes.CheckCopy,
		Role: c.Role(), LearnersMax: c.LearnersMax,
		Saved: c.places(), Pin: c.Pin,
	}
}

func (c *Config) places() restorable.Places {
	return restorable.Places{Archive: c.Archive.Location, BackupDir: c.BackupDir}
}

// self describes the member with that data. Its Transport is nil without Auto.
func (c *Config) self(cluster uint64, stored *members.Table) join.Self {
	s := join.Self{
		ClusterID: cluster, Stored: stored, Name: c.Name, PeerURLs: c.AdvertisePeerURLs,
		Cluster: c.Neighbours.Cluster,
	}
	if c.Auto != nil {
		s.Transport = c.Auto.Transport
	}
	return s
}

// Joining reports whether a member with Auto may take long to get ready: it has never served beside its peers, or it
// waits for its promotion.
func (m *Member) Joining() bool { return m.cfg.Auto != nil && newCatchUp(m).Pending() }

func newCatchUp(m *Member) join.CatchUp {
	if m.cfg.Auto == nil {
		return join.CatchUp{}
	}
	return join.CatchUp{
		Transport: m.cfg.Auto.Transport, Place: m.boot.Place, SnapDir: m.cfg.snapDir(), Ready: m.ready,
		Indexes:   func() (applied, committed uint64) { return m.applied.get(), m.replicate.Committed() },
		Promotion: m.promotion, Members: m.net.Members, ClusterID: m.boot.ClusterID,
	}
}
