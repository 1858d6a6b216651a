package incidents

import (
	"testing"
	"time"

	"sluice/internal/cause"
	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/server/report"
)

func TestPlannedStopExcusesClusterWideTroubleOnlyNearItsEdges(t *testing.T) {
	start := time.Unix(6000, 0)
	events := []event.Event{
		{At: start.Add(10 * time.Second), Kind: event.Stop, Text: "m3 is stopping."},
		{At: start.Add(250 * time.Second), Kind: event.Start, Text: "m3 started Sluice."},
	}
	noLeader := func(from, to int) report.Trouble {
		return report.Trouble{Cause: string(condition.NoLeader), Seen: []int{from, to}}
	}
	for name, c := range map[string]struct {
		minute  time.Duration
		trouble report.Trouble
		listed  bool
	}{
		"an election at the stop":    {0, noLeader(11, 13), false},
		"no leader after the stop":   {0, noLeader(11, 59), true},
		"the absence itself":         {2, report.Trouble{Cause: string(condition.Unreachable), Members: []string{"m3"}}, false},
		"slow calls in the meantime": {2, report.Trouble{Cause: cause.Unknown}, true},
		"slow calls at the return":   {4, report.Trouble{Cause: cause.Unknown}, false},
	} {
		view := summary{Point: Point{At: start.Add(c.minute * time.Minute), Trouble: &c.trouble}}
		if got := mergeMinutes([]summary{view}, events)[0].Trouble; (got != nil) != c.listed {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestIncidentKeepsNamingTheWriterThatFilledTheDatabase(t *testing.T) {
	start := time.Unix(6000, 0)
	filled := report.Trouble{Cause: cause.Alarm, Client: "batch", Prefix: "/jobs/", Role: report.Writer}
	refused := report.Trouble{Cause: cause.Alarm, Client: "shop", Prefix: "/carts/", Role: report.Affected}
	got := incidentsOf([]Point{
		{At: start, Failed: 1, Trouble: &filled}, {At: start.Add(time.Minute), Failed: 900, Trouble: &refused},
	})
	if len(got) != 1 || got[0].Client != "batch" || got[0].Prefix != "/jobs/" {
		t.Errorf("got %+v", got)
	}
}
