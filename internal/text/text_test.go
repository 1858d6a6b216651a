package text

import (
	"strings"
	"testing"
)

func TestFormats(t *testing.T) {
	long := strings.Repeat("x", Columns-4)
	for _, c := range []struct{ got, want string }{
		{Quote("--name=a,b:/c"), "--name=a,b:/c"},
		{Quote(""), "''"},
		{Quote("a b"), "'a b'"},
		{Quote("it's $HOME"), `'it'\''s $HOME'`},
		{Quote("a\n1'\\\xff"), `$'a\0121\047\134\377'`},
		{Hex(0), "0"},
		{Hex(0x0abc), "abc"},
		{Bytes(1023), "1023 B"},
		{Bytes(1536), "1.5 KiB"},
		{Bytes(1 << 20), "1.0 MiB"},
		{Bytes(1 << 50), "1024.0 TiB"},
		{Printable("é\x1b[2J\n"), `é\x1b[2J\n`},
		{Wrap("- ", "  ", long+" é b"), "- " + long + " é\n  b\n"},
		{Wrap("", "", long+long), long + long + "\n"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
