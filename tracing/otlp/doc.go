// Package otlp sends spans to a collector through OpenTelemetry's gRPC or HTTP client, or to a SpanExporter of its SDK.
//
//   - Owns: the queue of spans and the connection to the collector.
//   - Receives: spans from the Tracer.
//   - Emits: exports of bounded size, up to four at a time.
//   - Invariants: no request waits for the collector. An export is retried until its timeout, then dropped and counted.
//   - When full: drops and counts. Room lets the Tracer skip building spans that would be dropped.
//
// OpenTelemetry's standard environment variables apply where Config leaves something open: OTEL_EXPORTER_OTLP_* (except
// the protocol), OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES. See docs/tracing.md.
//
// Rule: contract/operations.md section 5.
package otlp
