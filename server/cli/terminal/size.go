package terminal

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"

	"sluice/internal/text"
)

// Size is the size of a screen, in characters.
type Size struct{ Columns, Rows int }

// Unlimited is the size of output that is not a screen.
var Unlimited = Size{math.MaxInt, math.MaxInt}

var continuation = regexp.MustCompile(`\n  (\S)`)

func sizeOf(out *os.File) Size {
	columns, rows, err := term.GetSize(int(out.Fd()))
	if err != nil || columns < 1 || rows < 1 { // as on a serial line
		return Size{80, 24}
	}
	return Size{columns, rows}
}

// Holds reports whether Fit keeps all of content.
func (s Size) Holds(content string) bool { return len(s.wrap(content)) <= s.Rows }

// Fit wraps the long lines of content, and replaces those below the screen with their number.
func (s Size) Fit(content string) string {
	lines := s.wrap(content)
	if kept := s.Rows - 1; len(lines) > s.Rows {
		lines = append(lines[:kept], s.Clip(fmt.Sprintf("(%d more lines)", len(lines)-kept)))
	}
	return strings.Join(lines, "\n") + "\n"
}

// Clip shortens a line to the width of the screen.
func (s Size) Clip(line string) string {
	if runes := []rune(line); len(runes) > s.Columns {
		return string(runes[:s.Columns-1]) + "…"
	}
	return line
}

// wrap breaks lines at a space, if there is one in the right half of the screen. A paragraph that was wrapped for a
// wider screen, with an indent of two spaces, is joined first.
func (s Size) wrap(content string) (lines []string) {
	if s.Columns < text.Columns {
		content = continuation.ReplaceAllString(content, " $1")
	}
	for line := range strings.Lines(content) {
		rest := []rune(strings.TrimSuffix(line, "\n"))
		for len(rest) > s.Columns {
			end, next := s.Columns, s.Columns
			for i := s.Columns/2 + 1; i <= s.Columns; i++ {
				if rest[i] == ' ' {
					end, next = i, i+1
				}
			}
			lines, rest = append(lines, string(rest[:end])), rest[next:]
		}
		lines = append(lines, string(rest))
	}
	return lines
}
