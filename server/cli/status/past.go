package status

import (
	"context"
	"errors"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"sluice/server/admin"
	"sluice/server/diagnosis/incidents"
	"sluice/server/internal/adminclient"
)

// minuteLayout is how a minute is printed, in the local zone. --at reads it too.
const minuteLayout = "2006-01-02 15:04"

var errTime = errors.New(`want a duration such as 90m, 2h or 7d, or a time such as 14:05, "2027-01-08 14:05" or ` +
	"2027-01-08T14:05:00Z")

// parsePast reads a time, or a duration before now. A time of day is its latest occurrence.
func parsePast(value string, now time.Time) (time.Time, error) {
	at, err := parseTime(strings.TrimSpace(value), now)
	switch {
	case err != nil:
		return at, err
	case at.After(now):
		return at, errors.New("that is in the future")
	case now.Sub(at) > incidents.SinceMax:
		return at, errors.New("the limit is 31 days ago; the history has about a week")
	}
	return at, nil
}

func parseTime(value string, now time.Time) (time.Time, error) {
	ago, err := time.ParseDuration(value)
	if err == nil {
		return now.Add(-ago), nil
	}
	days, err := strconv.ParseUint(strings.TrimSuffix(value, "d"), 10, 16)
	if err == nil && strings.HasSuffix(value, "d") {
		return now.Add(-time.Duration(days) * 24 * time.Hour), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05Z0700", time.DateTime,
		minuteLayout, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly, time.TimeOnly, "15:04"} {
		at, err := time.ParseInLocation(layout, value, now.Location())
		if err != nil {
			continue
		}
		if at.Year() == 0 {
			at = time.Date(now.Year(), now.Month(), now.Day(), at.Hour(), at.Minute(), at.Second(), 0, now.Location())
			if at.After(now) {
				at = at.AddDate(0, 0, -1)
			}
		}
		return at, nil
	}
	return time.Time{}, errTime
}

// showPast prints the history of --since or --at, as the first working endpoint has it.
func (o *options) showPast(ctx context.Context, out, prompt io.Writer) (healthy bool, err error) {
	client, err := o.Connect(prompt)
	if err != nil {
		return false, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if o.at.IsZero() {
		since := min(max(time.Since(o.since).Round(time.Second), time.Second), incidents.SinceMax)
		t, err := adminclient.Get(ctx, client, admin.IncidentsPath+"?since="+since.String(),
			func(t *incidents.Timeline) bool { return !t.To.IsZero() })
		if err != nil {
			return false, err
		}
		unknown := len(t.Missing) > 0 && len(t.Points) == 0 && len(t.Events) == 0 // no member has given any history
		return len(t.Incidents) == 0 && !unknown, adminclient.Print(out, o.Output, t, timelineText)
	}
	m, err := adminclient.Get(ctx, client, admin.IncidentsPath+"?at="+url.QueryEscape(o.at.Format(time.RFC3339)),
		func(m *incidents.Minute) bool { return !m.At.IsZero() })
	if err != nil {
		return false, err
	}
	return m.Trouble == nil, adminclient.Print(out, o.Output, m, minuteText)
}
