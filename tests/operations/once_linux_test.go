//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/longtest"
	"sluice/tests/testkit/need"
)

// uniqueWrites puts a new key every 20 ms through each of some members, without waiting for the earlier puts.
type uniqueWrites struct {
	t       *testing.T
	running sync.WaitGroup
	stop    context.CancelFunc
	done    atomic.Int64

	mu           sync.Mutex // guards the fields below
	acknowledged []string
	failures     []error
	early        int // failures before the request timeout of 7 s
}

func writeUniqueKeys(t *testing.T, valueBytes int, through ...*process.Daemon) *uniqueWrites {
	ctx, stop := context.WithCancel(t.Context())
	w, value := &uniqueWrites{t: t, stop: stop}, strings.Repeat("v", valueBytes)
	for _, d := range through {
		client := connect(t, "", d)
		w.running.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				w.running.Go(func() { w.put(client, fmt.Sprintf("once/%s/%d", d.Name, n), value) })
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	t.Cleanup(w.running.Wait)
	w.awaitProgress()
	return w
}

func (w *uniqueWrites) put(client *clientv3.Client, key, value string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	began := time.Now()
	_, err := client.Put(ctx, key, value)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.failures = append(w.failures, err)
		if time.Since(began) < 7*time.Second {
			w.early++
		}
		return
	}
	w.acknowledged = append(w.acknowledged, key)
	w.done.Add(1)
}

func (w *uniqueWrites) awaitProgress() { awaitWrites(w.t, &w.done, 50) }

// verify ends the writes, and requires that each took effect at most once, and exactly once if it was acknowledged.
func (w *uniqueWrites) verify(c *process.Cluster) {
	t := w.t
	w.awaitProgress()
	w.stop()
	w.running.Wait()
	check(t, c.Await(bounded(t)))
	list, err := connect(t, "", c.Members[1]).Get(bounded(t), "once/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	check(t, err)
	versions := map[string]int64{}
	for _, kv := range list.Kvs {
		versions[string(kv.Key)] = kv.Version
		if kv.Version != 1 {
			t.Errorf("%s was written %d times", kv.Key, kv.Version)
		}
	}
	for _, key := range w.acknowledged {
		if versions[key] == 0 {
			t.Errorf("%s was acknowledged, and is lost", key)
		}
	}
	t.Logf("%d puts acknowledged, %d failed, %d keys", len(w.acknowledged), len(w.failures), len(versions))
}

// awaitSuccessor waits until one of the other members leads in place of the first, and for a second after that.
func awaitSuccessor(t *testing.T, c *process.Cluster) {
	eventually(t, func(ctx context.Context) error {
		for _, d := range c.Members[1:] {
			status, err := d.Status(ctx)
			if err == nil && status.Leader == status.Header.MemberId {
				return nil
			}
		}
		return errors.New("no other member leads")
	})
	time.Sleep(time.Second) // twice the grace period after which an unproven request may be failed
}

func repeatedProposals(t *testing.T, members []*process.Daemon) (n float64) {
	for _, d := range members {
		samples, err := d.Scrape(bounded(t))
		check(t, err)
		n += samples["sluice_proposals_repeated_total"]
	}
	return n
}

func killLeader(t *testing.T, c *process.Cluster) {
	check(t, c.Members[0].Signal(syscall.SIGSTOP))
	time.Sleep(200 * time.Millisecond) // so that it dies with unread proposals
	c.Members[0].Kill()
	awaitSuccessor(t, c)
	check(t, c.Members[0].Start(t.Context()))
}

// leaderLosses take the first member away until another one leads, and bring it back.
var leaderLosses = map[string]func(*testing.T, *process.Cluster){
	"paused": func(t *testing.T, c *process.Cluster) {
		check(t, c.Members[0].Signal(syscall.SIGSTOP))
		awaitSuccessor(t, c)
		check(t, c.Members[0].Signal(syscall.SIGCONT))
	},
	"killed":                killLeader,
	"killed-behind-a-proxy": killLeader, // its streams close, but its address still accepts connections
	"cut-off": func(t *testing.T, c *process.Cluster) {
		c.Links.Isolate(c.Members[0].Name)
		awaitSuccessor(t, c)
		c.Links.Heal()
	},
}

func TestNoWriteTakesEffectTwiceWhicheverLeaderIsLost(t *testing.T) {
	t.Parallel()
	current := testkit.Sluice(t)
	for name, program := range map[string]string{
		"current": current, "0.9.0": need.Release(t, "0.9.0"), "0.8.0": need.Release(t, "0.8.0"),
		"etcd-3.6": need.Older(t, "3.6").Etcd, "etcd-3.7": need.Oracle(t).Etcd,
	} {
		for loss, lose := range leaderLosses {
			if !longtest.Includes(name+"/"+loss, "current/paused", "0.9.0/paused") {
				continue
			}
			t.Run(name+"/"+loss, func(t *testing.T) {
				t.Parallel()
				c := testkit.StartCluster(t, testkit.Spec{
					Programs: []string{program, current, current}, Links: loss == "cut-off" || loss == "killed-behind-a-proxy",
					Flags: []string{"--raft-read-timeout=1m"}, // a slow election must not turn a pause into a disconnection
				})
				if c.Links != nil {
					testkit.NameLinks(t, c)
				}
				makeLeader(t, "", c, c.Members[0])
				before := repeatedProposals(t, c.Members[1:])
				w := writeUniqueKeys(t, 100, c.Members[1:]...)
				lose(t, c)
				w.verify(c)
				repeated := repeatedProposals(t, c.Members[1:]) - before
				if program == current && (repeated == 0 || len(w.failures) > 0) {
					t.Errorf("%v proposals were repeated, and these failed: %v", repeated, w.failures)
				}
				if loss == "paused" && w.early > 0 { // an older leader may still forward them
					t.Errorf("%d puts did not wait for their outcome: %v", w.early, w.failures[0])
				}
			})
		}
	}
}
