// Package peercall calls several peers at once, or the leader, outside the Raft protocol.
//
// Addresses are reused and responses can arrive late, so a message between members must identify its receiver and the
// attempt that it belongs to.
package peercall

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice/stages/apply/members"
)

// MinClusterVersion is the oldest cluster version that a member can join. A new cluster has this version until all
// members have reported theirs.
var MinClusterVersion = members.Version{Major: 3}

// Others returns a copy of list without the member local.
func Others(list []members.Member, local uint64) []members.Member {
	return slices.DeleteFunc(slices.Clone(list), func(m members.Member) bool { return m.ID == local })
}

// FanOut runs call for all members concurrently, under one timeout, and returns the results in the order of list.
func FanOut[T any](
	ctx context.Context, list []members.Member, timeout time.Duration, call func(context.Context, members.Member) T,
) []T {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := make([]T, len(list))
	var calls sync.WaitGroup
	for i, m := range list {
		calls.Go(func() { results[i] = call(ctx, m) })
	}
	calls.Wait()
	return results
}

// VersionClient requests a peer's server and cluster version.
type VersionClient interface {
	Version(ctx context.Context, urls []string) (server, cluster string, err error)
}

// Version is the result of a version request to the member ID.
type Version struct {
	ID              uint64
	Server, Cluster string
	Err             error
}

// Versions requests the versions of all members in list; see FanOut.
func Versions(ctx context.Context, client VersionClient, list []members.Member, timeout time.Duration) []Version {
	return FanOut(ctx, list, timeout, func(ctx context.Context, m members.Member) Version {
		server, cluster, err := client.Version(ctx, m.PeerURLs)
		return Version{ID: m.ID, Server: server, Cluster: cluster, Err: err}
	})
}

// CallLeader runs call and cancels it when changed is closed. A frozen or partitioned leader neither responds nor
// refuses, and a short lease would expire on its successor well within the request timeout.
func CallLeader(ctx context.Context, changed <-chan struct{}, call func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	return call(ctx)
}
