package embed

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"sluice/internal/durable/smallfile"
	"sluice/runtime/settings"
	"sluice/server/config"
)

// parseFile reads c.File with the program's parser and logs the parser's notices.
func (c Config) parseFile() (*config.Config, error) {
	if c.Name != "" || c.DataDir != "" || len(c.ClientURLs)+len(c.PeerURLs)+len(c.Flags) > 0 {
		return nil, errors.New("Config.File excludes Name, DataDir, ClientURLs, PeerURLs and Flags")
	}
	out := config.Parse(config.Input{
		Args: []string{"sluice", "--config-file=" + c.File}, ReadFile: smallfile.Settings.Read,
		DefaultHost: config.RouteHost,
	})
	parsed := out.Config
	if parsed == nil {
		return nil, fmt.Errorf("invalid configuration in %s: %w", c.File, parseError(out))
	}
	if c.SpanExporter != nil && !parsed.EnableTracing {
		return nil, fmt.Errorf("Config.SpanExporter needs enable-distributed-tracing in %s", c.File)
	}
	c.logNotices(out.Notices)
	for _, name := range loggingSettings {
		if parsed.Origin(name) != settings.FromDefault { // no error, because the program may use the same file
			c.Logger.Info("setting has no effect on an embedded member", zap.String("setting", name))
		}
	}
	return parsed, nil
}
