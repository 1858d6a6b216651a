// Package reconfig decides whether enough voters are connected for a membership change. It is one part of
// --strict-reconfig-check. The package also parses the URLs in a change.
//
// A fenced voter still votes and appends, so it counts as any voter does in etcd. But it may stop at a damaged page,
// and it cannot be repaired while the quorum needs it. A change that makes the quorum rely more on fenced voters is
// therefore refused. The operator can remove those voters first.
package reconfig

import (
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
)

// Voter is what this member knows about a voter, which may be itself.
type Voter struct {
	ID      uint64
	Settled bool // connected for some time
	Fenced  bool
}

// Cluster is the voters before a change.
type Cluster struct {
	Voters []Voter
	Log    *zap.Logger // optional
}

// CheckAdd returns etcd's "unhealthy cluster" error if adding a member would endanger the quorum.
func (c Cluster) CheckAdd(learner bool) error {
	settled, unfenced := count(c.Voters)
	before, after := quorum(len(c.Voters)), quorum(len(c.Voters)+1)
	switch {
	case len(c.Voters) <= 1:
	case settled < after:
		return c.refuse(tooFewConnected)
	case !learner && unfenced >= before && unfenced < after:
		return c.refuse(needsFenced)
	}
	return nil
}

// CheckRemove returns etcd's "unhealthy cluster" error if removing the connected voter id would endanger the quorum.
func (c Cluster) CheckRemove(id uint64) error {
	settled, unfenced := count(c.Voters)
	left := slices.DeleteFunc(slices.Clone(c.Voters), func(v Voter) bool { return v.ID == id })
	after := quorum(len(left))
	if slices.ContainsFunc(c.Voters, func(v Voter) bool { return v.ID == id && v.Fenced }) {
		if settled, _ = count(left); settled < after {
			return c.refuse(tooFewConnected)
		}
		return nil
	}
	switch {
	case settled-1 < after:
		return c.refuse(tooFewConnected)
	case unfenced-1 < after:
		return c.refuse(needsFenced)
	}
	return nil
}

const (
	tooFewConnected = "too few voters have been connected for five seconds; retry, or remove the dead voters first"
	needsFenced     = "the quorum would need a fenced voter; repair or remove the fenced voters first"
)

// refuse logs the details, which the error cannot carry: clients match on its text.
func (c Cluster) refuse(reason string) error {
	var fenced, unsettled []string
	for _, v := range c.Voters {
		id := strconv.FormatUint(v.ID, 16)
		if v.Fenced {
			fenced = append(fenced, id)
		}
		if !v.Settled {
			unsettled = append(unsettled, id)
		}
	}
	if c.Log != nil {
		c.Log.Warn("refused a membership change", zap.String("reason", reason),
			zap.Strings("fenced-voters", fenced), zap.Strings("disconnected-voters", unsettled))
	}
	return rpctypes.ErrGRPCUnhealthy
}

// count returns the number of settled voters, and how many of those are unfenced.
func count(voters []Voter) (settled, unfenced int) {
	for _, v := range voters {
		if v.Settled {
			settled++
			if !v.Fenced {
				unfenced++
			}
		}
	}
	return settled, unfenced
}

func quorum(voters int) int { return voters/2 + 1 }
