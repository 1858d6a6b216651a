package status

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"sluice/internal/condition"
	"sluice/internal/event"
	"sluice/server/features/diagnosis/incidents"
	"sluice/server/report"
)

func TestTimesAreReadAsUsersWriteThem(t *testing.T) {
	now := time.Date(2027, 1, 8, 12, 0, 0, 0, time.FixedZone("", 3600))
	for value, want := range map[string]string{
		"90m": "01-08 10:30", "7d": "01-01 12:00", "11:15": "01-08 11:15", "13:15:30": "01-07 13:15",
		"2027-01-06 09:00": "01-06 09:00", "2027-01-06T09:00:00Z": "01-06 10:00", " 2027-01-06 ": "01-06 00:00",
		"2027-01-06T09:00:00.123456+0200": "01-06 08:00", "31d": "12-08 12:00",
		"32d": "the limit is 31 days", "-1h": "01-08 11:00", "2028-01-01": "in the future", "noon": "want a duration",
		"": "want a duration", "5": "want a duration",
	} {
		at, err := parsePast(value, now)
		got := at.In(now.Location()).Format("01-02 15:04")
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", value, got, want)
		}
	}
}

func TestHistoryPrintsGapsAndKeepsNamesText(t *testing.T) {
	const name = "\x1b[2J"
	at := time.Now().Truncate(time.Minute)
	span := incidents.Span{From: at, To: at.Add(2 * time.Minute)}
	out := timelineText(&incidents.Timeline{
		From: at, First: at, Gaps: []incidents.Span{span}, Events: []event.Event{{Text: name}}, Missing: []string{name},
		Incidents: []incidents.Incident{{Span: span, Worst: at, Trouble: report.Trouble{
			Level: condition.Warn, Text: name, Client: name, Prefix: name, Blamed: true,
		}}},
	})
	if strings.Contains(out, name) || strings.Count(out, `\x1b[2J`) != 5 || !strings.Contains(out, "GAP: "+minuteOf(at)) {
		t.Errorf("got %s", out)
	}
}

func TestOnlyOneTimeCanBeAskedFor(t *testing.T) {
	for _, args := range [][]string{{"--since", "1h", "--at", "1h"}, {"--watch", "--at", "1h"}} {
		if code, out := run(t.Context(), args...); code != 2 || !strings.Contains(out, "only one of") {
			t.Errorf("%q: %d, %s", args, code, out)
		}
	}
}

func TestHistoryThatNoMemberGivesNeedsAttention(t *testing.T) {
	const now = `"2027-01-08T12:00:00Z"`
	for history, want := range map[string]int{
		`"missing": ["m1"]`: exitAttention,
		`"missing": ["m1"], "first": ` + now + `, "points": [{"at": ` + now + `}]`: 0,
		`"points": []`: 0,
	} {
		endpoint := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"to": `+now+`, `+history+`}`)
		})
		if code, out := run(t.Context(), "--endpoint", endpoint, "--since", "1h"); code != want {
			t.Errorf("%s: exit status %d, want %d:\n%s", history, code, want, out)
		}
	}
}
