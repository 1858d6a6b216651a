//go:build long

package operations

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

func TestTopNamesTheThreeHeaviestAmongAThousandClients(t *testing.T) {
	if runtime.GOOS != "linux" {
		need.SkipMissing(t, errors.New("only Linux has many loopback addresses"))
	}
	const clients, prefixes, heavy = 1000, 10_000, 3
	c := startCluster(t, testkit.Sluice(t), testkit.Sluice(t), testkit.Sluice(t))
	hostOf := func(i int) string { return fmt.Sprintf("127.1.%d.%d", i/250, i%250+1) }
	var kvs []pb.KVClient
	for i := range clients {
		kvs = append(kvs, kvFrom(t, hostOf(i), c.Members[i%3]))
	}
	var mu sync.Mutex
	var ends [heavy][]time.Time
	ctx, stop := context.WithTimeout(t.Context(), 16*time.Second)
	defer stop()
	var load sync.WaitGroup
	for seed := range uint64(16) {
		load.Go(func() {
			for random := rand.New(rand.NewPCG(seed, 0)); ctx.Err() == nil; {
				client, prefix := heavy+random.IntN(clients-heavy), heavy+random.IntN(prefixes-heavy)
				if x := random.IntN(100); x < 24 { // 12, 8 and 4 %
					client = []int{0, 0, 0, 1, 1, 2}[x/4]
					prefix = client
				}
				_, err := kvs[client].Range(ctx, &pb.RangeRequest{Key: fmt.Appendf(nil, "/p%d/k", prefix), Serializable: true})
				if err == nil && client < heavy {
					mu.Lock()
					ends[client] = append(ends[client], time.Now())
					mu.Unlock()
				}
			}
		})
	}
	load.Wait()
	got := topOf(t, "--data-dir", c.Members[0].Dir)
	for i := range heavy {
		var rate float64
		for _, end := range ends[i] {
			if got.At.Sub(end).Seconds() < got.Seconds {
				rate += 1 / got.Seconds
			}
		}
		for name, row := range map[string]topRow{hostOf(i): got.Hosts.Rows[i], fmt.Sprintf("/p%d/", i): got.Prefixes.Rows[i]} {
			t.Logf("%s: %.0f reads a second; top has %+v", name, rate, row)
			if row.Name != name || math.Abs(row.Reads-rate) > rate/10 {
				t.Errorf("row %d is not within a tenth of that", i)
			}
		}
	}
}
