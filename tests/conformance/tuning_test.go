//go:build long

package conformance

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/runtime/settings"
	"sluice/server/cli/cmdline"
	"sluice/server/cli/tune"
)

// tuned changes settings of a member through the verb, and returns the settings named.
func tuned(ctx context.Context, t *testing.T, d *process.Daemon, args ...string) []settings.Value {
	t.Helper()
	var stdout, stderr strings.Builder
	line := append([]string{"--data-dir", d.Dir, "-o", "json"}, args...)
	if code, _ := cmdline.Run(ctx, tune.Command(), line, nil, &stdout, &stderr); code != 0 {
		t.Fatalf("tune %v: exit code %d: %s", args, code, stderr.String())
	}
	var list []settings.Value
	if err := json.Unmarshal([]byte(stdout.String()), &list); err != nil {
		t.Fatal(err)
	}
	return list
}

// TestTuningUnderLoad halves and doubles every mailbox, and sets all batches to 1 and back, on the leader and
// a follower of a cluster while puts, reads and lease renewals run through it: no request fails, and a watch misses none of the puts.
func TestTuningUnderLoad(t *testing.T) {
	t.Parallel()
	c := form(t, 3, false)
	ctx := within(t, 3*time.Minute)
	client, err := c.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	watch := client.Watch(ctx, "k/", clientv3.WithPrefix())
	var p progress
	var load sync.WaitGroup
	stop := make(chan struct{})
	written := drive(ctx, &load, client, &p, stop)
	p.await(ctx, t, 100, "before the first change")
	leader, err := c.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	follower := c.Members[0]
	if follower == leader {
		follower = c.Members[1]
	}
	changes := 0
	for _, d := range []*process.Daemon{leader, follower} {
		for _, s := range tuned(ctx, t, d) {
			var values []string
			switch {
			case strings.HasPrefix(s.Name, "mailbox-") && s.Unit == settings.Messages:
				n := 0
				fmt.Sscan(s.Value, &n)
				values = []string{fmt.Sprint(max(n/2, 1)), "1", fmt.Sprint(2 * n), s.Value}
			case strings.HasPrefix(s.Name, "batch-") && s.Unit == settings.Duration:
				values = []string{"0s", s.Value}
			case strings.HasPrefix(s.Name, "batch-"):
				values = []string{"1", s.Value}
			default:
				continue
			}
			for _, v := range values {
				tuned(ctx, t, d, s.Name+"="+v)
				p.await(ctx, t, 10, d.Name+" "+s.Name+"="+v)
				changes++
			}
		}
	}
	close(stop)
	load.Wait()
	if changes < 2*50 {
		t.Errorf("%d changes", changes)
	}
	if len(p.lost) > 0 {
		t.Errorf("%d requests lost, the first: %s", len(p.lost), p.lost[0])
	}
	t.Logf("%d changes while %d requests ran", changes, p.done.Load())
	for seen := int64(0); seen < written.Load(); {
		select {
		case r := <-watch:
			if err := r.Err(); err != nil {
				t.Fatal(err)
			}
			seen += int64(len(r.Events))
		case <-ctx.Done():
			t.Fatalf("the watch has %d of %d events", seen, written.Load())
		}
	}
}

// drive starts a load that runs until stop: writers of new keys, readers, and renewals of leases.
func drive(
	ctx context.Context, load *sync.WaitGroup, client *clientv3.Client, p *progress, stop chan struct{},
) (written *atomic.Int64) {
	written = new(atomic.Int64)
	worker := func(what string, do func(n int) error) {
		load.Go(func() {
			for n := 0; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				if err := do(n); err != nil {
					p.failed(what, err)
					return
				}
				p.done.Add(1)
			}
		})
	}
	for w := range 12 {
		value := strings.Repeat("v", 1+w*500)
		worker("put", func(n int) error {
			_, err := client.Put(ctx, fmt.Sprintf("k/%02d/%06d", w, n), value)
			if err == nil {
				written.Add(1)
			}
			return err
		})
	}
	for range 2 {
		worker("get", func(int) error {
			_, err := client.Get(ctx, "k/00/", clientv3.WithPrefix(), clientv3.WithLimit(10))
			return err
		})
	}
	worker("lease", func(int) error {
		l, err := client.Grant(ctx, 60)
		if err != nil {
			return err
		}
		if _, err := client.KeepAliveOnce(ctx, l.ID); err != nil {
			return err
		}
		_, err = client.Revoke(ctx, l.ID)
		return err
	})
	return written
}
