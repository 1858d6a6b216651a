package member

import (
	"os"
	"path/filepath"
	"slices"

	"sluice/internal/datadir"
	"sluice/stages/apply/members"
)

// etcdVotes reports whether a connected voter runs etcd. One that is down does not count: leases need their
// checkpoints most while members fail.
func (n *network) etcdVotes() bool {
	return slices.ContainsFunc(n.Members().Voters(), func(x members.Member) bool {
		return x.ID != n.m.boot.MemberID && !n.ActiveSince(x.ID).IsZero() && !n.Sluice(x.ID)
	})
}

// historyInterrupted reports whether the log may lack renewals that its terms do not reveal. A forced start discards
// entries, and etcd may have restored a backup and counted the same terms again. Call it before the directory is opened.
func (c *Config) historyInterrupted() bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(c.snapDir()), datadir.ApplyRules))
	return err != nil || c.ForceNewCluster
}
