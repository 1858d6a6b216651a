// Package timeparse reads the times and spans that operators type, or paste from other programs.
//
// The library dateparse recognizes the layout of a date. It would also guess the order of day and month, and take an
// unknown zone for UTC. So this package resolves the zone itself, and accepts only layouts with one meaning.
package timeparse

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/itlightning/dateparse"
	"github.com/prometheus/common/model"
)

var (
	errForm = errors.New(`want a duration such as 90m, 2h or 7d, or a time such as 14:05, "2027-01-08 14:05" or ` +
		"2027-01-08T14:05:00Z")
	errOrder = errors.New("the date is ambiguous: write it as YYYY-MM-DD")

	// ErrClockChange comes with one of the two times that the value can mean.
	ErrClockChange = errors.New("the local clock skips or repeats that time: add an offset such as +01:00")
)

var (
	unitWord = regexp.MustCompile(
		`(\d) ?(?:(s)(?:ec(?:ond)?s?)?|(m)(?:in(?:ute)?s?)?|(h)(?:(?:ou)?rs?)?|(d)(?:ays?)?|(w)(?:eeks?)?) ?`)
	unixTime = regexp.MustCompile(`^@?(\d{10})(?:\.(\d{1,9})|(\d{3}))?$`)
	weekday  = regexp.MustCompile(`^(Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,? `)
	// zoned matches all up to the clock, an offset, a zone's name, the year of date(1), and Go's monotonic reading.
	zoned = regexp.MustCompile(`^(.*?\d:\d\d(?::\d\d)?(?:[.,]\d+)?(?: ?(?i:[AP]M))?) ?(Z|[+-]\d\d(?::?\d\d)?)?` +
		`(?: ([A-Za-z]{1,5}|[+-]\d+))?( \d{4})?(?: m=[+-][\d.]+)?$`)
	// plainLayout matches a layout without literal words or numbers, which parsing would ignore.
	plainLayout = regexp.MustCompile(`^(2006|January|Jan|0[1-6]|[1-5]|[.,]0+|PM|pm|[-/.:, T_])+$`)
)

// Span reads a length of time such as 90m, 30min, 1d12h or "2 weeks". A day has 24 hours.
func Span(value string) (time.Duration, error) {
	value = unitWord.ReplaceAllString(strings.TrimSpace(value), "$1$2$3$4$5$6")
	span, err := time.ParseDuration(value)
	if err == nil {
		return span, nil
	}
	long, err := model.ParseDuration(value)
	if err != nil {
		return 0, errors.New("want a duration such as 90m, 2h or 7d")
	}
	return time.Duration(long), nil
}

// Time reads a time, or a span before now. The default zone is that of now. A time without a date, or a date without a
// year, is its latest occurrence.
func Time(value string, now time.Time) (time.Time, error) {
	value = strings.Join(strings.Fields(value), " ")
	if value == "now" {
		return now, nil
	}
	span, signed := strings.CutPrefix(value, "now-")
	if !signed {
		span = strings.TrimPrefix(strings.TrimSuffix(value, " ago"), "-")
	}
	ago, err := Span(span)
	if err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, value)
	if err == nil {
		return at, nil
	}
	if m := unixTime.FindStringSubmatch(value); m != nil {
		seconds, errSeconds := strconv.ParseInt(m[1], 10, 64)
		nanos, errNanos := strconv.ParseInt((m[2] + m[3] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanos), errors.Join(errSeconds, errNanos)
	}
	at, err = calendarTime(weekday.ReplaceAllString(value, ""), now)
	if day := weekday.FindStringSubmatch(value); err == nil && day != nil && day[1] != at.Format("Mon") {
		return time.Time{}, fmt.Errorf("%s is a %s", at.Format(time.DateOnly), at.Weekday())
	}
	return at, err
}

// Fixed is like Time, but refuses a value whose meaning depends on when or where it is read.
func Fixed(value string, now time.Time) (time.Time, error) {
	at, err := Time(value, now)
	if errors.Is(err, errForm) || err == nil && at.IsZero() {
		return time.Time{}, errors.New("want a date, time and zone, as in RFC 3339: 2030-01-01T12:00:00Z")
	}
	if err != nil {
		return time.Time{}, err
	}
	elsewhere, err := Time(value, now.AddDate(2, 0, 0).In(time.FixedZone("", 1)))
	if err != nil || !elsewhere.Equal(at) {
		return time.Time{}, fmt.Errorf("it can mean another time on another member: give the date and the offset, "+
			"which here and now is %s", at.Format(time.RFC3339))
	}
	return at, nil
}

func calendarTime(value string, now time.Time) (time.Time, error) {
	var offset, name string
	if m := zoned.FindStringSubmatch(value); m != nil {
		value, offset, name = m[1]+m[4], m[2], m[3]
	}
	wall, dated, err := wallClock(value)
	if err != nil {
		return time.Time{}, err
	}
	zone := now.Location()
	switch {
	case offset != "":
		digits := (strings.ReplaceAll(strings.Replace(offset, "Z", "+", 1), ":", "") + "0000")[:5]
		parsed, err := time.ParseInLocation("-0700", digits, time.UTC)
		if err != nil {
			return time.Time{}, fmt.Errorf("%s is not an offset", offset)
		}
		zone, name = parsed.Location(), ""
	case strings.EqualFold(name, "UTC") || strings.EqualFold(name, "GMT"):
		zone, name = time.UTC, ""
	}
	return inZone(complete(wall, dated, now.In(zone)), zone, name)
}

// wallClock reads a value without a zone as if it were UTC. A missing year is 0.
func wallClock(value string) (wall time.Time, dated bool, err error) {
	for _, layout := range []string{time.TimeOnly, "15:04"} {
		wall, err = time.Parse(layout, value)
		if err == nil {
			return wall, false, nil
		}
	}
	layout, err := dateparse.ParseFormat(value)
	if err != nil || !plainLayout.MatchString(layout) {
		return wall, false, errForm
	}
	rest := strings.Replace(layout, "2006", "", 1)
	switch {
	case !strings.Contains(rest, "2"): // it has no day
		return wall, false, errForm
	case strings.Contains(rest, "06"), !strings.HasPrefix(layout, "2006") && !strings.Contains(layout, "Jan"):
		return wall, false, errOrder
	}
	wall, err = time.Parse(layout, value)
	if err != nil {
		return wall, false, errForm
	}
	return wall, true, nil
}

// complete gives wall the latest date or year, if it lacks one, with which it is not after now.
func complete(wall time.Time, dated bool, now time.Time) time.Time {
	if wall.Year() != 0 {
		return wall
	}
	for back := 0; ; back++ {
		next := wall.AddDate(now.Year()-back, 0, 0)
		if !dated {
			next = wall.AddDate(now.Year(), int(now.Month())-1, now.Day()-1-back)
		}
		if (!dated || next.Day() == wall.Day()) && !place(next, now.Location()).After(now) { // February 29 may not exist
			return next
		}
	}
}

// inZone returns the time at which the zone's clock shows wall. A name must be the zone's own at that time, because
// abbreviations such as IST and CST stand for several zones.
func inZone(wall time.Time, zone *time.Location, name string) (time.Time, error) {
	guess := place(wall, zone)
	var found []time.Time
	for _, near := range []time.Time{guess.AddDate(0, 0, -1), guess.AddDate(0, 0, 1)} {
		_, offset := near.Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if own, actual := at.Zone(); actual == offset && (name == "" || strings.EqualFold(name, own)) {
			found = append(found, at)
		}
	}
	switch {
	case len(found) == 0 && name != "":
		return time.Time{}, fmt.Errorf("%s is not the local zone at that time: replace it with an offset such as +01:00",
			name)
	case len(found) == 0 || !found[0].Equal(found[len(found)-1]):
		return guess, ErrClockChange
	}
	return found[0], nil
}

func place(t time.Time, zone *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone)
}
