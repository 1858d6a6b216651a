package join

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/runtime/peercall"
	"sluice/runtime/settings"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// movedTimeout bounds the requests of a member that starts under another name and address.
const movedTimeout = 5 * time.Second

// Self compares a member's data directory with what its stored peers know now.
type Self struct {
	Transport Transport // nil without auto; only Cluster is used then
	// Cluster requests a peer's cluster ID and member list.
	Cluster   func(ctx context.Context, urls []string) (uint64, []ask.Member, error)
	ClusterID uint64
	Stored    *members.Table
	Name      string   // from the settings
	PeerURLs  []string // likewise
}

// views returns the responses of the stored peers that have data of this cluster.
func (s Self) views(ctx context.Context) []response {
	if s.Transport == nil {
		return nil
	}
	peers := peercall.Others(s.Stored.List(), s.Stored.Local())
	return viewsOf(s.ClusterID, peers, survey(ctx, s.Transport, peers, nil))
}

func viewsOf(cluster uint64, peers []members.Member, responses []response) (views []response) {
	for i, r := range responses {
		if r.Cluster == cluster && len(r.Members) > 0 {
			listed, _ := r.memberAt(peers[i].PeerURLs)
			r.Member = cmp.Or(r.Member, listed.ID) // a member without auto does not say who it is
			views = append(views, r)
		}
	}
	return views
}

// Dispensable reports whether the cluster works without this member: a peer leads it, or a majority of its voters
// responds and is about to elect one. Forcing this member would undo their newer writes.
func (s Self) Dispensable(ctx context.Context) bool { return hasQuorum(s.views(ctx)) }

func hasQuorum(views []response) bool {
	if len(views) == 0 {
		return false
	}
	voters, present, _ := countVoters(views, nil)
	return present > voters/2 || slices.ContainsFunc(views, func(v response) bool { return v.Leads > 0 })
}

// Superseded reports whether another member has run at the address of this one, which has been removed.
func (s Self) Superseded(ctx context.Context) bool {
	return slices.ContainsFunc(s.views(ctx), func(v response) bool {
		successor, _ := v.memberAt(s.PeerURLs)
		return successor.Started() && slices.Contains(v.Removed, s.Stored.Local())
	})
}

// CheckNotCloned returns an error if the directory has neither this member's name nor its address, unless the cluster
// knows of the move. A clone would take the original's connections, and vote under its ID.
func (s Self) CheckNotCloned(ctx context.Context) error {
	stored, _ := s.Stored.Get(s.Stored.Local())
	// Without auto, a restart needs neither --name nor the --initial flags, and their defaults identify nobody.
	name, url := settings.MustLookup("name").Default, settings.MustLookup("initial-advertise-peer-urls").Default
	if s.Transport == nil && (s.Name == name || slices.Equal(s.PeerURLs, []string{url})) {
		return nil
	}
	if len(s.Stored.List()) < 2 || !stored.Started() || stored.Name == s.Name || shareURL(stored.PeerURLs, s.PeerURLs) ||
		s.moved(ctx) {
		return nil
	}
	return fmt.Errorf("the data directory belongs to %s, but this member has another name and peer URL. If it is a copy, "+
		"move it aside. If that member has moved here, run etcdctl member update first, or keep its --name", describe(stored))
}

// moved reports whether a peer lists this member at its new address.
func (s Self) moved(ctx context.Context) bool {
	lists := func(ctx context.Context, peer members.Member) bool {
		cluster, list, _ := s.Cluster(ctx, peer.PeerURLs) // a silent peer confirms nothing
		return cluster == s.ClusterID && slices.ContainsFunc(list, func(m ask.Member) bool {
			return m.ID == s.Stored.Local() && shareURL(m.PeerURLs, s.PeerURLs)
		})
	}
	others := peercall.Others(s.Stored.List(), s.Stored.Local())
	return slices.Contains(peercall.FanOut(ctx, others, movedTimeout, lists), true)
}
