package main

import (
	"fmt"
	"slices"

	"github.com/google/pprof/profile"

	"sluice/bench/report/term"
)

// samplesMin is the number of samples below which a stage gets no projection. The standard error is then over 20 %.
const samplesMin = 25

// rest is the work that spreads over many goroutines.
const rest = "RPC, peers, GC and others"

var rows = []string{"propose", "replicate", "persist", "apply", "backend", "watch", "expire", rest}

// costTable divides a CPU profile, during which the member served this many puts, by the goroutines' stage labels.
func costTable(p *profile.Profile, puts int) term.Table {
	samples, nanos := map[string]int64{}, map[string]float64{}
	for _, s := range p.Sample {
		name := rest
		if label := s.Label["stage"]; len(label) > 0 && slices.Contains(rows, label[0]) {
			name = label[0]
		}
		samples[name] += s.Value[0]
		nanos[name] += float64(s.Value[1]) / float64(puts)
	}
	t := term.Table{Keys: 1, Head: []string{"stage", "samples", "CPU µs/put", "full at, puts/s (projected)"}}
	for _, name := range rows {
		rate := "-"
		if name != rest && samples[name] >= samplesMin {
			rate = fmt.Sprintf("%.0f", 1e9/nanos[name])
		}
		t.Rows = append(t.Rows, []string{name, fmt.Sprint(samples[name]), fmt.Sprintf("%.2f", nanos[name]/1e3), rate})
	}
	return t
}
