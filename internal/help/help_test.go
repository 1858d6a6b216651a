package help

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestPageIsPrintedOrRecorded(t *testing.T) {
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	set.BoolP("all", "a", true, "everything")
	set.String("a-very-long-name", "", "a `file`")
	set.String("hidden", "", "")
	set.Lookup("hidden").Hidden = true
	page := Page{Text: "Usage: x", Commands: []Command{{"sub", "do it"}}, Flags: OfPFlags(set), Notes: "The end."}
	const want = `Usage: x

Commands (each has its own --help):
  sub                 do it

Flags:
  --a-very-long-name FILE
                      a file
  -a, --all           everything (default true)

The end.
`
	var out strings.Builder
	if err := Write(&out, page); err != nil || out.String() != want {
		t.Errorf("got %v and:\n%s", err, &out)
	}
	var r Recorder
	if err := Write(&r, page); err != nil || !reflect.DeepEqual(r.Page, page) {
		t.Errorf("got %v and %+v", err, r.Page)
	}
}
