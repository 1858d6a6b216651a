package fleet

import (
	"fmt"
	"time"

	"sluice/bench/report/term"
)

// The pass marks are Kubernetes' objectives. A figure must be below its mark, and no request may fail.
const (
	writeMark    = time.Second      // p99
	listPageMark = 30 * time.Second // every page
	watchMark    = 3 * time.Second  // p99; after it, a consistent list gives up on the cache
	slowShareMax = 0.01

	marksText = "no failed request, write p99 under 1 s, every list page under 30 s, watch delay p99 under 3 s"

	// lateMark is the generator's own lateness at p99 from which it distorts the result.
	lateMark = writeMark / 10
	// busyShare is the share of the machine's cores from which the machine counts as fully used.
	busyShare = 0.85
)

// missed returns the pass marks that a phase missed. memoryLimit is in bytes for each member, and 0 without a limit.
func missed(p PhaseResult, memoryLimit int64) (reasons []string) {
	if p.Failed > 0 {
		reasons = append(reasons, failures(p.Failed, p.FirstError))
	}
	for _, m := range []struct {
		name   string
		millis float64
		mark   time.Duration
	}{
		{"write p99", p.WriteP99, writeMark}, {"slowest list page", p.PageMax, listPageMark},
		{"watch delay p99", p.WatchP99, watchMark},
	} {
		if underLoad(p.Name) && m.millis >= float64(m.mark.Milliseconds()) {
			reasons = append(reasons, fmt.Sprintf("%s of %.2f s is not under %v", m.name, m.millis/1000, m.mark))
		}
	}
	if reason := overLimit(p.Largest, memoryLimit); reason != "" {
		reasons = append(reasons, reason)
	}
	return reasons
}

func failures(n int, first string) string {
	return fmt.Sprintf("%s, first: %s", term.Count(n, "failed request"), first)
}

func overLimit(mebibytes float64, limit int64) string {
	if limit <= 0 || mebibytes*(1<<20) <= float64(limit) {
		return ""
	}
	return fmt.Sprintf("a member's %.0f MiB of anonymous memory exceed the limit of %d MiB", mebibytes, limit>>20)
}

// lost returns the mark that a phase misses even if all its remaining requests are fast, or "".
func (c *record) lost() string {
	switch {
	case c.failed > 0:
		return failures(c.failed, c.firstError)
	case c.planned.writes > 0 && float64(c.slowWrites) > slowShareMax*c.planned.writes:
		return fmt.Sprintf("write p99 is not under %v", writeMark)
	case c.planned.events > 0 && float64(c.slowEvents) > slowShareMax*c.planned.events:
		return fmt.Sprintf("watch delay p99 is not under %v", watchMark)
	}
	return ""
}

// machine is the generator's machine.
type machine struct {
	cores  int
	shared bool // with the members
}

// bottleneck describes the first phase in which the generator limited the result, or returns "".
func (m machine) bottleneck(phases []PhaseResult) string {
	for _, p := range phases {
		if !underLoad(p.Name) {
			continue
		}
		if p.LateP99 >= float64(lateMark.Milliseconds()) {
			return fmt.Sprintf("%s: it sent requests %.0f ms late at p99", p.Name, p.LateP99)
		}
		used := p.GeneratorCPU
		if m.shared && p.GeneratorCPU > p.CPU {
			used += p.CPU
		}
		if p.Seconds >= 1 && used >= busyShare*float64(m.cores)*p.Seconds {
			return fmt.Sprintf("%s: it used %.1f of %d cores, and the machine was fully used",
				p.Name, p.GeneratorCPU/p.Seconds, m.cores)
		}
	}
	return ""
}
