package deterministic

import (
	"fmt"
	"testing"
)

func joinMutants() []mutant {
	const dir = "runtime/start/join/"
	return []mutant{{
		name: "a majority of empty members founds a cluster",
		file: dir + "core_found.go", old: "len(causes) > 0", new: "len(causes) >= len(all)",
		want: "founded a cluster although m. has data",
	}, {
		// Random member IDs alone would keep the messages of two clusters apart.
		name: "all IDs follow from the flags",
		file: dir + "found.go", old: "rand.Text()", new: "rand.Text()[:0]",
		also: &mutant{
			file: "runtime/start/bootstrap/place.go",
			old:  "ticket := rand.Text()", new: "ticket := rand.Text()\nif !renew {\nticket = c.Name\n}",
		},
		want: "two clusters mix",
	}, {
		name: "an emptied member takes its unpublished ID",
		file: dir + "core.go", old: `irreplaceable && (entry.Name == "" ||`, new: "(irreplaceable || true ||",
		want: "voted twice|two leaders|log corrupted, truncated, or lost",
	}, {
		name: "a member waits for a first state that is lost",
		file: dir + "catchup.go", old: "return lostError{}", new: "return nil",
		want: "no progress",
	}}
}

func TestSearchFindsRemovedSafeguardsOfJoining(t *testing.T) {
	for _, m := range joinMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, "TestMembersFindTheirPlace", fmt.Sprint("-auto-seeds=", max(*autoSeeds, 1000)),
				"-violation="+m.want)
		})
	}
}
