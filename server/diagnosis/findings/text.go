package findings

import (
	"fmt"
	"math"
	"time"

	"sluice/internal/text"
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

// TimeLeft formats FullIn. It is empty if the database does not grow steadily.
func (c Capacity) TimeLeft() string {
	const year = 365 * 24 * time.Hour
	switch {
	case c.FullIn <= 0:
		return ""
	case c.FullIn > year.Seconds():
		return "over a year"
	}
	return text.Duration(time.Duration(c.FullIn * float64(time.Second)))
}

func names(members []Member) (list []string) {
	for _, m := range members {
		list = append(list, m.name())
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
