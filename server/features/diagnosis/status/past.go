package status

import (
	"context"
	"errors"
	"io"
	"net/url"
	"time"

	"sluice/server/admin"
	"sluice/server/admin/adminclient"
	"sluice/server/cli/timeparse"
	"sluice/server/features/diagnosis/incidents"
)

// minuteLayout is how a minute is printed, in the local zone. --at reads it too.
const minuteLayout = "2006-01-02 15:04"

// parsePast reads a time, or a duration before now. A time of day is its latest occurrence.
func parsePast(value string, now time.Time) (time.Time, error) {
	at, err := timeparse.Time(value, now)
	switch {
	case err != nil && !errors.Is(err, timeparse.ErrClockChange): // --at must read every minute that is printed
		return at, err
	case at.After(now):
		return at, errors.New("that is in the future")
	case now.Sub(at) > incidents.SinceMax:
		return at, errors.New("the limit is 31 days ago; the history has about a week")
	}
	return at, nil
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
