package metrics

import "github.com/prometheus/client_golang/prometheus"

// Scrub holds the counters of scrubbing.
type Scrub struct {
	Rounds      prometheus.Counter // sluice_scrub_rounds_total
	Abstentions prometheus.Counter // sluice_scrub_abstentions_total
	Mismatches  prometheus.Counter // sluice_scrub_mismatches_total
	Passes      prometheus.Counter // sluice_scrub_passes_total
}

func newScrub(b builder) Scrub {
	return Scrub{
		Rounds: b.counter("sluice_scrub_rounds_total", "Scrub rounds that this member took part in, one per slice."),
		Abstentions: b.counter("sluice_scrub_abstentions_total",
			"Scrub rounds in which this member could not check its slice."),
		Mismatches: b.counter("sluice_scrub_mismatches_total",
			"Scrub rounds in which any member differed or found its data damaged."),
		Passes: b.counter("sluice_scrub_passes_total", "Complete scrub passes that confirmed this member's data."),
	}
}
