package fleet

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/internal/sleep"
)

// The names of the phases.
const (
	NameFill          = "fill"
	NameSteady        = "steady"
	NameBurst         = "burst"
	NameCompaction    = "compaction"
	NameCacheCheck    = "cache-check"
	NameAPIRestart    = "apiserver-restart"
	NameMemberRestart = "member-restart"

	NameAfterCompaction = "after-compaction"
	NameDefragmentation = "defragmentation"
	NameBackup          = "backup"
	NameMemberReturn    = "member-return"
)

// Phase is a part of a trial during which the model's requests are sent.
type Phase struct {
	name   string
	pace   pace
	length time.Duration // 0 if the phase lasts as long as its work
	work   func(t *trial, ctx context.Context) error
}

// Steady is the model's load alone.
func Steady(length time.Duration) Phase { return timed(NameSteady, steadyPace, length) }

func timed(name string, p pace, length time.Duration) Phase {
	return Phase{name, p, length, func(_ *trial, ctx context.Context) error { return sleep.OrError(ctx, length) }}
}

// PhaseNames returns the phases that a user can choose, in their order.
func PhaseNames() []string {
	return []string{NameSteady, NameBurst, NameCompaction, NameCacheCheck, NameAPIRestart, NameMemberRestart}
}

// optionalPhases run only on request, and only on started members.
func optionalPhases() []string {
	return []string{NameAfterCompaction, NameDefragmentation, NameBackup, NameMemberReturn}
}

func checkPhaseNames(names, known []string) error {
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown phase %q: choose from %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// phases returns the chosen phases that run under load. The steady phase always runs.
func (o Options) phases() []Phase {
	all := []Phase{
		Steady(o.Period), timed(NameBurst, burstPace, o.Period*2/5),
		{name: NameCompaction, work: (*trial).compactSteady},
		timed(NameAfterCompaction, steadyPace, min(o.Period, time.Minute)),
		{name: NameCacheCheck, work: (*trial).checkCache}, {name: NameAPIRestart, work: (*trial).restartAPIServer},
		{name: NameBackup, work: (*trial).backUp}, {name: NameDefragmentation, work: (*trial).defragment},
	}
	return slices.DeleteFunc(all, func(p Phase) bool {
		return p.name != NameSteady && !o.runs(p.name) || p.name == NameCompaction && !o.Compact
	})
}

// compactSteady removes the history of the steady phase, which is one period.
func (t *trial) compactSteady(ctx context.Context) error { return t.store.compact(ctx, t.firstEnd) }

// checkCache is one API server's check: it lists each cached resource in turn, at the revision of its cache.
func (t *trial) checkCache(ctx context.Context) error {
	for r := range Events {
		if err := t.list(ctx, 0, r, t.start); err != nil {
			return err
		}
	}
	return nil
}

// restartAPIServer ends one API server's watches, lists all resources at once, and watches from the lists' revision.
// Its share of the writes continues meanwhile.
func (t *trial) restartAPIServer(ctx context.Context) error {
	const apiServer = apiServers - 1
	var lists sync.WaitGroup
	for r := range Events {
		lists.Go(func() {
			t.watchers[apiServer][r].stop()
			if err := t.listByStream(ctx, apiServer, r, t.start); err != nil && ctx.Err() == nil {
				t.recorder.fail(err)
			}
			t.watch(ctx, apiServer, r, t.start)
		})
	}
	lists.Wait()
	return nil
}
