// Package term writes text, tables and shell commands that fit Width columns.
package term

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice/bench/stats"
	"sluice/internal/text"
)

// Width is the maximum number of columns in a line.
const Width = 100

// Writer formats output. After a failed write it discards the rest; Err returns the failure.
type Writer struct {
	out io.Writer
	err error
}

// NewWriter returns a Writer that writes to out.
func NewWriter(out io.Writer) *Writer { return &Writer{out: out} }

// Err returns the first write error.
func (w *Writer) Err() error { return w.err }

func (w *Writer) line(line string) {
	if w.err == nil {
		_, w.err = io.WriteString(w.out, text.Printable(strings.TrimRight(line, " "))+"\n")
	}
}

// Linef formats text and ends it with a newline. Long lines are wrapped and keep their indentation.
func (w *Writer) Linef(format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		text := strings.TrimLeft(line, " ")
		indent := line[:min(len(line)-len(text), Width/2)]
		for _, part := range wrap(text, Width-len(indent)) {
			w.line(indent + part)
		}
	}
}

// wrap breaks text at spaces into lines of at most width columns. It cuts a word that is longer than a line.
func wrap(text string, width int) (lines []string) {
	for columns(text) > width {
		head := string([]rune(text)[:width+1])
		at := strings.LastIndexByte(head, ' ')
		if at <= 0 {
			at = len(string([]rune(text)[:width]))
		}
		lines, text = append(lines, text[:at]), strings.TrimLeft(text[at:], " ")
	}
	return append(lines, text)
}

func columns(text string) int { return utf8.RuneCountInString(text) }

// assignment matches the start of a word that sets a variable, which it does only if that part is not quoted.
var assignment = regexp.MustCompile(`^[A-Z_]+=`)

// Command writes an indented shell command. It quotes the words, and continues long lines with a backslash.
func (w *Writer) Command(words ...string) {
	const room = Width - len(` \`)
	line := " "
	for i, word := range words {
		if i > 0 && columns(line)+1+columns(text.Quote(word)) > room {
			w.line(line + ` \`)
			line = "   "
		}
		variable := assignment.FindString(word)
		line, word = line+" "+variable, word[len(variable):]
		// The shell joins the parts of a word again if the continuation is not indented.
		for columns(line+text.Quote(word)) > room {
			head := fittingPart(word, room-columns(line))
			w.line(line + text.Quote(head) + `\`)
			line, word = "", word[len(head):]
		}
		line += text.Quote(word)
	}
	w.line(line)
}

// fittingPart returns a prefix of word that has at most width columns when it is quoted.
func fittingPart(word string, width int) (head string) {
	for end := range word {
		if columns(text.Quote(word[:end])) > width {
			break
		}
		head = word[:end]
	}
	if at := strings.LastIndexAny(head, ",/"); at > width/2 {
		return head[:at+1]
	}
	return head
}

// Words splits a shell command into its unquoted words, and undoes text.Quote. It performs no expansion.
func Words(command string) (words []string) {
	var word strings.Builder
	var open byte // the quotation mark to be closed, or $ within $'...'
	started := false
	for rest := command + " "; rest != ""; rest = rest[1:] {
		switch c := rest[0]; {
		case c == '\\' && open == '$' && len(rest) > 3:
			b, _ := strconv.ParseUint(rest[1:4], 8, 8)
			word.WriteByte(byte(b))
			rest = rest[3:]
		case c == '\\' && open != '\'' && len(rest) > 1:
			started, rest = true, rest[1:]
			word.WriteByte(rest[0])
		case open == '$' && c == '\'', open != 0 && open != '$' && c == open:
			open = 0
		case open == 0 && strings.HasPrefix(rest, "$'"):
			started, open, rest = true, '$', rest[1:]
		case open == 0 && (c == '\'' || c == '"'):
			started, open = true, c
		case open == 0 && c == ' ':
			if started {
				words = append(words, word.String())
			}
			word.Reset()
			started = false
		default:
			word.WriteByte(c)
			started = true
		}
	}
	return words
}

// Quote returns a command line for a shell.
func Quote(words ...string) (line string) {
	for _, word := range words {
		line += " " + text.Quote(word)
	}
	return strings.TrimPrefix(line, " ")
}

// Count returns "1 member" or "3 members".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Change formats the relative change from was to is.
func Change(was, is float64) string {
	percent := 100 * (is - was) / was
	if math.IsNaN(percent) || math.IsInf(percent, 0) {
		return "-"
	}
	return fmt.Sprintf("%+.1f %%", percent)
}

// Ratio formats a ratio with its 95 % confidence interval, unless that is NaN. Larger ones have fewer decimals.
func Ratio(r stats.Ratio) string {
	if math.IsNaN(r.Median) {
		return "-"
	}
	digits := 2
	switch {
	case r.Median < 0.1:
		digits = 3
	case r.Median >= 10:
		digits = 1
	}
	if math.IsNaN(r.Low) {
		return fmt.Sprintf("%.*f", digits, r.Median)
	}
	return fmt.Sprintf("%.*f (%.*f-%.*f)", digits, r.Median, digits, r.Low, digits, r.High)
}
