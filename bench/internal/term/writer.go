// Package term writes text, tables and shell commands that fit Width columns.
package term

import (
	"fmt"
	"io"
	"math"
	"strings"
	"unicode/utf8"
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

func (w *Writer) line(text string) {
	if w.err == nil {
		_, w.err = io.WriteString(w.out, strings.TrimRight(text, " ")+"\n")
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

// Command writes an indented shell command. It quotes the words, and continues long lines with a backslash.
func (w *Writer) Command(words ...string) {
	const room = Width - len(` \`)
	line := " "
	for i, word := range words {
		word = quote(word)
		if i > 0 && columns(line)+1+columns(word) > room {
			w.line(line + ` \`)
			line = "   "
		}
		line += " " + word
		// The shell joins the parts of a word again if the continuation is not indented.
		for columns(line) > room {
			head := string([]rune(line)[:room])
			if at := strings.LastIndexAny(head, ",/"); at > room/2 {
				head = head[:at+1]
			}
			if backslashes := len(head) - len(strings.TrimRight(head, `\`)); backslashes%2 == 1 {
				head = head[:len(head)-1] // keep an escape with its character
			}
			w.line(head + `\`)
			line = line[len(head):]
		}
	}
	w.line(line)
}

// Words splits a shell command into its unquoted words. It performs no expansion.
func Words(command string) (words []string) {
	var word strings.Builder
	var open rune // the quotation mark to be closed
	started, escaped := false, false
	for _, r := range command + " " {
		switch {
		case escaped:
			word.WriteRune(r)
			escaped = false
		case r == '\\' && open != '\'':
			started, escaped = true, true
		case open != 0 && r == open:
			open = 0
		case open == 0 && (r == '\'' || r == '"'):
			started, open = true, r
		case open == 0 && r == ' ':
			if started {
				words = append(words, word.String())
			}
			word.Reset()
			started = false
		default:
			word.WriteRune(r)
			started = true
		}
	}
	return words
}

// Quote returns a command line for a shell.
func Quote(words ...string) (line string) {
	for _, word := range words {
		line += " " + quote(word)
	}
	return strings.TrimPrefix(line, " ")
}

// quote escapes shell metacharacters. Unlike quotation marks, backslashes allow a line break inside the word.
func quote(word string) string {
	if word == "" {
		return "''"
	}
	var b strings.Builder
	for _, r := range word {
		if strings.ContainsRune(" \t\"'`\\$&;|<>()[]{}*?!#~", r) {
			b.WriteByte('\\')
		}
		b.WriteRune(r)
	}
	return b.String()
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
