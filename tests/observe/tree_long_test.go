//go:build long

package observe

import (
	"context"
	"slices"
	"testing"
	"time"

	"sluice/bench/process"
)

// At ratio 0, one slow put to a follower among many fast ones is exported whole, with the spans
// of all three members, and no fast one is.
func TestSlowAmongFast(t *testing.T) {
	r := newReceiver(t)
	c := start(t, false, r.flags("--trace-slow=1s"), nil)
	_, followers := c.roles()
	asked, client := followers[0], c.clients[followers[0].Name]
	ctx, cancel := context.WithTimeout(t.Context(), 10*patience)
	defer cancel()
	flood := func() {
		done := make(chan error)
		const writers = 16
		for range writers {
			go func() {
				var err error
				for i := 0; i < *puts/2/writers && err == nil; i++ {
					_, err = client.Put(ctx, "fast", "v")
				}
				done <- err
			}()
		}
		for range writers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
	}
	flood()
	pause(t, c, asked, func() { c.put(asked, "slow", patience) })
	flood()
	id, spans := r.await(t, "the slow put's trace", func(_ string, spans []span) bool {
		return len(instances(spans)) == 3 && has(spans, asked.Name, "etcdserverpb.KV/Put")
	})
	checkTree(t, spans, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	for other, spans := range r.traces {
		i := slices.IndexFunc(spans, func(s span) bool { return s.parent == "" })
		if other == id || i < 0 || spans[i].name == "flush" { // which the slow put links to
			continue
		}
		// A machine with other loads has requests that queue long: these are to be told of too.
		if s := spans[i]; s.took < time.Second && s.attributes["sluice.kept"] != "queued" {
			t.Errorf("a fast request was exported: %+v", s)
		}
	}
}

// pause stops all members but one while work runs, and lets them go on after 1.2 s.
func pause(t *testing.T, c *cluster, but *process.Daemon, work func()) {
	t.Helper()
	var others []*process.Daemon
	for _, d := range c.Members {
		if d != but {
			others = append(others, d)
		}
	}
	stop(t, others...)
	timer := time.AfterFunc(1200*time.Millisecond, func() { resume(t, others...) })
	defer timer.Stop()
	work()
}
