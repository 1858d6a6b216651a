package config

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
)

func TestOTELVariablesApplyWhereNoFlagIsGiven(t *testing.T) {
	const on = "--enable-distributed-tracing"
	for _, c := range []struct{ flags, env, want, warning string }{
		{on, "", "true grpc 0 false", ""},
		{"", "TRACES_SAMPLER=always_on BSP_MAX_QUEUE_SIZE=1", "false grpc 0 false", ""},
		{on, "SDK_DISABLED=TRUE", "false grpc 0 false", "OTEL_SDK_DISABLED"},
		{on, "SDK_DISABLED=1", "true grpc 0 false", "OTEL_SDK_DISABLED"},
		{on, "TRACES_EXPORTER=none", "false grpc 0 false", "OTEL_TRACES_EXPORTER"},
		{on, "TRACES_EXPORTER=zipkin", "true grpc 0 false", "OTEL_TRACES_EXPORTER"},
		{on, "EXPORTER_OTLP_PROTOCOL=http/protobuf METRICS_EXPORTER=none", "true http 0 false", ""},
		{on, "EXPORTER_OTLP_PROTOCOL=http/protobuf EXPORTER_OTLP_TRACES_PROTOCOL=grpc", "true grpc 0 false", ""},
		{on, "EXPORTER_OTLP_PROTOCOL=http/json", "true http 0 false", "OTEL_EXPORTER_OTLP_PROTOCOL"},
		{on + " --trace-exporter=grpc", "EXPORTER_OTLP_PROTOCOL=http/protobuf", "true grpc 0 false", ""},
		{on, "TRACES_SAMPLER=always_on", "true grpc 1000000 true", ""},
		{on, "TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0.25", "true grpc 250000 false", ""},
		{on, "TRACES_SAMPLER=traceidratio TRACES_SAMPLER_ARG=NaN", "true grpc 1000000 true", "OTEL_TRACES_SAMPLER_ARG"},
		{on, "TRACES_SAMPLER_ARG=0.5", "true grpc 0 false", "OTEL_TRACES_SAMPLER_ARG"},
		{on, "TRACES_SAMPLER=jaeger_remote", "true grpc 0 false", "OTEL_TRACES_SAMPLER"},
		{on + " --distributed-tracing-sampling-rate=0", "TRACES_SAMPLER=always_on", "true grpc 0 false", ""},
		{on, "PROPAGATORS=b3", "true grpc 0 false", "OTEL_PROPAGATORS"},
		{on, "BSP_MAX_QUEUE_SIZE=1 EXPORTER_OTLP_TRACES_HEADERS=a=b", "true grpc 0 false", "OTEL_BSP_MAX_QUEUE_SIZE"},
	} {
		in := Input{
			Args:        strings.Fields("sluice --data-dir=d " + c.flags),
			DefaultHost: func() (string, error) { return "127.0.0.1", nil },
		}
		for _, variable := range strings.Fields(c.env) {
			in.Environ = append(in.Environ, "OTEL_"+variable)
		}
		out := Parse(in)
		cfg := out.Config
		if cfg == nil {
			t.Fatalf("%+v: %+v", c, out)
		}
		got := fmt.Sprintf("%t %s %d %t",
			cfg.EnableTracing, cfg.Trace.Exporter, cfg.TracingSamplesPerMillion, cfg.Trace.IgnoreParent)
		warned := ""
		for _, notice := range out.Notices {
			if notice.Level == zap.WarnLevel && strings.Contains(notice.Message, "environment") {
				warned += notice.Fields[0].String
			}
		}
		if got != c.want || warned != c.warning {
			t.Errorf("%+v: got %q and a warning about %q", c, got, warned)
		}
	}
}
