package keyfile

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"

	"sluice/internal/durable/smallfile"
)

// ReadText returns a file of keys that is not in PEM format, as Text does.
func ReadText(path string) (string, error) {
	data, err := smallfile.Data.Read(path)
	return Text(data), err
}

// Text returns data as UTF-8 without byte order marks, and with LF as the line ending.
func Text(data []byte) string {
	var text strings.Builder
	for d := (decoder{rest: data}); len(d.rest) > 0; {
		text.WriteString(d.line())
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text.String())
}

// decoder chooses the encoding line by line, because people concatenate files, and Windows PowerShell appends UTF-16
// to a file in any encoding.
type decoder struct {
	rest  []byte
	order binary.ByteOrder // of the previous line; nil for UTF-8
}

// line consumes a line, and returns it with its ending.
func (d *decoder) line() string {
	if order := utf16Order(d.rest); order != nil {
		d.order = order
	}
	var line string
	var size int
	if d.order != nil {
		line, size = utf16Line(d.rest, d.order)
	}
	if size == 0 {
		d.order, size = nil, utf8LineSize(d.rest)
		line = string(d.rest[:size])
	}
	d.rest = d.rest[size:]
	return strings.ReplaceAll(line, "\ufeff", "")
}

func startsWithUTF16Mark(b []byte) bool {
	return len(b) >= 2 && (b[0] == 0xff && b[1] == 0xfe || b[0] == 0xfe && b[1] == 0xff)
}

// utf16Order recognizes UTF-16 by a byte order mark or by two ASCII characters. It returns nil for anything else.
func utf16Order(b []byte) binary.ByteOrder {
	switch marked := startsWithUTF16Mark(b); {
	case marked && b[0] == 0xff, len(b) >= 4 && b[0] != 0 && b[1] == 0 && b[2] != 0 && b[3] == 0:
		return binary.LittleEndian
	case marked, len(b) >= 4 && b[0] == 0 && b[1] != 0 && b[2] == 0 && b[3] != 0:
		return binary.BigEndian
	}
	return nil
}

// utf16Line decodes the first line of b. The size is 0 if the line has PEM's dashes in another encoding or alignment.
func utf16Line(b []byte, order binary.ByteOrder) (line string, size int) {
	var units []uint16
	for size+2 <= len(b) {
		unit := order.Uint16(b[size:])
		if unit == '-'<<8|'-' || unit == '-'<<8 || unit == 0xfffe || unit == 0xff<<8|'\n' {
			return "", 0
		}
		units, size = append(units, unit), size+2
		if unit == '\n' {
			break
		}
	}
	return string(utf16.Decode(units)), size
}

// utf8LineSize ends a line early where UTF-16 or DER begins.
func utf8LineSize(b []byte) int {
	for i := 1; i < len(b); i++ {
		if b[i-1] == '\n' || startsWithUTF16Mark(b[i:]) ||
			startsWithDER(b[i:]) && bytes.IndexByte([]byte("- \t\r"), b[i-1]) >= 0 {
			return i
		}
	}
	return len(b)
}
