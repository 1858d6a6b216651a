package lineage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/internal/condition"
	"sluice/internal/sleep"
	"sluice/internal/text"
	"sluice/runtime/start/retired"
	"sluice/stages/apply/members"
)

const (
	runbook = "two-clusters-have-the-same-id"
	// strangerReported is how long a refused peer is reported if this cluster does not list it, and so cannot remove it.
	strangerReported = time.Hour
)

// ErrSuperseded refuses a write to a second cluster.
var ErrSuperseded = errors.New("etcdserver: writes are refused, because a member has the data of an earlier cluster " +
	"with the same ID. Go back to that data, or remove that member to keep this cluster: see " +
	condition.Runbooks + runbook)

// rival is a peer that this member refuses.
type rival struct {
	Revision int64 `json:"revision"`
	Served   bool  `json:"served,omitempty"` // otherwise it has only lost its data
	// First says that it has the data of the first cluster, and that this member has bootstrapped the second.
	First bool `json:"first,omitempty"`

	met time.Time // of the last refusal; zero if that was before this start
}

// over reports whether the rival id needs no more attention.
func (r rival) over(id uint64, table *members.Table) bool {
	_, listed := table.Get(id)
	return table.Removed(id) || !listed && time.Since(r.met) > strangerReported
}

func (r rival) describe(id uint64, table *members.Table) string {
	return fmt.Sprintf("%s at revision %d", name(id, table), r.Revision)
}

// Superseded returns ErrSuperseded while a member of this cluster is known to have the data of an earlier one. A peer
// that the cluster does not list is only reported, because the operator could not remove it. It costs one atomic load.
func (k *Keeper) Superseded() error {
	if k.superseded.Load() {
		return ErrSuperseded
	}
	return nil
}

// publish brings superseded in line with the rivals. The caller holds mu.
func (k *Keeper) publish(table *members.Table) {
	superseded := false
	for id, r := range k.rivals {
		_, listed := table.Get(id)
		superseded = superseded || listed && r.First
	}
	k.superseded.Store(superseded)
}

// judge returns an error if this member must stop after refusing peer. The caller holds mu.
func (k *Keeper) judge(peer claim, table *members.Table) error {
	if peer.disowns(k.own) && !k.own.hasServed() {
		return fmt.Errorf("member %s has already been bootstrapped: %s remembers it with other data than that in %s, "+
			"and has revision %d. Put its data back, or see %sreplace-a-member",
			text.Hex(k.own.Member), name(peer.Member, table), k.cfg.DataDir, peer.Revision, condition.Runbooks)
	}
	// If each remembers the other with different data, nothing shows which cluster came first.
	if peer.disowns(k.own) && peer.HasQuorum && !k.own.disowns(peer) {
		return fmt.Errorf("two clusters have the same ID: %s has revision %d, and this member has revision %d. See %s%s: %w",
			name(peer.Member, table), peer.Revision, k.cfg.Revision(), condition.Runbooks, runbook, retired.ErrSecondCluster)
	}
	var others []string
	voters := table.Voters()
	for _, m := range voters {
		if r := k.rivals[m.ID]; r.Served && !r.met.IsZero() {
			others = append(others, r.describe(m.ID, table))
		}
	}
	// A joining member passes through old memberships while it follows its leader.
	if len(others) == 0 || len(voters)-len(others) > len(voters)/2 || k.cfg.HasLeader() {
		return nil
	}
	return k.survivorError(others)
}

func (k *Keeper) survivorError(others []string) error {
	return fmt.Errorf("two clusters have the same ID, as when members lose their data and bootstrap again. %s holds one "+
		"of them, at revision %d. It is unchanged, and may be the last copy. The other cluster is on %s. See %s%s",
		k.cfg.DataDir, k.cfg.Revision(), text.List(others), condition.Runbooks, runbook)
}

// ExplainContradiction is called when this member's log contradicts that of a leader with a quorum. It returns an error
// if that is because a voter has bootstrapped again, so that this directory must be kept. The leader may be a member
// that the first cluster has never met, so ExplainContradiction waits an election timeout for the others to connect.
func (k *Keeper) ExplainContradiction(ctx context.Context) error {
	sleep.For(ctx, k.env.Election)
	k.mu.Lock()
	defer k.mu.Unlock()
	table := k.refresh()
	var others []string
	for _, m := range table.Voters() {
		if r := k.rivals[m.ID]; !r.met.IsZero() && !r.First {
			others = append(others, r.describe(m.ID, table))
		}
	}
	if len(others) == 0 {
		return nil
	}
	return k.survivorError(others)
}

func (k *Keeper) findings() (list []condition.Condition) {
	k.mu.Lock()
	defer k.mu.Unlock()
	table := k.refresh()
	for _, id := range slices.Sorted(maps.Keys(k.rivals)) {
		finding := condition.OtherCluster.Warn("%s is refused, because it has lost the data with which it was a member.",
			name(id, table)).See("replace-a-member")
		if r := k.rivals[id]; r.Served {
			effect := ""
			if _, listed := table.Get(id); listed && r.First {
				effect = " Writes are refused until you go back to its data, or remove it."
			}
			finding = condition.OtherCluster.Bad("%s has the data of another cluster with the same ID, at revision %d. "+
				"This cluster lacks those writes, and that member may have their last copy.%s",
				name(id, table), r.Revision, effect).See(runbook)
		}
		list = append(list, finding)
	}
	return list
}

func name(id uint64, table *members.Table) string {
	if m, _ := table.Get(id); m.Name != "" {
		return text.Printable(m.Name)
	}
	return "member " + text.Hex(id)
}
