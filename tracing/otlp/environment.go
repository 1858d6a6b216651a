package otlp

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"os"
	"strings"

	"go.uber.org/zap"
	"golang.org/x/net/http/httpguts"
)

// exporterPrefixes begin the names of the exporter's variables, in order of precedence.
var exporterPrefixes = []string{"OTEL_EXPORTER_OTLP_TRACES_", "OTEL_EXPORTER_OTLP_"}

// environment reads OpenTelemetry's standard variables and warns about those that cannot be used.
// See https://opentelemetry.io/docs/specs/otel/protocol/exporter/.
type environment struct {
	getenv func(string) string
	log    *zap.Logger
}

func newEnvironment(cfg Config) environment {
	env := environment{getenv: cfg.Getenv, log: cmp.Or(cfg.Logger, zap.NewNop())}
	if env.getenv == nil {
		env.getenv = os.Getenv
	}
	return env
}

func (e environment) get(name string) string { return strings.TrimSpace(e.getenv(name)) }

// exporter returns the variable that sets an exporter option, and its value. The variable for traces overrides the one
// for all signals. Both results are empty if neither is set.
func (e environment) exporter(option string) (name, value string) {
	for _, prefix := range exporterPrefixes {
		if value := e.get(prefix + option); value != "" {
			return prefix + option, value
		}
	}
	return "", ""
}

func (e environment) ignore(name, reason string) {
	e.log.Warn("ignoring OpenTelemetry environment variable", zap.String("name", name), zap.String("reason", reason))
}

// pairs parses a list of the form key=value,key=value with percent-encoded values. It skips entries that are
// malformed or that valid rejects. The warning names only their position, because they may hold secrets.
func (e environment) pairs(name string, valid func(key, value string) bool) map[string]string {
	list := e.get(name)
	pairs := map[string]string{}
	if list == "" {
		return pairs
	}
	for i, entry := range strings.Split(list, ",") {
		key, encoded, found := strings.Cut(entry, "=")
		key = strings.TrimSpace(key)
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		if !found || key == "" || err != nil || !valid(key, value) {
			e.log.Warn("ignoring part of an OpenTelemetry environment variable", zap.String("name", name),
				zap.String("reason", fmt.Sprintf("entry %d is not a valid key=value pair", i+1)))
			continue
		}
		pairs[key] = value
	}
	return pairs
}

func (e environment) headers() map[string]string {
	name, _ := e.exporter("HEADERS")
	if name == "" {
		return nil
	}
	return e.pairs(name, func(key, value string) bool {
		return httpguts.ValidHeaderFieldName(key) && httpguts.ValidHeaderFieldValue(value)
	})
}

// resource returns the resource attributes. In rising priority, they come from cfg.Defaults, OTEL_RESOURCE_ATTRIBUTES,
// OTEL_SERVICE_NAME and the fields of cfg.
func (e environment) resource(cfg Config) map[string]string {
	attributes := map[string]string{}
	maps.Copy(attributes, cfg.Defaults)
	maps.Copy(attributes, e.pairs("OTEL_RESOURCE_ATTRIBUTES", func(string, string) bool { return true }))
	if service := cmp.Or(cfg.Service, e.get("OTEL_SERVICE_NAME")); service != "" {
		attributes["service.name"] = service
	}
	if cfg.Instance != "" {
		attributes["service.instance.id"] = cfg.Instance
	}
	return attributes
}
