package incidents

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"sluice/internal/event"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestJobThatDeletesEverySecondStoresOneEventAMinute(t *testing.T) {
	inCluster(t, func(t *testing.T, c *fakeCluster) {
		c.startAll()
		for i := range 600 { // round robin
			e := event.Act(event.Deletion, "CN=batch at 10.0.0.7", "deleted 2,000 keys.")
			e.Keys, e.Names = 2000, fmt.Sprintf(" under /job/%d/", i)
			e.Command = fmt.Sprintf("sluice revert --prefix /job/%d/ --only-deleted --to-revision %d", i, 1e6+i)
			c.members[i%3].events.Add(e)
			wait.Advance(time.Second)
		}
		wait.Advance(70 * time.Second)
		h := c.members[0].history
		items, err := h.read(query{From: h.now().Add(-9 * time.Minute), To: h.now()})
		testkit.Check(t, err)
		for _, item := range items {
			var s summary
			testkit.Check(t, json.Unmarshal(item, &s))
			if !s.At.IsZero() && (len(s.Events) > 1 || len(item) > 600) {
				t.Errorf("%d bytes: %s", len(item), item)
			}
		}
		const last = "CN=batch at 10.0.0.7 deleted 2,000 keys under /job/599/. " +
			"This is the largest of at least 20 such events in that minute."
		if got := texts(c.members[1].since(time.Hour).Events, event.Deletion); len(got) != 15+10 || got[24] != last {
			t.Errorf("%d events: %q", len(got), got)
		}
	})
}
