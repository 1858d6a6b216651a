package local

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice/bench/process"
	"sluice/internal/sleep"
)

// lossPoll is how often the members are asked for dropped traces.
const lossPoll = 2 * time.Second

// reportLostTraces sends a line whenever members have dropped traces, until ctx ends.
func reportLostTraces(ctx context.Context, members []*process.Daemon, lines chan<- string) {
	reported := make([]float64, len(members))
	for sleep.For(ctx, lossPoll) {
		var losses []string
		for i, d := range members {
			if n, err := droppedTraces(ctx, d); err == nil { // a member may be down or paused
				if n > reported[i] {
					losses = append(losses, fmt.Sprintf("%.0f on %s", n-reported[i], d.Name))
				}
				reported[i] = n
			}
		}
		if losses == nil {
			continue
		}
		select {
		case lines <- "traces did not reach Jaeger: " + strings.Join(losses, ", "):
		case <-ctx.Done():
		}
	}
}

func droppedTraces(ctx context.Context, d *process.Daemon) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, lossPoll)
	defer cancel()
	metrics, err := d.Scrape(ctx)
	return process.SumSamples(metrics, "sluice_trace_dropped_total{"), err
}
