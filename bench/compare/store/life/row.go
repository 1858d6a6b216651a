package life

import (
	"fmt"
	"time"

	"sluice/bench/report/term"
)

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

func startTable(out *term.Writer) func(cells ...string) {
	return out.Stream(term.Table{Keys: 2, Head: []string{
		"server", "step", "time, s", "CPU, s", "read, MB", "read / file", "anon., MiB", "file, MB", "failed calls",
		"write p99, ms", "write max, ms", "OOM kills",
	}}, 6, 10, 6, 6, 6, 6, 6, 6, 6, 7, 7, 5)
}

func (r Row) cells(server string) []string {
	fixed := func(digits int, v float64) string { return fmt.Sprintf("%.*f", digits, v) }
	step := r.Step
	if r.Err != nil {
		step += " FAILED"
	}
	return []string{
		server, step, fixed(2, r.Time.Seconds()), fixed(2, r.CPU.Seconds()),
		fixed(0, float64(r.ReadBytes)/1e6), fixed(2, float64(r.ReadBytes)/float64(max(r.FileBytesBefore, 1))),
		fmt.Sprint(r.AnonymousBytesMax >> 20), fixed(0, float64(r.FileBytes)/1e6), fmt.Sprint(r.FailedCalls),
		fixed(1, r.WriteP99.Seconds()*1000), fixed(1, r.WriteMax.Seconds()*1000), fmt.Sprint(r.MemoryKills),
	}
}
