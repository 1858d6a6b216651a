package keyfile

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"sluice/internal/durable/smallfile"
)

// lineEndings also drops the byte order mark that cat leaves at the start of each further file.
var lineEndings = strings.NewReplacer("\r\n\ufeff", "\n", "\n\ufeff", "\n", "\r\n", "\n", "\r", "\n")

// ReadText reads a file and decodes it with [Text].
func ReadText(path string) (string, error) {
	data, err := smallfile.Data.Read(path)
	return Text(data), err
}

// Text decodes UTF-8, or UTF-16 that starts with a byte order mark. The result has no mark, and its lines end in LF.
func Text(data []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // invalid UTF-16 becomes U+FFFD
	return lineEndings.Replace(string(text))
}
