//go:build integration || long

package conformance

import (
	"context"
	"errors"
	"flag"
	"net/http"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
)

var (
	floodFor     = flag.Duration("flood", 2*time.Second, "how long the flood test floods")
	floodClients = flag.Int("flood-clients", 50, "connections of the flood test")
	floodLeases  = flag.Int("flood-leases", 200, "leases of 5 s that stay alive in it")
	floodTune    = flag.String("flood-tune", "waiting-bytes-max=4MiB", "settings of the member in it: name=value,name=value")
	floodBlame   = flag.Duration("flood-blame", 0, "tell which stages the small puts that took longer spent their time in")
	floodBeside  = flag.Bool("flood-beside", false, "time small puts at an idle member too: what the flood does to the machine")
	floodEtcd    = flag.Bool("flood-etcd", false, "flood the reference instead, to compare with")
)

// TestFlood floods a member with large puts on many connections. Leases of 5 s stay alive, /readyz never fails, and no
// put fails but by a refusal. How long refusals and a small client's puts take is told, not judged: the machine may be
// busy with other things. That the small one does not wait behind the flood's queue is shown in virtual time, by the
// propose stage's own tests.
//
// The flood comes from a process of low priority: floods come from other machines, and here it would otherwise
// take the processor from the member and from the small client, and the figures would tell of the scheduler.
func TestFlood(t *testing.T) {
	d := floodTarget(t)
	start(t, d)
	ctx := within(t, 5*time.Minute+3**floodFor)
	c := connect(t, d)
	var beside *clientv3.Client
	if *floodBeside {
		idle := sluice(t)
		start(t, idle)
		beside = connect(t, idle)
	}
	leases := keepAlive(ctx, t, d, *floodLeases)
	quiet := smallPuts(ctx, t, c, max(time.Second, *floodFor/10))
	flooding, stop := context.WithTimeout(ctx, *floodFor)
	defer stop()
	outcome := beginFlood(ctx, t, flood{URL: d.Client, Clients: *floodClients, For: *floodFor})
	var all sync.WaitGroup
	all.Go(func() { compactOften(flooding, c) })
	all.Go(func() { probe(flooding, t, d) })
	if *floodBlame > 0 {
		all.Go(func() { tellBlame(flooding, t, d) })
	}
	if beside != nil {
		all.Go(func() { t.Logf("small puts: an idle member beside %s", smallPuts(ctx, t, beside, *floodFor).done) })
	}
	small := smallPuts(ctx, t, c, *floodFor)
	all.Wait()
	o := outcome()
	t.Logf("%d puts of the flood; %d refused: %s", o.Puts, o.Refused, o.Refusals)
	t.Logf("small puts: quiet %s", quiet.done)
	t.Logf("small puts: flood %s; refused %s", small.done, small.refused)
	if o.Refused > 0 {
		t.Logf("refusals as the member measured them: %s", refusalTimes(ctx, t, d))
	}
	if o.Failed != "" {
		t.Error(o.Failed)
	}
	for i, id := range leases {
		r, err := c.TimeToLive(ctx, id)
		if err != nil || r.TTL <= 0 {
			t.Fatalf("lease %d of %d is gone: %+v, %v", i, len(leases), r, err)
		}
	}
	if o.Puts+o.Refused < int64(*floodClients) {
		t.Errorf("%d puts of %d clients: that is no flood", o.Puts+o.Refused, *floodClients)
	}
}

// floodTarget is the member that is flooded.
func floodTarget(t *testing.T) *process.Daemon {
	const quota = "--quota-backend-bytes=8589934592"
	if *floodEtcd {
		return etcd(t, quota)
	}
	extra := []string{quota}
	if *floodTune != "" {
		extra = append(extra, "--tune="+*floodTune)
	}
	if *floodBlame > 0 {
		extra = append(extra, "--trace-slow="+floodBlame.String())
	}
	return sluice(t, extra...)
}

// smallPuts are the times of one client's small puts, one after the other, of those that were refused apart.
func smallPuts(ctx context.Context, t *testing.T, c *clientv3.Client, long time.Duration) (p struct{ done, refused times }) {
	t.Helper()
	for end := time.Now().Add(long); time.Now().Before(end) || len(p.done)+len(p.refused) < 10; {
		began := time.Now()
		_, err := c.Put(ctx, "small", "v")
		switch took := time.Since(began); {
		case err == nil:
			p.done = append(p.done, took)
		case errors.Is(err, rpctypes.ErrTooManyRequests):
			p.refused = append(p.refused, took)
		default:
			t.Errorf("small put: %v", err)
			return p
		}
		time.Sleep(5 * time.Millisecond) // between puts: a client that sends little
	}
	return p
}

// keepAlive grants leases of 5 s and renews each for the test's life.
func keepAlive(ctx context.Context, t *testing.T, d *process.Daemon, n int) []clientv3.LeaseID {
	t.Helper()
	c := connect(t, d)
	ids := make([]clientv3.LeaseID, n)
	const atOnce = 32
	var all sync.WaitGroup
	for first := range atOnce {
		all.Go(func() {
			for i := first; i < n; i += atOnce {
				l, err := c.Grant(ctx, 5)
				if err != nil {
					t.Error(err)
					return
				}
				answers, err := c.KeepAlive(ctx, l.ID)
				if err != nil {
					t.Error(err)
					return
				}
				go func() {
					for range answers {
					}
				}()
				ids[i] = l.ID
			}
		})
	}
	all.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return ids
}

// compactOften keeps the history, and so the database, small.
func compactOften(ctx context.Context, c *clientv3.Client) {
	for ctx.Err() == nil {
		if r, err := c.Get(ctx, "small"); err == nil && r.Header.Revision > 2000 {
			_, _ = c.Compact(ctx, r.Header.Revision-2000) // one that comes late is refused
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}

// probe asks /readyz all the time.
func probe(ctx context.Context, t *testing.T, d *process.Daemon) {
	for n := 1; ctx.Err() == nil; n++ {
		resp, err := d.HTTP().Get(d.Client + "/readyz")
		if err != nil {
			t.Errorf("/readyz, request %d: %v", n, err)
			return
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("/readyz, request %d: %s", n, resp.Status)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}
