package measure

import (
	"flag"
	"os"
	"strings"
	"testing"

	"sluice/tests/testkit/jsonkeys"
)

var rewrite = flag.Bool("rewrite", false, "update the lists of JSON keys in testdata")

// The scripts' test in server/cmd/sluice reads these lists, because it cannot import the types.
func TestListedKeysAreThoseOfTheResults(t *testing.T) {
	for file, keys := range map[string][]string{
		"testdata/stages.keys": jsonkeys.OfType[StageResults](),
		"testdata/sweep.keys":  jsonkeys.OfType[SweepResults](),
	} {
		want := strings.Join(keys, "\n") + "\n"
		if *rewrite {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s is out of date (%v): run this test with -rewrite", file, err)
		}
	}
}
