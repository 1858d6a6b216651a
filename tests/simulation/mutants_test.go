package simulation

import (
	"cmp"
	"flag"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"sluice/tests/testkit/mutation"
)

var _ = flag.Bool("mutants", false, "check that ordinary seeds find the faults that releases have had")

// mutant brings a known fault back. No scenario is written for it.
type mutant struct {
	name    string
	breaks  promise
	seed    uint64 // that has found it; 0 if none has
	changes []mutation.Change
}

func mutants() []mutant {
	const checkpoints = "stages/expire/core_checkpoint.go"
	return []mutant{{
		name: "a returning member outruns its compactions", breaks: quorumServes, seed: 22,
		changes: []mutation.Change{
			{File: "stages/apply/backlog.go", Old: "if !s.backlog.waiting.Load() {", New: "if true {"},
			{File: "stages/apply/batch.go", Old: " && !batches[len(batches)-1].(Batch).Missed", New: " && true"},
			{File: "stages/replicate/config.go", Old: "if s.QuotaBytes > 0 {", New: "if false {"},
		},
	}, {
		name: "each renewal after an election waits for a commit", breaks: leaseLives, seed: 48,
		changes: []mutation.Change{
			{File: checkpoints, Old: "c.clock.monotonic(limit-grace-l.ttl*second)", New: "math.MinInt64"},
			{File: checkpoints, Old: "lateRenewalsMax = 8", New: "lateRenewalsMax = 1 << 30"},
		},
	}, {
		name: "all holds of a lease have the same key", breaks: oneHolder, seed: 23,
		changes: []mutation.Change{
			{File: "server/rpc/internal/concurrency/key.go", Old: "if !p.unique {", New: "if true {"},
		},
	}, {
		name: "a lagging member obeys a deleted administrator", breaks: revokedStays, seed: 10,
		changes: []mutation.Change{{
			File: "server/rpc/identity.go", Old: "\t\treturn nil\n\t}\n\treturn s.barrierForWrite(ctx)", New: "}\nreturn nil",
		}},
	}, {
		name: "a member that restarts before its first entry joins again", breaks: troubleEnds, seed: 6,
		changes: []mutation.Change{{
			File: "runtime/start/bootstrap/recover.go", Old: "if s.HardState.IsZero() && (s.LastIndex() == 0 ||",
			New: "if (s.HardState.IsZero() || !c.NewCluster) && (s.LastIndex() == 0 ||",
		}},
	}, {
		name: "a stream stays open without its revoked watcher", breaks: neverStale, seed: 1,
		changes: []mutation.Change{
			{File: "server/rpc/internal/watchsend/guard.go", Old: "len(g.watchers) && !g.shared {", New: "-1 {"},
		},
	}, {
		name: "a start does not compare its history", breaks: membersAgree, seed: 25,
		changes: []mutation.Change{
			{File: "runtime/start/compare/worker.go", Old: "if w.cfg.Wanted {", New: "if false {"},
			{
				File: "stages/replicate/core_contradiction.go", Old: "index, term := m.GetIndex(), m.GetLogTerm()",
				New: "if true {\nreturn false\n}\nindex, term := m.GetIndex(), m.GetLogTerm()",
			},
		},
	}, {
		name: "a leader renews from the state of its earlier term", breaks: leaseLives,
		changes: []mutation.Change{{
			File: "runtime/member/adapters.go", Old: "term != 0 && s.m.replicate.LeaderTerm() == term",
			New: "s.m.replicate.LeaderTerm() != 0",
		}},
	}, {
		name: "a lease's keys do not wait for announced puts", breaks: linearizable, seed: 1,
		changes: []mutation.Change{{File: "runtime/member/facade.go", Old: "m.Applied(term, index)", New: "m.Applied(term, index*0)"}},
	}, {
		name: "the changes of leases are announced", breaks: linearizable, seed: 1,
		changes: []mutation.Change{{
			File: "stages/replicate/core_announce.go", Old: " && wire.WritesKeys(e.GetData())", New: " || wire.WritesKeys(nil)",
		}},
	}, {
		name: "the WAL is not synced", breaks: troubleEnds, seed: 448,
		changes: []mutation.Change{
			{File: "tests/simulation/cluster/disk.go", Old: "awaitSync(); err != nil {", New: "awaitSync(); true {"},
		},
	}, {
		name: "reads pass no barrier", breaks: linearizable, seed: 451,
		changes: []mutation.Change{{
			File: "tests/testkit/traffic/mix.go", Old: "[]clientv3.OpOption(nil)",
			New: "[]clientv3.OpOption{clientv3.WithSerializable()}",
		}},
	}}
}

func TestEveryMutantMatchesTheSource(t *testing.T) {
	for _, m := range mutants() {
		t.Run(m.name, func(t *testing.T) { mutation.Overlay(t, m.changes...) })
	}
}

// TestSeedsFindKnownFaults searches from each mutant's seed on, or from -seed, for five minutes or for -for. A mutant
// without a seed is searched for only with -seed.
func TestSeedsFindKnownFaults(t *testing.T) {
	for _, m := range mutants() {
		if m.seed == 0 && *seedFlag == 0 {
			continue
		}
		t.Run(m.name, func(t *testing.T) {
			program := filepath.Join(t.TempDir(), "mutant.test")
			build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-o", program,
				"-overlay", mutation.Overlay(t, m.changes...))
			if output, err := build.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
			began, tried, found := time.Now(), 0, false
			first := cmp.Or(*seedFlag, m.seed)
			seeds := seedsFrom(first, cmp.Or(*forFlag, 5*time.Minute))
			search(t, program, seeds, func(seed uint64, o outcome, dir string) bool {
				tried, found = tried+1, o.Broken == m.breaks
				if found {
					t.Logf("found after %d seeds and %v: seed %d, %s", tried, round(time.Since(began)), seed, o.Failure)
				} else if o.Broken != "" {
					t.Logf("%s\n%s", describeOutcome(seed, o), keepLog(seed, dir))
				}
				return !found
			})
			if !found {
				t.Errorf("none of %d seeds from %d on breaks the promise that %s", tried, first, m.breaks)
			}
		})
	}
}
