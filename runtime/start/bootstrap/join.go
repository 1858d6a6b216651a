package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"sluice/internal/text"
	"sluice/runtime/peercall"
	"sluice/runtime/start/compat"
	"sluice/stages/apply/members"
	"sluice/stages/replicate/peer/ask"
)

const (
	// fetchTimeout bounds the request for the member list to one peer URL.
	fetchTimeout = 10 * time.Second
	// hedgeDelay is how long to wait for one peer before also querying the next.
	hedgeDelay = time.Second
	// A member list that is too short is fetched again staleListRetries times.
	staleListRetries, staleListPause = 10, 200 * time.Millisecond
)

// Errors from joining a running cluster.
var (
	ErrNoClusterInfo = errors.New("cannot fetch cluster info from peer urls: " +
		"could not retrieve cluster information from the given URLs")
	ErrIncompatible = errors.New("incompatible with current running cluster")
)

// join finds this member in a running cluster. It takes the ID that the cluster assigned when the member was added.
//
// Unlike etcd, it rejects a member that has served clients before. Such a member has lost its log, including its
// votes and acknowledgements, and must be removed and added again.
//
// Rule: contract/disk-and-peer.md section 7.4.
func (c *Config) join(ctx context.Context) (identity, error) {
	initial, err := parseInitialCluster(c.InitialCluster, c.InitialClusterToken)
	if err != nil {
		return identity{}, err
	}
	if _, err := initial.local(c.Name); err != nil {
		return identity{}, err
	}
	if err := initial.checkDuplicates(); err != nil {
		return identity{}, err
	}
	urls := initial.peerURLsExcept(c.Name)
	cluster, existing, err := c.fetchCluster(ctx, urls)
	// The peer that responds may not have applied this member's addition yet.
	for n := 0; err == nil && len(existing) < len(initial.members) && n < staleListRetries; n++ {
		time.Sleep(staleListPause)
		cluster, existing, err = c.fetchCluster(ctx, urls)
	}
	if err != nil {
		return identity{}, err
	}
	f, err := c.match(ctx, initial, cluster, existing)
	if err != nil {
		return identity{}, fmt.Errorf("error validating peerURLs %s: %w", formatCluster(cluster, existing), err)
	}
	for _, m := range existing {
		if m.ID == f.local && len(m.ClientURLs) > 0 {
			return identity{}, fmt.Errorf("member %s has already been bootstrapped: "+
				"it has run in this cluster before, but its data is no longer in %s; "+
				"remove the member and add it again", text.Hex(m.ID), c.DataDir)
		}
	}
	if err := c.checkJoinable(ctx, f); err != nil {
		return identity{}, err
	}
	return f, nil
}

// fetchCluster returns the cluster ID and member list from the first URL that responds.
func (c *Config) fetchCluster(ctx context.Context, urls []string) (uint64, []ask.Member, error) {
	type response struct {
		id   uint64
		list []ask.Member
	}
	t, err := ask.First(ctx, len(urls), hedgeDelay, func(ctx context.Context, i int) (response, error) {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		id, list, err := c.Peers.Cluster(ctx, urls[i:i+1])
		if err != nil || len(list) == 0 {
			c.Logger.Warn("failed to get cluster response", zap.String("address", urls[i]+"/members"), zap.Error(err))
			return response{}, ErrNoClusterInfo
		}
		return response{id, list}, nil
	})
	if err != nil {
		return 0, nil, ErrNoClusterInfo
	}
	slices.SortFunc(t.list, func(a, b ask.Member) int { return cmp.Compare(a.ID, b.ID) })
	return t.id, t.list, nil
}

// match assigns each initial member the ID of the existing member with the same URLs. It keeps the configured names.
func (c *Config) match(
	ctx context.Context, initial initialCluster, cluster uint64, existing []ask.Member,
) (identity, error) {
	if len(existing) != len(initial.members) {
		return identity{}, errors.New("member count is unequal")
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	f := identity{cluster: cluster}
	left := slices.Clone(initial.members)
	for _, m := range existing {
		last := fmt.Errorf("no remaining member of the initial cluster has the URLs %q", m.PeerURLs)
		found := -1
		for i, l := range left {
			if !mayMatch(m, l, existing, initial.members) {
				continue
			}
			same, mismatch := c.sameURLs(ctx, sorted(m.PeerURLs), l.PeerURLs)
			if same {
				found = i
				break
			}
			last = mismatch
		}
		if found < 0 {
			return identity{}, fmt.Errorf("PeerURLs: no match found for existing member (%s, %v), "+
				"last resolver error (%w)",
				text.Hex(m.ID), m.PeerURLs, last)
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
		return identity{}, fmt.Errorf("member %q has ID 0", c.Name)
	}
	return f, nil
}

// mayMatch reports whether the URLs of m and l are worth resolving: they share one as written, or neither shares one
// with anybody else. A name that is not needed may have no record yet, such as that of a pod that is not ready.
func mayMatch(m ask.Member, l members.Member, existing []ask.Member, initial []members.Member) bool {
	share := func(a, b []string) bool { return len(unmatched(a, b)) < len(a) }
	return share(m.PeerURLs, l.PeerURLs) ||
		!slices.ContainsFunc(initial, func(other members.Member) bool { return share(m.PeerURLs, other.PeerURLs) }) &&
			!slices.ContainsFunc(existing, func(other ask.Member) bool { return share(other.PeerURLs, l.PeerURLs) })
}

// formatCluster formats a cluster as etcd's errors do.
func formatCluster(id uint64, list []ask.Member) string {
	var shown []string
	for _, m := range list {
		shown = append(shown, fmt.Sprintf(
			"&{ID:%s RaftAttributes:{PeerURLs:%v IsLearner:%t} Attributes:{Name:%s ClientURLs:%v}}",
			text.Hex(m.ID), m.PeerURLs, m.IsLearner, m.Name, m.ClientURLs))
	}
	return fmt.Sprintf("{ClusterID:%s Members:[%s] RemovedMemberIDs:[]}", text.Hex(id), strings.Join(shown, " "))
}

// checkJoinable checks the cluster version that the peers report. It must be at most this binary's version or, during
// a downgrade, exactly the next minor version.
func (c *Config) checkJoinable(ctx context.Context, f identity) error {
	others := peercall.Others(f.members, f.local)
	own := c.Version.Release()
	low, high := peercall.MinClusterVersion, own
	if !f.neededForQuorum() && c.downgrading(ctx, others) {
		next := members.Version{Major: own.Major, Minor: own.Minor + 1}
		low, high = next, next
	}
	known := false
	for i, v := range peercall.Versions(ctx, c.Peers, others, c.RequestTimeout) {
		if err := compat.CheckServer(others[i].PeerURLs, v.Server); err != nil {
			return err
		}
		cluster, err := members.ParseVersion(v.Cluster)
		if v.Err != nil || err != nil { // not_decided is not a version
			continue
		}
		cluster = cluster.Release()
		if cluster.Less(low) || high.Less(cluster) {
			c.Logger.Warn("cluster version of remote member is not compatible; leaving local member",
				zap.String("remote-member-id", text.Hex(v.ID)),
				zap.String("remote-member-cluster-version", v.Cluster),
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

// neededForQuorum reports whether the peers lack a quorum without this member, as when one member grows to two. They
// cannot answer the downgrade query then. etcd waits for the timeout regardless, which stalls the whole cluster.
func (f identity) neededForQuorum() bool {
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

// downgrading reports whether a downgrade is in progress, according to the first response. No response means false.
func (c *Config) downgrading(ctx context.Context, others []members.Member) bool {
	enabled, err := ask.First(ctx, len(others), hedgeDelay, func(ctx context.Context, i int) (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, c.RequestTimeout)
		defer cancel()
		enabled, err := c.Peers.DowngradeEnabled(ctx, others[i].PeerURLs)
		if err != nil {
			c.Logger.Warn("failed to get downgrade enabled status",
				zap.String("remote-member-id", text.Hex(others[i].ID)), zap.Error(err))
		}
		return enabled, err
	})
	return err == nil && enabled
}
