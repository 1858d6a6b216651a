// Package export encodes spans as OTLP, queues them in batches and sends them to a collector.
//
// Spans are encoded once, into the pooled buffers of the newest batch. A batch stays open until it is full or a sender
// takes it, so a slow collector gets fewer and larger exports. Several exports are in flight at once, with no pause
// between them unless one has failed.
//
// The queue drops nothing by itself. Its writers watch its Backlog and shed whole requests.
package export
