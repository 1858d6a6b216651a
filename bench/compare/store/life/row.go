package life

import (
	"fmt"
	"time"

	"sluice/bench/report/term"
)

const rowFormat = "%-6s %-10s %7s %7s %6s %6s %5s %6s %6s %8s %8s %5s"

// Row is the result of one step.
type Row struct {
	Step string
	Time time.Duration
	Usage
	FileBytesBefore, FileBytes int64
	FailedCalls, MemoryKills   int
	WriteP99, WriteMax         time.Duration
	Err                        error // nil if the step completed
}

func printHead(out *term.Writer) {
	out.Linef(rowFormat, "", "", "time,", "CPU,", "read,", "read /", "anon.,", "file,",
		"failed", "write", "write", "OOM")
	out.Linef(rowFormat, "server", "step", "s", "s", "MB", "file", "MiB", "MB", "calls", "p99, ms", "max, ms", "kills")
}

func (r Row) print(out *term.Writer, server string) {
	fixed := func(digits int, v float64) string { return fmt.Sprintf("%.*f", digits, v) }
	failure := ""
	if r.Err != nil {
		failure = " FAILED"
	}
	out.Linef(rowFormat+"%s", server, r.Step, fixed(2, r.Time.Seconds()), fixed(2, r.CPU.Seconds()),
		fixed(0, float64(r.ReadBytes)/1e6), fixed(2, float64(r.ReadBytes)/float64(max(r.FileBytesBefore, 1))),
		fmt.Sprint(r.AnonymousBytesMax>>20), fixed(0, float64(r.FileBytes)/1e6), fmt.Sprint(r.FailedCalls),
		fixed(1, r.WriteP99.Seconds()*1000), fixed(1, r.WriteMax.Seconds()*1000), fmt.Sprint(r.MemoryKills), failure)
}
