package config

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"sluice/runtime/settings"
)

// otelExporterOptions are the OTEL_EXPORTER_OTLP_* options that Sluice supports. Package otlp reads all but PROTOCOL.
var otelExporterOptions = []string{
	"ENDPOINT", "PROTOCOL", "HEADERS", "INSECURE", "CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY", "TIMEOUT",
	"COMPRESSION",
}

// otelVariables are the other supported variables.
var otelVariables = []string{
	"OTEL_SDK_DISABLED", "OTEL_TRACES_EXPORTER", "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG", "OTEL_SERVICE_NAME",
	"OTEL_RESOURCE_ATTRIBUTES", "OTEL_PROPAGATORS",
}

// fromOTEL applies OpenTelemetry's standard environment variables to the tracing settings that were not given.
// It reports nothing unless tracing is enabled.
func (o *Outcome) fromOTEL(environ []string, c *Config) {
	env := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		value = strings.TrimSpace(value)
		if value != "" && strings.HasPrefix(name, "OTEL_") {
			env[name] = value
		}
	}
	if len(env) == 0 {
		return
	}
	if c.EnableTracing {
		if name := o.otelDisabledBy(env); name != "" {
			o.note(zap.WarnLevel, "distributed tracing is disabled by the environment", zap.String("name", name))
			c.EnableTracing = false
			c.Origins["enable-distributed-tracing"] = settings.FromEnvironment
		}
	}
	if !c.EnableTracing { // sluice tune may turn it on, and then needs the collector
		trial := c.clone()
		new(Outcome).otelProtocol(env, trial)
		c.Trace.Environment, c.Trace.Exporter = env, trial.Trace.Exporter
		return
	}
	c.Trace.Environment = env
	o.warnOverriddenOTEL(env, c)
	o.otelProtocol(env, c)
	o.otelSampler(env, c)
	if list := env["OTEL_PROPAGATORS"]; list != "" && !otelListIsOnly(list, "tracecontext", "baggage") {
		o.ignoreOTEL("OTEL_PROPAGATORS", "only W3C trace context is supported")
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		if !otelSupported(name) && !otelOtherSignal(name) {
			o.ignoreOTEL(name, "not supported")
		}
	}
}

// otelEquivalents pairs settings with the variables that apply in their absence. The first variable that is set wins.
var otelEquivalents = map[string][]string{
	"distributed-tracing-address":       otelExporterVariables("ENDPOINT"),
	"distributed-tracing-service-name":  {"OTEL_SERVICE_NAME"},
	"distributed-tracing-sampling-rate": {"OTEL_TRACES_SAMPLER"},
	"trace-exporter":                    otelExporterVariables("PROTOCOL"),
	"trace-headers":                     otelExporterVariables("HEADERS"),
	"trace-trusted-ca-file":             otelExporterVariables("CERTIFICATE"),
	"trace-cert-file":                   otelExporterVariables("CLIENT_CERTIFICATE"),
	"trace-key-file":                    otelExporterVariables("CLIENT_KEY"),
}

func otelExporterVariables(option string) []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_" + option, "OTEL_EXPORTER_OTLP_" + option}
}

func (o *Outcome) warnOverriddenOTEL(env map[string]string, c *Config) {
	for _, setting := range slices.Sorted(maps.Keys(otelEquivalents)) {
		for _, name := range otelEquivalents[setting] {
			if c.given(setting) && env[name] != "" {
				o.overridden(name, "--"+setting+" takes precedence")
			}
		}
	}
}

func (o *Outcome) ignoreOTEL(name, reason string) {
	o.note(zap.WarnLevel, "ignoring OpenTelemetry environment variable",
		zap.String("name", name), zap.String("reason", reason))
}

func otelSupported(name string) bool {
	if option, ok := strings.CutPrefix(name, "OTEL_EXPORTER_OTLP_"); ok {
		return slices.Contains(otelExporterOptions, strings.TrimPrefix(option, "TRACES_"))
	}
	return slices.Contains(otelVariables, name)
}

// otelOtherSignal reports whether a variable is about metrics or logs, and so has no bearing on traces.
func otelOtherSignal(name string) bool {
	return strings.Contains(name, "_METRIC") || strings.Contains(name, "_LOGS_") ||
		strings.HasPrefix(name, "OTEL_BLRP_") || strings.HasPrefix(name, "OTEL_LOGRECORD_")
}

// otelListIsOnly reports whether every item of a comma-separated list is one of the allowed ones.
func otelListIsOnly(list string, allowed ...string) bool {
	for item := range strings.SplitSeq(strings.ToLower(list), ",") {
		if !slices.Contains(allowed, strings.TrimSpace(item)) {
			return false
		}
	}
	return true
}

// otelDisabledBy returns the name of the variable that turns tracing off, if there is one.
func (o *Outcome) otelDisabledBy(env map[string]string) string {
	const disabled, exporter = "OTEL_SDK_DISABLED", "OTEL_TRACES_EXPORTER"
	switch strings.ToLower(env[disabled]) {
	case "true":
		return disabled
	case "", "false":
	default:
		o.ignoreOTEL(disabled, fmt.Sprintf("%q is not true or false", env[disabled]))
	}
	switch list := env[exporter]; {
	case otelListIsOnly(list, "none"):
		return exporter
	case list != "" && !otelListIsOnly(list, "otlp"):
		o.ignoreOTEL(exporter, fmt.Sprintf("%q is not otlp or none; using otlp", list))
	}
	return ""
}

func (o *Outcome) otelProtocol(env map[string]string, c *Config) {
	const setting = "trace-exporter"
	name := "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"
	if env[name] == "" {
		name = "OTEL_EXPORTER_OTLP_PROTOCOL"
	}
	if env[name] == "" || c.Origins[setting] != "" {
		return
	}
	switch strings.ToLower(env[name]) {
	case "grpc":
		c.Trace.Exporter = ExporterGRPC
	case "http/json": // its endpoint is an HTTP one, and collectors accept both encodings there
		o.ignoreOTEL(name, "http/json is not supported; using http/protobuf")
		fallthrough
	case "http/protobuf":
		c.Trace.Exporter = ExporterHTTP
	default:
		o.ignoreOTEL(name, fmt.Sprintf("%q is not grpc or http/protobuf", env[name]))
		return
	}
	c.Origins[setting] = settings.FromEnvironment
}

func (o *Outcome) otelSampler(env map[string]string, c *Config) {
	const setting = "distributed-tracing-sampling-rate"
	const name, argument = "OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"
	if c.Origins[setting] != "" {
		return
	}
	sampler, parentBased := strings.CutPrefix(strings.ToLower(env[name]), "parentbased_")
	if env[argument] != "" && sampler != "traceidratio" {
		o.ignoreOTEL(argument, name+" is not traceidratio or parentbased_traceidratio")
	}
	ratio := 1.0
	switch sampler {
	case "always_on":
	case "always_off":
		ratio = 0
	case "traceidratio":
		if given, err := strconv.ParseFloat(cmp.Or(env[argument], "1"), 64); err == nil && given >= 0 && given <= 1 {
			ratio = given
		} else {
			o.ignoreOTEL(argument, fmt.Sprintf("%q is not a number from 0 to 1; using 1", env[argument]))
		}
	default:
		if env[name] != "" {
			o.ignoreOTEL(name, fmt.Sprintf("sampler %q is not supported", env[name]))
		}
		return
	}
	c.TracingSamplesPerMillion, c.Trace.IgnoreParent = int(math.Round(ratio*1e6)), !parentBased
	if ratio > 0 {
		c.TracingSamplesPerMillion = max(c.TracingSamplesPerMillion, 1)
	}
	c.Origins[setting] = settings.FromEnvironment
}
