package text

import (
	"strconv"
	"strings"
)

// Key returns a key as printable text. A key that is empty, or has a space, a quote, a backslash or anything
// unprintable, becomes a quoted Go string.
func Key(key string) string {
	if quoted := strconv.Quote(key); key == "" || len(quoted) != len(key)+2 || strings.Contains(key, " ") {
		return quoted
	}
	return key
}
