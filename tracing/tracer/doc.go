// Package tracer explains where a request spent its time.
//
// The Tracer works after the response has been sent. It joins a request's own timestamps (a Trip) with each member's
// stamps (a Story), splits the latency into consecutive parts and names the main cause. The result is a Record and a
// set of spans, which package otlp exports.
//
// Each member estimates how long it had work and no CPU, from its run-queue delay, goroutine scheduling delay, cgroup
// throttling and garbage collection time. A wait is blamed on that if the members involved lost half of its time. Work
// is blamed on it if the member lost four fifths, and a write, a sync or an admission only if a single delay covered
// that much.
package tracer
