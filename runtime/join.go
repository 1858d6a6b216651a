package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

// fetchWait is how long one URL of another member may take to tell the cluster that is joined.
const fetchWait = 10 * time.Second

// joinPatience is how long another member may be silent before the next one is asked as well.
const joinPatience = time.Second

// Why a running cluster cannot be joined.
var (
	ErrNoClusterInfo = errors.New("cannot fetch cluster info from peer urls: " +
		"could not retrieve cluster information from the given URLs")
	ErrIncompatible = errors.New("incompatible with current running cluster")
)

// lowestClusterVersion is the oldest cluster version that may be joined.
var lowestClusterVersion = members.Version{Major: 3}

// join finds this member in the running cluster that the initial cluster names. Its id is the one that the
// cluster gave it when it was added; the log stays empty until the leader sends it.
//
// A member that has served clients before is refused, in which Sluice goes further than etcd: its log is
// lost, and with it the votes and acknowledgements that it gave. It is removed, and added as a new one.
//
// Rule: contract/disk-and-peer.md section 7.4.
func (c *Config) join(ctx context.Context) (founding, error) {
	initial, err := parseInitialCluster(c.InitialCluster, c.InitialClusterToken)
	if err != nil {
		return founding{}, err
	}
	if _, err := initial.local(c.Name); err != nil {
		return founding{}, err
	}
	if err := initial.checkDuplicates(); err != nil {
		return founding{}, err
	}
	cluster, existing, err := c.fetchCluster(ctx, initial.othersURLs(c.Name))
	if err != nil {
		return founding{}, err
	}
	f, err := c.match(ctx, initial, cluster, existing)
	if err != nil {
		return founding{}, fmt.Errorf("error validating peerURLs %s: %w", showCluster(cluster, existing), err)
	}
	for _, m := range existing {
		if m.ID == f.local && len(m.ClientURLs) > 0 {
			return founding{}, fmt.Errorf("member %s has already been bootstrapped: it took part in the cluster with a "+
				"data directory that is not in %s any more; remove the member and add it anew", hex(m.ID), c.DataDir)
		}
	}
	if err := c.checkJoinable(ctx, f); err != nil {
		return founding{}, err
	}
	return f, nil
}

// fetchCluster asks the others' URLs, in turn, who is in the cluster.
func (c *Config) fetchCluster(ctx context.Context, urls []string) (uint64, []NeighbourMember, error) {
	type told struct {
		id   uint64
		list []NeighbourMember
	}
	t, err := ask.First(ctx, len(urls), joinPatience, func(ctx context.Context, i int) (told, error) {
		ctx, cancel := context.WithTimeout(ctx, fetchWait)
		defer cancel()
		id, list, err := c.Neighbours.Cluster(ctx, urls[i:i+1])
		if err != nil || len(list) == 0 {
			c.Logger.Warn("failed to get cluster response", zap.String("address", urls[i]+"/members"), zap.Error(err))
			return told{}, ErrNoClusterInfo
		}
		return told{id, list}, nil
	})
	if err != nil {
		return 0, nil, ErrNoClusterInfo
	}
	slices.SortFunc(t.list, func(a, b NeighbourMember) int { return cmp.Compare(a.ID, b.ID) })
	return t.id, t.list, nil
}

// match gives the members of the initial cluster the ids of the existing ones with the same URLs. Names stay
// local.
func (c *Config) match(
	ctx context.Context, initial initialCluster, cluster uint64, existing []NeighbourMember,
) (founding, error) {
	if len(existing) != len(initial.members) {
		return founding{}, errors.New("member count is unequal")
	}
	ctx, cancel := context.WithTimeout(ctx, resolveWait)
	defer cancel()
	f := founding{cluster: cluster}
	left := slices.Clone(initial.members)
	for _, m := range existing {
		var last error
		found := -1
		for i, l := range left {
			same, why := c.sameURLs(ctx, sorted(m.PeerURLs), l.PeerURLs)
			if same {
				found = i
				break
			}
			last = why
		}
		if found < 0 {
			return founding{}, fmt.Errorf("PeerURLs: no match found for existing member (%s, %v), last resolver error (%w)",
				hex(m.ID), m.PeerURLs, last)
		}
		if left[found].Name == c.Name {
			f.local = m.ID
		}
		f.members = append(f.members, members.Member{
			ID: m.ID, Name: left[found].Name, PeerURLs: m.PeerURLs, IsLearner: m.IsLearner,
		})
		left = slices.Delete(left, found, found+1)
	}
	if f.local == 0 {
		return founding{}, fmt.Errorf("member %q has the id 0", c.Name)
	}
	return f, nil
}

// showCluster is the cluster as the errors of the reference show it.
func showCluster(id uint64, list []NeighbourMember) string {
	var shown []string
	for _, m := range list {
		shown = append(shown, fmt.Sprintf("&{ID:%s RaftAttributes:{PeerURLs:%v IsLearner:%t} Attributes:{Name:%s ClientURLs:%v}}",
			hex(m.ID), m.PeerURLs, m.IsLearner, m.Name, m.ClientURLs))
	}
	return fmt.Sprintf("{ClusterID:%s Members:[%s] RemovedMemberIDs:[]}", hex(id), strings.Join(shown, " "))
}

// checkJoinable compares the cluster version that the other members tell with what this binary serves: at
// most its own, and during a downgrade exactly the next one.
func (c *Config) checkJoinable(ctx context.Context, f founding) error {
	var others []members.Member
	for _, m := range f.members {
		if m.ID != f.local {
			others = append(others, m)
		}
	}
	own := c.Version.Release()
	low, high := lowestClusterVersion, own
	if !f.needed() && c.downgrading(ctx, others) {
		next := members.Version{Major: own.Major, Minor: own.Minor + 1}
		low, high = next, next
	}
	known := false
	for _, v := range askVersions(ctx, c.Neighbours, others, c.requestTimeout()) {
		cluster, err := members.ParseVersion(v.cluster)
		if v.err != nil || err != nil { // not_decided is no version
			continue
		}
		if cluster = cluster.Release(); cluster.Less(low) || high.Less(cluster) {
			c.Logger.Warn("cluster version of remote member is not compatible; leaving local member",
				zap.String("remote-member-id", hex(v.id)), zap.String("remote-member-cluster-version", v.cluster),
				zap.String("minimum-cluster-version-supported", low.String()),
				zap.String("maximum-cluster-version-supported", high.String()))
			return ErrIncompatible
		}
		known = true
	}
	if !known {
		return ErrIncompatible
	}
	return nil
}

// needed says that the others have no quorum without this member, as where one member becomes two. Nobody could answer
// downgrading then: the reference waits for that all the same, and the whole cluster for it.
func (f founding) needed() bool {
	voters, others := 0, 0
	for _, m := range f.members {
		if !m.IsLearner {
			voters++
			if m.ID != f.local {
				others++
			}
		}
	}
	return others < voters/2+1
}

// downgrading asks whether the cluster is being downgraded: the first answer counts, none means no.
func (c *Config) downgrading(ctx context.Context, others []members.Member) bool {
	enabled, err := ask.First(ctx, len(others), joinPatience, func(ctx context.Context, i int) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, c.requestTimeout())
		defer cancel()
		enabled, err := c.Neighbours.DowngradeEnabled(ctx, others[i].PeerURLs)
		if err != nil {
			c.Logger.Warn("failed to get downgrade enabled status",
				zap.String("remote-member-id", hex(others[i].ID)), zap.Error(err))
		}
		return enabled, err
	})
	return err == nil && enabled
}
