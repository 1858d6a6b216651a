package timeparse

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

// noon returns 2027-01-10 12:00 in Berlin.
func noon(t testing.TB) time.Time {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	return time.Date(2027, 1, 10, 12, 0, 0, 0, berlin)
}

func TestPastedTimesAndSpansAreRead(t *testing.T) {
	for want, values := range map[string][]string{
		"2027-01-09T14:53:00Z": {
			"2027-01-09 15:53:00+01:00", "Sat 2027-01-09 15:53:00 CET", "Jan 09 15:53:00", "Jan  9 15:53:00",
			"2027-01-09 14:53 UTC", "1799506380", "@1799506380", "2027-01-09T14:53:00Z", "2027-01-09T14:53Z",
			"2027-01-09T15:53+01:00", "2027-01-09T15:53:00+0100", "2027-01-09 15:53:00", "2027-01-09T15:53",
			"2027-01-09T15:53:00", "15:53", "15:53:00", "14:53 UTC", "2027-01-09 17:53:00 +03", "2027/01/09 15:53:00",
			"2027-01-09 17:53:00 +0300 +03", "2027-01-09 09:53:00 -0500 EST", "Sat Jan  9 14:53:00 UTC 2027",
			"Sat Jan  9 02:53:00 PM UTC 2027", "Sat, 09 Jan 2027 14:53:00 GMT", "Jan 9, 2027 3:53 PM",
			"2027-01-09 20:23+05:30", "09/Jan/2027:15:53:00 +0100",
		},
		"2027-01-09T14:53:00.123Z": {
			"2027-01-09 14:53:00.123 +0000 UTC", "2027-01-09 15:53:00.123 +0100 CET m=+0.001", "1799506380123",
			"1799506380.123", "2027-01-09 15:53:00,123", "2027-01-09T14:53:00.123000000000Z",
		},
		"2027-01-10T10:30:00Z": {
			"30m", "+30m", "-30m", "30min", "30m ago", "now-30m", "30 minutes ago", "0.5h", "1800s", "1800000ms", "11:30",
		},
		"2027-01-10T11:00:00Z": {"now", "0", "0d", "12:00"},
		"2027-01-08T23:00:00Z": {"1d12h", "1 day 12 hours ago", " 2027-01-09 "},
		"2027-01-03T11:00:00Z": {"1w", "7d", "007d"},
		"2027-01-09T08:05:00Z": {"2027-01-09 9:05", "2027-01-09T9:05", "2027-01-09T9:05:00+01:00", "2027-01-09 9:05:00"},
		"2026-12-31T22:00:00Z": {"Dec 31 23:00:00"},
		"2024-02-29T09:00:00Z": {"Feb 29 10:00:00"},
		"2026-10-25T00:30:00Z": {"2026-10-25 02:30 CEST"},
		"2026-10-25T01:30:00Z": {"2026-10-25 02:30 CET"},
	} {
		for _, value := range values {
			at, err := Time(value, noon(t))
			if got := at.UTC().Format(time.RFC3339Nano); err != nil || got != want {
				t.Errorf("%q: got %s, %v, want %s", value, got, err, want)
			}
		}
	}
}

func TestDoubtfulTimesAreRefused(t *testing.T) {
	for want, values := range map[string][]string{
		"YYYY-MM-DD":         {"01/02/2027", "01.02.2027 10:00", "1/2/27", "09-Jan-27"},
		"not the local zone": {"2027-01-09 15:53:00 IST", "2027-01-09 15:53 XYZ", "2026-07-01 12:00 CET", "14:05 EST"},
		"skips or repeats":   {"2026-10-25 02:30", "2026-03-29 02:30"},
		"is a Saturday":      {"Fri 2027-01-09 15:53:00"},
		"not an offset":      {"2027-01-09 15:53+99:00"},
		"want a duration": {
			"", "5", "noon", "2027", "2027-01", "2027-02-30", "1M", "1 month", "now+1h", "--1h", "now--1h", "25:00",
			"2027-01-09 15:53 GMT+1", "2027-01-09 15:53 Europe/Paris", "2027-01-09 15:53 or later", "179950638",
			"99999999999w", "2027-01-09 UTC", "2027-01-09-03:00", "2027-01-09+03:00",
		},
	} {
		for _, value := range values {
			at, err := Time(value, noon(t))
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %s, %v, want %q", value, at, err, want)
			}
		}
	}
}

func TestFixedTimeMeansTheSameOnEveryMember(t *testing.T) {
	for value, fixed := range map[string]bool{
		"2027-01-09T14:53:00Z": true, "2027-01-09 14:53 UTC": true, "1799506380": true,
		"90m": false, "14:53 UTC": false, "2027-01-09 15:53": false, "Jan 09 14:53:00 UTC": false,
		"2027-01-09 15:53 CET": false, "0001-01-01T00:00:00Z": false,
	} {
		_, err := Fixed(value, noon(t))
		if (err == nil) != fixed {
			t.Errorf("%q: %v", value, err)
		}
	}
}

func FuzzLayoutsOfTheStandardLibraryKeepTheirMeaning(f *testing.F) {
	layouts := []string{
		time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05Z0700", time.DateTime, "2006-01-02 15:04",
		"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly,
	}
	now := noon(f)
	for _, layout := range layouts {
		f.Add(now.Format(layout))
	}
	f.Fuzz(func(t *testing.T, value string) {
		got, err := Time(value, now)
		for _, layout := range layouts {
			want, refused := time.ParseInLocation(layout, value, now.Location())
			if refused == nil && want.Year() > 0 && (!got.Equal(want) || err != nil && !errors.Is(err, ErrClockChange)) {
				t.Errorf("%q: got %s, %v, want %s", value, got, err, want)
			}
		}
	})
}
