package logwriter

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// escape replaces the characters that could control a terminal with JSON escapes, so a JSON line keeps its meaning.
// zap escapes only those of ASCII, and leaves U+009B, which starts a control sequence, and the bidirectional marks.
func escape(line []byte) []byte {
	if !bytes.ContainsFunc(line, needsEscape) {
		return line
	}
	var out []byte
	for _, r := range string(line) {
		if !needsEscape(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

func needsEscape(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' && r != '\n' && r != '\t' || r == 0x7f
	}
	return r == utf8.RuneError || !unicode.IsPrint(r)
}
