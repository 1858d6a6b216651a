package terminal

import "testing"

func TestTextIsFittedToTheScreen(t *testing.T) {
	for content, want := range map[string]string{
		"a\nb\nc\n":                    "a\nb\nc\n",
		"a\nb\nc\nd\n":                 "a\nb\n(2 more lines)\n",
		"one two three four\n  five\n": "one two three\nfour five\n",
		"0123456789abcdefg\n":          "0123456789abcde\nfg\n",
		"run\n    a command\n":         "run\n    a command\n",
	} {
		if got := (Size{Columns: 15, Rows: 3}).Fit(content); got != want {
			t.Errorf("%q: got %q, want %q", content, got, want)
		}
	}
}
