//go:build integration || long

package conformance

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// logLine is one line of a member's JSON log. Fields that are not strings are left out.
type logLine map[string]string

// logLines returns the lines of a log that have the message.
func logLines(log, message string) (lines []logLine) {
	for text := range strings.Lines(log) {
		var fields map[string]json.RawMessage
		if !strings.Contains(text, message) || json.Unmarshal([]byte(text), &fields) != nil {
			continue
		}
		line := logLine{}
		for name, raw := range fields {
			var value string
			if json.Unmarshal(raw, &value) == nil {
				line[name] = value
			}
		}
		if line["msg"] == message {
			lines = append(lines, line)
		}
	}
	return lines
}

// expectNoDifferences polls differences until it returns none, and reports those that remain in the end.
func expectNoDifferences(t *testing.T, differences func() []string) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for found := differences(); len(found) > 0; found = differences() {
		if time.Now().After(deadline) {
			t.Error(strings.Join(found, "\n"))
			return
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
