package rules

import (
	"fmt"
	"math"
	"time"

	"sluice/internal/text"
	"sluice/server/report"
)

// Bytes formats a size with about two digits.
func Bytes(n int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); n >= size {
			return text.Amount(float64(n)/float64(size), unit)
		}
	}
	return fmt.Sprintf("%d B", n)
}

// Percent formats a share. It rounds down, so that a value below a threshold never shows as that threshold.
func Percent(share float64) string { return fmt.Sprintf("%.0f %%", math.Floor(100*share+1e-9)) }

func names(members []report.Member) (list []string) {
	for _, m := range members {
		list = append(list, m.Title())
	}
	return list
}

// counted returns a rounded number with its noun, as in "1 write" and "2 writes".
func counted(n float64, noun string) string {
	n = math.Round(n)
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%.0f %s", n, noun)
}

func duration(seconds float64) string {
	switch {
	case seconds < 1e-3:
		return fmt.Sprintf("%.0f µs", seconds*1e6)
	case seconds < 1:
		return fmt.Sprintf("%.1f ms", seconds*1e3)
	}
	return fmt.Sprintf("%.1f s", seconds)
}

func percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*min(share, 1)) }

func fromSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
func fromMicros(us float64) time.Duration { return time.Duration(us * float64(time.Microsecond)) }
