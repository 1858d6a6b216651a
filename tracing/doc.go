// Package tracing explains where a request spent its time.
//
// A stage records one Stamp per batch, keyed by the log indexes it processed. That costs a few clock reads per batch
// and no allocation. Package metrics derives the sluice_stage_* histograms from the stamps.
//
// The Tracer works after the response has been sent. It joins a request's own timestamps (a Trip) with each member's
// stamps (a Story), splits the latency into consecutive parts and names the main cause. The result is a Record and a
// set of spans, which package otlp exports.
package tracing
