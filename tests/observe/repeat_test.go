//go:build integration || long

package observe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestRepeatedWriteIsOneTraceThatShowsTheWaitForALeader(t *testing.T) {
	r := newReceiver(t)
	c := start(t, false, r.flags(), prioritize)
	attempt := 0
	right(t, func() error { // on a busy machine, the election can come before the put
		leader, followers := c.roles()
		asked := followers[0]
		c.put(asked, "k", patience)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		repeats := func() float64 {
			samples, err := asked.Scrape(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return samples["sluice_proposals_repeated_total"]
		}
		attempt++
		id, before := fmt.Sprintf("%032x", attempt), repeats()

		stop(t, leader)
		defer resume(t, leader)
		began := time.Now()
		if _, err := c.clients[asked.Name].Put(traced(ctx, id, parent), "k", "v"); err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		if repeats() == before {
			return errors.New("the put was not repeated")
		}
		_, spans := r.await(t, "the put's trace", func(trace string, spans []span) bool {
			return trace == id && len(instances(spans)) == 2 && has(spans, asked.Name, "etcdserverpb.KV/Put")
		})
		checkTree(t, spans, parent)
		if !slices.ContainsFunc(spans, func(s span) bool { return s.name == "propose" && s.took > took/2 }) {
			return errors.New("no propose span has the wait for the leader")
		}
		if !slices.ContainsFunc(spans, func(s span) bool { return s.attributes["sluice.cause"] == "leader" }) {
			v, err := c.verdict(asked, began, "Put")
			return errors.Join(fmt.Errorf("the verdict is not the election: %+v", v), err)
		}
		return nil
	})
}
