package runtime

import (
	"sluice/runtime/internal/bootstrap"
	"sluice/runtime/internal/join"
)

// The types of --initial-cluster-state=auto; see docs/clustering.md.
type (
	// AutoOptions is Config.Auto. Its Transport is required.
	AutoOptions = join.Options
	// AutoReply is the result of one of the transport's requests.
	AutoReply = join.Reply
)

func (c *Config) newSeeker(storage bootstrap.Config) *join.Seeker {
	return &join.Seeker{
		Options: *c.Auto, Storage: storage, Interval: c.Heartbeat, BcryptCost: c.BcryptCost,
		Conditions: c.Conditions, Audit: c.Audit,
	}
}

func newCatchUp(m *Member) join.CatchUp {
	if m.cfg.Auto == nil {
		return join.CatchUp{}
	}
	return join.CatchUp{
		Transport: m.cfg.Auto.Transport, Place: m.boot.Place, SnapDir: m.cfg.snapDir(), Ready: m.ready,
		Indexes:   func() (applied, committed uint64) { return m.applied.get(), m.replicate.Committed() },
		Promotion: m.recovery.Promotion,
	}
}
