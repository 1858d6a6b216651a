package settings

var monitoringSpecs = []Spec{
	{
		Name: "enable-pprof", Type: Bool, Field: "EnablePprof",
		Help: "Serve profiles under /debug/pprof/ on the client URLs.",
	},
	{
		Name: "metrics", Type: Text, Default: "basic", Field: "Metrics",
		Choices: []string{"basic", "extensive"}, Startup: AnyValue,
		Help: "Level of detail of /metrics. The extensive level adds histograms of gRPC handling times.",
	},
	{
		Name: "listen-metrics-urls", Type: URLList, Field: "ListenMetricsURLs",
		Help: "Additional URLs that serve /metrics, /health, /livez and /readyz. HTTPS uses --cert-file.",
	},
}

var loggingSpecs = []Spec{
	{
		Name: "logger", Type: Text, Default: "zap", Field: "Logger", Choices: []string{"zap"},
		Help: "Logging library.",
	},
	{
		Name: "log-outputs", Type: TextSet, Default: "default", Field: "LogOutputs",
		Help: "Log destinations: default (stderr), stderr, stdout, systemd/journal or file paths.",
	},
	{
		Name: "log-level", Type: Text, Default: "info", Field: "LogLevel", Tunable: true, Routine: true,
		Help: "Minimum level to log: debug, info, warn, error, panic or fatal. At start-up, debug also turns on " +
			"--enable-pprof.",
	},
	{
		Name: "log-format", Type: Text, Default: "json", Field: "LogFormat", Choices: []string{"json", "console"},
		Help: "Format of log lines.",
	},
	{
		Name: "enable-log-rotation", Type: Bool, Field: "LogRotation",
		Help: "Rotate the log file. --log-outputs must include exactly one file.",
	},
	{
		Name: "log-rotation-config-json", Type: Text,
		Default:  `{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`,
		Field:    "LogRotationJSON",
		Requires: "enable-log-rotation",
		Help: "Rotation policy as JSON text, not a path: file size in MB, days and number of old files to keep " +
			"(0 keeps all), local time in file names, and gzip compression.",
	},
	{
		Name: "warning-apply-duration", Type: Duration, Default: "100ms", Field: "WarnApplyDuration",
		Min: "0s", Max: "1h", Startup: AnyValue, Tunable: true,
		Help: "Log a warning when applying an entry or serving a read takes longer than this. " +
			"At start-up, 0 selects the default.",
	},
	{
		Name: "warning-unary-request-duration", Type: Duration, Default: "300ms", Field: "WarnUnaryDuration",
		Min: "0s", Max: "1h", Startup: AnyValue, Tunable: true,
		Help: "Log a warning when a unary request takes longer than this. At start-up, 0 selects the default.",
	},
}

var distributedTracingSpecs = []Spec{
	{
		Name: "enable-distributed-tracing", Type: Bool, Field: "EnableTracing", Tunable: true, Routine: true,
		Help: "Export traces over OTLP. The standard OTEL_* variables apply where no flag is given. " +
			"See also the --trace-* settings.",
	},
	{
		Name: "distributed-tracing-address", Type: Text, Default: "localhost:4317", Field: "TracingAddress",
		Requires: "enable-distributed-tracing", Tunable: true, Routine: true,
		Help: "Trace collector: host:port, a URL or a gRPC target. With --trace-exporter http, the default port " +
			"is 4318 and the default path is /v1/traces. A collector that sluice tune selects gets none " +
			"of the headers or client certificates of the configured one.",
	},
	{
		Name: "distributed-tracing-service-name", Type: Text, Default: "etcd", Field: "TracingServiceName",
		Requires: "enable-distributed-tracing",
		Help:     "Service name in traces. Give each member its own name to tell the members apart in Jaeger.",
	},
	{
		Name: "distributed-tracing-instance-id", Type: Text, Field: "TracingInstanceID",
		Requires: "enable-distributed-tracing",
		Help:     "Name of this member in traces. Empty means --name.",
	},
	{
		Name: "distributed-tracing-sampling-rate", Type: PerMillion, Field: "TracingSamplesPerMillion",
		Min: "0", Max: "1000000", Startup: AnyValue, Tunable: true, Routine: true,
		Help: "Requests sampled per million, among those without a sampling decision from the client.",
	},
}

var requestTracingSpecs = []Spec{
	{
		Name: "trace-slow", Type: Duration, Default: "100ms", Field: "Trace.Slow",
		Min: "0s", Max: "1h", Startup: AnyNonNegative, Tunable: true,
		Help: "Trace and log requests that take longer than this. 0 disables it.",
	},
	{
		Name: "trace-queued", Type: Duration, Default: "50ms", Field: "Trace.Queued",
		Min: "0s", Max: "1h", Startup: AnyNonNegative, Tunable: true,
		Help: "Trace requests that wait longer than this in the propose queue. 0 disables it.",
	},
	{
		Name: "trace-spans-per-second", Type: PerSecond, Default: "10000", Field: "Trace.SpansPerSecond",
		Min: "0", Max: "10000000", Startup: AnyNonNegative, Tunable: true,
		Help: "Maximum rate of spans from sampled requests, counting 20 for each request. 0 disables sampling.",
	},
	{
		Name: "trace-ring-bytes", Type: Bytes, Default: "0", Field: "Trace.RingBytes", Min: "0",
		Help: "Size of each ring buffer of stage timestamps, which explain slow requests and become spans. " +
			"0 selects 1MiB with tracing enabled, and 256KiB without.",
	},
	{
		Name: "trace-exporter", Type: Text, Default: "grpc", Field: "Trace.Exporter",
		Choices: []string{"grpc", "http"}, Requires: "enable-distributed-tracing",
		Help: "OTLP protocol for exporting traces.",
	},
	{
		Name: "trace-tls", Type: Bool, Field: "Trace.TLS", Requires: "enable-distributed-tracing",
		Help: "Export traces over TLS. Implied by --trace-trusted-ca-file and --trace-cert-file.",
	},
	{
		Name: "trace-trusted-ca-file", Type: Text, Field: "Trace.CAFile", Requires: "enable-distributed-tracing",
		Help: "CA file for verifying the collector. Empty uses the system's CAs.",
	},
	{
		Name: "trace-cert-file", Type: Text, Field: "Trace.CertFile", Requires: "enable-distributed-tracing",
		Help: "Client certificate file for the collector.",
	},
	{
		Name: "trace-key-file", Type: Text, Field: "Trace.KeyFile", Requires: "enable-distributed-tracing",
		Help: "Private key file for --trace-cert-file.",
	},
	{
		Name: "trace-headers", Type: HeaderList, Field: "Trace.Headers",
		Secret: true, Requires: "enable-distributed-tracing",
		Help: "Headers sent with every export: name=value,name=value. Prefer OTEL_EXPORTER_OTLP_HEADERS for " +
			"secrets.",
	},
	{
		Name: "trace-span-queue", Type: Count, Default: "8192", Field: "Trace.SpanQueue",
		Min: "0", ZeroIsDefault: true, Requires: "enable-distributed-tracing",
		Help: "Sampling pauses while this many spans wait for export. If unset, it grows to eight times " +
			"--trace-spans-per-second, within --memory-limit.",
	},
}
