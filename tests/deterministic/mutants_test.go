package deterministic

import (
	"cmp"
	"flag"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"sluice/tests/testkit/mutation"
)

var _ = flag.Bool("mutants", false, "check that the search finds removed safeguards; builds a binary for each")

// mutant is a source change that removes one safeguard.
type mutant struct {
	name           string
	file, old, new string
	also           *mutant // a further change, in another file
	outcomesOnly   bool    // the search must reach the harm itself
	scenario       string  // the test that finds it, if that is not the usual one
	want           string  // pattern of the violation
}

// TestEveryMutantMatchesTheSource runs without -mutants and builds nothing. Add every new table to it.
func TestEveryMutantMatchesTheSource(t *testing.T) {
	for _, m := range slices.Concat(generalMutants(), unsyncedMutants(), repeatMutants(), electionMutants(),
		joinMutants(), roleMutants(), scrubMutants(), pacerMutants(), roundTripMutants()) {
		t.Run(m.name, func(t *testing.T) { m.overlay(t) })
	}
}

func generalMutants() []mutant {
	return []mutant{{
		name: "vote requests do not wait for the disk",
		file: "stages/replicate/ready.go", old: "deferVoteRequests(rd.Messages)", new: "rd.Messages",
		outcomesOnly: true, want: "two leaders|divergence",
	}, {
		name: "membership changes do not wait for the disk",
		file: "stages/replicate/core_durability.go", old: "return len(g.pending) > 0 &&", new: "return false &&",
		outcomesOnly: true, want: "no progress",
	}, {
		name: "a departing leader commits its own removal",
		file: "stages/replicate/core_departure.go", old: "len(voters) != 2", new: "true",
		outcomesOnly: true, want: "no progress",
	}, {
		name: "any read index is accepted",
		file: "stages/replicate/core_reads.go", old: " || round > c.round", new: "",
		want: "stale read",
	}, {
		name: "a read is retried under the same number",
		file: "stages/propose/barrier.go", old: "if !fresh {\n\t\treturn round, 0", new: "if !fresh {\nreturn b.sent[0], 0",
		want: "read-index context .* twice",
	}, {
		name: "a change is checked only by the member that receives it",
		file: "runtime/reconfig/check.go", old: "r.kind, r.subject, err = decode(change.ConfChange); err != nil",
		new:  "r.kind, r.subject, err = decode(change.ConfChange); r.Forwarded && r.kind != promote",
		want: "a strict change",
	}, {
		name: "the leader does not wait for responses",
		file: "runtime/reconfig/check.go", old: "refused.err == nil && r.leads() {", new: "false {",
		want: "a strict change",
	}, {
		name: "a voter that stores nothing counts as live",
		file: "runtime/reconfig/live.go", old: "e.Stored >= e.Due", new: "true",
		want: "a strict change",
	}, {
		name: "entries are not synced",
		file: "stages/persist/core.go", old: "step{entries: entries})\n\tp.sync = true", new: "step{entries: entries})",
		outcomesOnly: true, want: "before it was durable",
	}, {
		name: "a repair accepts a copy that ends within the log",
		file: "runtime/workers/repair/core.go", old: "return index > last", new: "return true",
		outcomesOnly: true, want: "synced .* and recovered|lost committed|does not start",
	}, {
		name: "a repair drops the vote",
		file: "runtime/workers/repair/core.go", old: "Vote: old.Vote, ", new: "",
		outcomesOnly: true, want: "synced .* and recovered|two leaders",
	}, {
		name: "a repair keeps an old term",
		file: "runtime/workers/repair/core.go", old: "donorTerm > old.Term", new: "false",
		want: "committed it",
	}, {
		name: "a chunk of events has the store's revision",
		file: "stages/watch/core_catchup.go", old: "revision = upTo", new: "revision = c.rev",
		want: "runs ahead",
	}, {
		name: "a probe is sent again for every heartbeat",
		file: "stages/replicate/core_probe.go", old: "case s.open && m.GetIndex() == s.index:", new: "case false:",
		want: "does not advance",
	}, {
		name: "a new leader does not extend leases",
		file: "stages/expire/core_checkpoint.go", old: "grace := 2 * c.electionTimeout", new: "grace := int64(0)",
		scenario: "TestRenewalsByADeposedLeaderLastTheirTTL", want: "ended early",
	}}
}

func TestSearchFindsRemovedSafeguards(t *testing.T) {
	for _, m := range generalMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, cmp.Or(m.scenario, "TestClusterStaysSafeAndRecovers"),
				fmt.Sprint("-seeds=", max(*seeds, 1000)), fmt.Sprint("-outcomes-only=", m.outcomesOnly))
		})
	}
}

func unsyncedMutants() []mutant {
	const core, ready = "stages/replicate/core_unsynced.go", "stages/replicate/ready.go"
	const deposed, unsynced = "TestReplacedEntriesDoNotCountAsSynced", "ahead of its WAL|before (it was|they were) durable"
	return []mutant{{
		name: "responses do not wait for the sync",
		file: ready, old: "\tc.answer(&a)\n", new: "c.answer(&a)\nif a.Snapshot == nil && a.HardState == nil {\n" +
			"c.respond(a.Responses)\na.Responses = nil\n}\n",
		outcomesOnly: true, want: "before it was durable on a quorum",
	}, {
		name: "the database does not wait for the WAL",
		file: "stages/apply/backend/logsync.go", old: "b.wal == nil ||", new: "true ||",
		want: "ahead of its WAL",
	}, {
		name: "replaced entries stay synced",
		file: core, old: "min(c.log.synced.index, last)", new: "min(c.log.synced.index, c.log.last())",
		scenario: deposed, want: unsynced + "|no progress",
	}, {
		name: "a write in flight vouches for replaced entries",
		file: core, old: "min(c.inFlight[i].last, last)", new: "min(c.inFlight[i].last, c.log.last())",
		scenario: deposed, want: unsynced,
	}, {
		name: "a queued write vouches for replaced entries",
		file: core, old: "c.appends[i].last = min(c.appends[i].last, last)", new: "_ = i",
		scenario: deposed, want: unsynced + "|out of range",
	}, {
		name: "entries that a snapshot replaces stay synced",
		file: ready, old: "c.supersede(c.commit)", new: "",
		scenario: deposed, want: unsynced + "|out of range|no progress",
	}, {
		name: "the database does not wait for the term",
		file: core, old: "c.syncedTerm >= c.standing.Term", new: "true",
		want: "with only term",
	}, {
		name: "unsynced entries leave memory",
		file: "stages/replicate/log.go", old: "min(at, l.synced.index)", new: "at",
		want: "cut its log",
	}, {
		name: "entries become stable before their snapshot",
		file: core, old: "if l.restoring() {", new: "if false {",
		scenario: deposed, want: "after acknowledging",
	}, {
		name: "unsynced entries are not limited",
		file: core, old: "l.synced.bytesAfter-rest > bytesMax", new: "false",
		want: "its limit is",
	}}
}

func TestSearchFindsRemovedSafeguardsOfUnsyncedEntries(t *testing.T) {
	for _, m := range unsyncedMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.expectFound(t, cmp.Or(m.scenario, "TestClusterStaysSafeAndRecovers"), fmt.Sprint("-seeds=", max(*seeds, 5000)),
				fmt.Sprint("-outcomes-only=", m.outcomesOnly))
		})
	}
}

func repeatMutants() []mutant {
	const bound, held = "stages/replicate/core_bound.go", "stages/replicate/held.go"
	const ready = "stages/replicate/ready.go"
	return []mutant{{
		name: "a forwarded proposal has no term",
		file: bound, old: " Term: new(status.GetTerm()),", new: "",
	}, {
		name: "a deposed leader forwards a bound proposal",
		file: held, old: "h.term != 0 && !c.leadsIn(h.term)", new: "false",
	}, {
		name: "a leader appends a proposal of its earlier term",
		file: held, old: "!c.leadsIn(h.term)", new: "!c.leads()",
	}, {
		name: "a held proposal loses its term",
		file: held, old: "c.held = append(c.held, h)", new: "h.term = 0\nc.held = append(c.held, h)",
	}, {
		name: "a new term counts before one of its entries is committed",
		file: bound, old: "p.term < c.standing.CommittedTerm", new: "p.term < c.standing.Term",
		also: &mutant{file: ready, old: "term > was.CommittedTerm", new: "true"},
	}, {
		name: "committed proposals stay bound",
		file: bound, old: "b.remove(wire.IDOf(e.GetData()))", new: "",
	}, {
		name: "a snapshot hides no outcome",
		file: ready, old: "c.bound = boundProposals{}", new: "c.commit = m.GetIndex()",
	}, {
		name: "an unsent proposal returns after its repetition",
		file: bound, old: "c.bound.byID[id].term == m.GetTerm()", new: "true",
	}, {
		name: "an unsent proposal stays bound",
		file: bound, old: "c.bound.remove(id)\n\t\t\tentries =", new: "entries =",
	}, {
		name: "a queued proposal reaches a member that was rolled back",
		file: "tests/deterministic/repeats_test.go", old: "reader == nil || reader.program != honoursTerms ||",
		new: "reader == nil ||",
	}}
}

func TestSearchFindsRemovedSafeguardsOfRepeatedProposals(t *testing.T) {
	for _, m := range repeatMutants() {
		t.Run(m.name, func(t *testing.T) {
			m.want = "applied before"
			m.expectFound(t, "TestNoRequestTakesEffectTwice", fmt.Sprint("-seeds=", max(*seeds, 8000)), "-outcomes-only")
		})
	}
}

func electionMutants() []mutant {
	return []mutant{{
		name: "neither candidate of a split vote backs off",
		file: "stages/replicate/core_election.go", old: "min(failed, outrankedDoublings)", new: "0",
		want: "no write was applied",
	}}
}

func TestSearchFindsRemovedSafeguardsOfElections(t *testing.T) {
	for _, m := range electionMutants() {
		t.Run(m.name, func(t *testing.T) { m.expectFound(t, "TestSlowVoterDoesNotSplitEveryVote", "-states=400") })
	}
}

// expectFound runs test with the change applied, and fails unless it reports the wanted violation.
func (m mutant) expectFound(t *testing.T, test string, flags ...string) {
	t.Helper()
	args := []string{"test", "-vet=off", "-overlay", m.overlay(t), ".", "-run=" + test, fmt.Sprint("-seed=", *firstSeed)}
	args = append(args, "-violation="+m.want) // an earlier seed may show another harm
	out, _ := exec.CommandContext(t.Context(), "go", append(args, flags...)...).CombinedOutput()
	found := regexp.MustCompile(`seed \d+: .*(` + m.want + `).*`).Find(out)
	if found == nil {
		t.Fatalf("want a violation that matches %q, got:\n%s", m.want, out)
	}
	t.Logf("%s", found)
}

// overlay returns the argument for the go command's -overlay flag.
func (m mutant) overlay(t *testing.T) string {
	var changes []mutation.Change
	for m := &m; m != nil; m = m.also {
		changes = append(changes, mutation.Change{File: m.file, Old: m.old, New: m.new})
	}
	return mutation.Overlay(t, changes...)
}
