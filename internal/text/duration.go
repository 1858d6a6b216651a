package text

import (
	"fmt"
	"strings"
	"time"
)

// Duration formats d with about two digits.
func Duration(d time.Duration) string {
	const day = 24 * time.Hour
	for _, u := range []struct {
		name string
		size time.Duration
	}{{"d", day}, {"h", time.Hour}, {"min", time.Minute}, {"s", time.Second}, {"ms", time.Millisecond}} {
		if d >= u.size {
			return Amount(float64(d)/float64(u.size), u.name)
		}
	}
	return fmt.Sprintf("%d µs", d.Microseconds())
}

// Amount formats a number of units, with one decimal if it is below ten.
func Amount(n float64, unit string) string {
	if n < 10 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", n), ".0") + " " + unit
	}
	return fmt.Sprintf("%.0f %s", n, unit)
}
