package cli

import (
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"sluice/server/cli/cmdline"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/memory"
)

const (
	// limitStep is the unit in which the soft limit follows a heap that has outgrown it. Each change stops the world.
	limitStep = 1 << 20
	// overrunInterval is the shortest time between two warnings about such a heap.
	overrunInterval = time.Minute
)

// detectMemory sizes the member for --memory-limit and this process's limits.
func detectMemory(d *daemon.Daemon, cfg *config.Config, log *zap.Logger) {
	setting := cfg.Number(memory.Setting)
	detected, err := memory.Detect()
	if err != nil && setting == 0 {
		log.Info("cannot read the cgroup's memory limit; set --memory-limit if there is one", zap.Error(err))
	}
	limit := memory.Choose(setting, detected)
	if limit.Bytes < setting {
		log.Warn("--memory-limit exceeds the cgroup's limit; using the cgroup's",
			zap.Int64("memory-limit-bytes", setting), zap.Int64("cgroup-bytes", limit.Bytes))
	}
	d.LimitMemory(limit)
}

// withinMemoryLimit paces the collector of a command that rebuilds a database as a member's. Its heap gets half of the
// container's memory. The rest is for the database's pages, or for a member that runs beside it.
func withinMemoryLimit(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		limit, _ := memory.Detect() // one that cannot be read is no limit
		defer pace(cmdline.Environ(cmd), newHeapLimit(limit.Hard/2, zap.NewNop()))()
		return run(cmd, args)
	}
	for _, sub := range cmd.Commands() {
		withinMemoryLimit(sub)
	}
	return cmd
}

// softLimit returns the budget, unless that leaves too little room above what a collection cannot free. A fixed limit
// below that would make the collector run continuously without saving anything.
func softLimit(budget int64, h heap) int64 {
	needed := int64(h.live + h.overhead)
	return max(budget, (needed+needed/8)/limitStep*limitStep+2*limitStep)
}

// heapLimit maintains the Go runtime's soft memory limit. The zero value leaves it alone.
type heapLimit struct {
	log      *zap.Logger
	budget   int64
	original int64 // from GOMEMLIMIT
	current  int64
	warned   time.Time
}

// newHeapLimit limits the heap to budget, or to GOMEMLIMIT if that is less. A budget of 0 is no limit.
func newHeapLimit(budget int64, log *zap.Logger) heapLimit {
	original := debug.SetMemoryLimit(-1)
	return heapLimit{log: log, budget: min(budget, original), original: original, current: original}
}

// update is called after each collection.
func (l *heapLimit) update(h heap) {
	if l.budget == 0 {
		return
	}
	if want := softLimit(l.budget, h); want != l.current {
		l.current = want
		debug.SetMemoryLimit(want)
	}
	if int64(h.live+h.overhead) > l.budget && time.Since(l.warned) >= overrunInterval {
		l.warned = time.Now()
		l.log.Warn("live heap exceeds its share of the memory limit; compact the history or raise the limit",
			zap.Uint64("live-bytes", h.live+h.overhead), zap.Int64("budget-bytes", l.budget))
	}
}

func (l *heapLimit) restore() {
	if l.budget != 0 {
		debug.SetMemoryLimit(l.original)
	}
}
