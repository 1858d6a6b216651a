// Package optional leaves out the tests that need a command-line flag. Unlike a skipped test, they are not reported.
package optional

import (
	"flag"
	"strings"
)

// Tests keeps the named tests from running unless the flag is set. Call it in TestMain, before the tests run.
func Tests(flagName string, names ...string) {
	if !flag.Parsed() { // parsing again would undo what an earlier call has added to -skip
		flag.Parse()
	}
	if f := flag.Lookup(flagName); f.Value.String() != f.DefValue {
		return
	}
	skip, pattern := flag.Lookup("test.skip").Value, "^("+strings.Join(names, "|")+")$"
	if given := skip.String(); given != "" {
		pattern = given + "|" + pattern
	}
	_ = skip.Set(pattern) // a string flag accepts any value
}
