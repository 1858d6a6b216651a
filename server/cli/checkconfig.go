package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"sluice/runtime/settings"
	"sluice/server/access/redact"
	"sluice/server/config"
	"sluice/server/daemon"
	"sluice/server/daemon/joining"
	"sluice/server/features"
	"sluice/server/logging"
	"sluice/server/memory"
)

// checkConfig implements --check-config. Settings and passed checks go to stdout, warnings and errors to stderr. It
// opens none of the configured log outputs.
func checkConfig(out config.Outcome, std logging.Streams) (code int) {
	var report, problems strings.Builder
	for _, n := range out.Notices {
		if n.Level >= zap.WarnLevel {
			problems.WriteString(noticeLine(n))
		}
	}
	code = out.ExitCode
	if c := out.Config; c != nil {
		results := daemon.Check(c, features.All(), time.Now())
		report.WriteString(settingsTable(c, out.CheckDefaults) + "\n")
		if joining.Pinned(c) {
			problems.WriteString("warning: initial-restore: once the cluster serves, remove it or use latest with auto, " +
				"or a total loss would lead to the same first state, without the writes since\n")
		}
		for _, r := range results {
			if r.Warning != "" {
				fmt.Fprintf(&problems, "warning: %s: %s\n", r.Subject, r.Warning)
			}
			if r.Err == nil {
				fmt.Fprintf(&report, "ok: %s\n", r.Subject)
				continue
			}
			fmt.Fprintf(&problems, "error: %s: %v\n", r.Subject, r.Err)
			code = 1
		}
	}
	if code == 0 {
		problems.WriteString("The configuration is valid.\n")
	} else {
		problems.WriteString("The configuration is not valid.\n")
	}
	_, _ = io.WriteString(std.Stdout, report.String())
	_, _ = io.WriteString(std.Stderr, redact.Text(problems.String()))
	return code
}

// noticeLine prints a log entry for a terminal: its severity, message and field values.
func noticeLine(n config.Notice) string {
	severity, parts := "warning", []string{n.Message}
	for _, f := range n.Fields {
		if f.Type == zapcore.ErrorType || n.Level > zap.WarnLevel {
			severity = "error"
		}
		values := zapcore.NewMapObjectEncoder()
		f.AddTo(values)
		if f.Type == zapcore.StringType || f.Type == zapcore.ErrorType {
			parts = append(parts, printable(fmt.Sprint(values.Fields[f.Key])))
		} else {
			parts = append(parts, fmt.Sprint(f.Key, "=", values.Fields[f.Key]))
		}
	}
	return severity + ": " + strings.Join(parts, ": ") + "\n"
}

// settingsTable lists the settings. The value is the last column because it may contain spaces.
func settingsTable(c *config.Config, withDefaults bool) string {
	detected, _ := memory.Detect() // like a member, use what could be detected
	derived := daemon.DerivedSettings(c, memory.Choose(c.Number(memory.Setting), detected))
	const row = "%-38s %-12s %s\n"
	var table strings.Builder
	fmt.Fprintf(&table, row, "SETTING", "ORIGIN", "VALUE")
	for s := range settings.All() {
		value, origin := c.Effective(s.Name)
		if n, ok := derived[s.Name]; ok {
			value, origin = s.Type.Format(n), settings.FromMemoryLimit
		}
		if s.Name == "initial-cluster-token" && c.Discovery.Token != "" {
			value, origin = redact.Hidden, c.Origin("discovery-token")
		}
		if withDefaults || origin != settings.FromDefault {
			fmt.Fprintf(&table, row, s.Name, origin, printable(redact.Value(s.Name, value)))
		}
	}
	if !withDefaults {
		table.WriteString("All other settings have their defaults, which --check-config=all lists.\n")
	}
	return table.String()
}

// printable quotes text that is empty, or that has characters which a terminal would hide.
func printable(text string) string {
	if text == "" || text != strings.TrimSpace(text) ||
		strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
