// Package tracing has the timestamps that the stages and the handlers record.
//
// A stage records one Stamp per batch in a Trail, keyed by the log indexes it processed. That costs a few clock reads
// per batch and no allocation. A handler records a Trip for each request. Package metrics derives the sluice_stage_*
// histograms from the stamps, and package tracer makes verdicts and spans of both.
package tracing
