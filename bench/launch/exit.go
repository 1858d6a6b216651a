package launch

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice/bench/process"
)

// ExitError describes how a member's process ended.
func ExitError(d *process.Daemon) error { return exitError(d, d.Log()) }

// ExitError describes how the process of one of c's members ended.
func (c *Cluster) ExitError(d *process.Daemon) error { return exitError(d, c.log(d)) }

func exitError(d *process.Daemon, log string) error {
	if !d.State().Exited() {
		return fmt.Errorf("member %s exited (%v)", d.Name, d.State()) // the log does not explain a signal
	}
	return fmt.Errorf("member %s exited (%v)%s", d.Name, d.State(), lastWords(log))
}

// lastWords returns ": " and the log line that most likely explains a failure, or "" if there is none. Plain text,
// such as a usage error or a panic, takes precedence over the last warning or error.
func lastWords(log string) string {
	words := ""
	for line := range strings.Lines(log) {
		var entry struct{ Level, Msg, Error string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasSuffix(line, "}") {
				return ": " + line
			}
		} else if !slices.Contains([]string{"debug", "info"}, entry.Level) {
			words = strings.TrimSuffix(": "+entry.Msg+": "+entry.Error, ": ")
		}
	}
	return words
}
