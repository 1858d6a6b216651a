// Package otlp sends spans to a collector, in OpenTelemetry's protocol over gRPC or HTTP.
//
// Owns:       the queue of spans, the connection to the collector.
// Receives:   spans of the Tracer.
// Emits:      export requests, one at a time.
// Invariants: nobody waits for the collector. What it does not take is dropped and counted, never sent twice.
// When full:  drops and counts; Room says so before spans are made for nothing.
//
// OpenTelemetry's standard environment variables apply where Config leaves something open: OTEL_EXPORTER_OTLP_* (except
// the protocol), OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES. See docs/tracing.md.
//
// Rule: contract/operations.md section 5.
package otlp
