// Package text formats IDs, sizes, shell words and paragraphs for terminals and logs.
package text

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Columns is the width of wrapped text.
const Columns = 100

// Wrap breaks text into lines at spaces. The first line starts with first, the others with indent, and each ends with
// a newline. A word that is longer than a line is not split.
func Wrap(first, indent, text string) string {
	var out strings.Builder
	line := first
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) <= Columns:
			line += " " + word
		default:
			out.WriteString(line + "\n")
			line = indent + word
		}
	}
	return out.String() + line + "\n"
}

// Quote returns word in a form that a POSIX shell reads as one unchanged argument. The result is printable: a word
// that is not gets the form $'a\012b', which bash, zsh and POSIX.1-2024 have, but older versions of dash lack.
func Quote(word string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@%+"
	if word != "" && strings.Trim(word, safe) == "" {
		return word
	}
	if Printable(word) == word {
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(word) {
		if b < ' ' || b > '~' || b == '\\' || b == '\'' {
			fmt.Fprintf(&escaped, `\%03o`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return "$'" + escaped.String() + "'"
}

// List joins words as in "a, b and c".
func List(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
