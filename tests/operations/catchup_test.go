//go:build long

package operations

import (
	"context"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// putMany writes n keys under prefix, each in an entry of its own.
func putMany(t *testing.T, client *clientv3.Client, prefix string, n, valueBytes int) {
	t.Helper()
	var puts errgroup.Group
	puts.SetLimit(64)
	ctx, value := bounded(t), strings.Repeat("v", valueBytes)
	for i := range n {
		puts.Go(func() error { return errOf(client.Put(ctx, fmt.Sprint(prefix, i), value)) })
	}
	check(t, puts.Wait())
}

// sumOf adds up the series of a metric.
func sumOf(t *testing.T, d *process.Daemon, metric string) (sum float64) {
	t.Helper()
	samples, err := d.Scrape(bounded(t))
	check(t, err)
	for series, value := range samples {
		if strings.HasPrefix(series, metric) {
			sum += value
		}
	}
	return sum
}

func TestReturningMemberGetsOnlyWhatItMissedFromANewLeader(t *testing.T) {
	t.Parallel()
	const missed, valueBytes = 16_000, 1000
	for _, name := range []string{"sluice", "etcd"} {
		t.Run(name, func(t *testing.T) {
			programs := []string{testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t)}
			if name == "etcd" {
				programs[2] = need.Oracle(t).Etcd
			}
			c := startCluster(t, programs...)
			first, second, away := c.Members[0], c.Members[1], c.Members[2]
			makeLeader(t, "", c, first)
			client := connect(t, "", first)
			putMany(t, client, "before/", 600, 100*valueBytes) // a new segment begins during the absence
			testkit.SameHashes(bounded(t), t, c.Members...)
			check(t, away.Stop())
			putMany(t, client, "early/", missed*3/4, valueBytes)
			makeLeader(t, "", &process.Cluster{Members: c.Members[:2]}, second)
			putMany(t, client, "late/", missed/4, valueBytes)

			testkit.Start(t, away)
			returned := connect(t, "", away)
			eventually(t, func(ctx context.Context) error { return errOf(returned.Get(ctx, "late/0")) })
			if n := sumOf(t, away, "etcd_network_snapshot_receive_success"); n != 0 {
				t.Errorf("%v snapshots were received", n)
			}
			received := sumOf(t, away, "etcd_network_peer_received_bytes_total")
			t.Logf("%.0f bytes were received for %d bytes of values", received, missed*valueBytes)
			if received < missed*valueBytes || received > missed*valueBytes*5/4 {
				t.Error("that is not the size of the missed entries")
			}
			testkit.SameHashes(bounded(t), t, c.Members...)
		})
	}
}
