package join

import (
	"context"
	"maps"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"sluice/internal/condition"
	"sluice/runtime/peercall"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// rivalElections is the time between two searches, in election timeouts.
const rivalElections = 3

// Rivals reports the members of --initial-cluster that serve another store, as after a first start alone. It is the
// counterpart of Unlisted, and works with any initial state.
//
// A listed member that is merely absent is normal, both while a cluster grows and after it has shrunk.
type Rivals struct {
	Env                  worker.Env
	Name, InitialCluster string
	ClusterID            uint64
	Members              func() *members.Table
	// Cluster requests a peer's cluster ID and member list.
	Cluster func(ctx context.Context, urls []string) (uint64, []ask.Member, error)
}

// Run searches until the member stops. It sends no request while the cluster has all listed members.
func (r Rivals) Run(ctx context.Context) error {
	calls, cancel := worker.UntilStop(ctx, r.Env)
	defer cancel()
	listed, _ := types.NewURLsMap(r.InitialCluster) // a member with data may have any text there
	delete(listed, r.Name)
	if len(listed) == 0 {
		return nil
	}
	search := func(context.Context) error {
		r.Env.Conditions.Report("rivals", r.search(calls, listed, r.Members().List())...)
		return nil
	}
	_ = search(ctx)
	return worker.Every(ctx, r.Env, rivalElections*r.Env.Election, search)
}

func (r Rivals) search(ctx context.Context, listed types.URLsMap, stored []members.Member) []condition.Condition {
	var absent []members.Member
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		urls := listed[name].StringSlice()
		if len(stored) > 0 && !slices.ContainsFunc(stored, func(m members.Member) bool {
			return m.ID != r.Env.ID && (m.Name == name || shareURL(m.PeerURLs, urls))
		}) {
			absent = append(absent, members.Member{Name: name, PeerURLs: urls})
		}
	}
	check := func(ctx context.Context, m members.Member) []condition.Condition {
		cluster, list, _ := r.Cluster(ctx, m.PeerURLs)
		// Under another name, the address has been reused.
		rival, named := find(list, func(x ask.Member) bool { return x.Name == m.Name })
		// A member that is joining or leaving shares some peer with this one. Clusters with default settings share IDs.
		related := cluster == r.ClusterID && rival.ID != r.Env.ID && slices.ContainsFunc(list, func(x ask.Member) bool {
			return slices.ContainsFunc(stored, func(own members.Member) bool { return own.ID == x.ID })
		})
		return condition.If(named && !related, condition.OtherCluster.Bad("%s is in the --initial-cluster of {member}, but "+
			"belongs to another cluster. Clients that use both write to separate stores.", describe(m)))
	}
	return slices.Concat(peercall.FanOut(ctx, absent, rivalElections*r.Env.Election, check)...)
}
