package text

import (
	"strconv"
	"strings"
	"unicode"
)

// Printable replaces the characters that a terminal would hide or obey with Go's escapes, such as \x1b.
func Printable(text string) string {
	var out strings.Builder
	for _, r := range text { // invalid UTF-8 becomes the replacement character
		if unicode.IsPrint(r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return out.String()
}

// PrintableLines is Printable, but keeps the line breaks.
func PrintableLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = Printable(line)
	}
	return strings.Join(lines, "\n")
}
