package shares

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"sluice/stages/propose"
)

// Rules are read as they are written, and written as they are read.
func TestRules(t *testing.T) {
	for text, want := range map[string][]propose.Share{
		"": nil,
		"user=alice:weight=300;prefix=/registry/events/:weight=50,bytes-per-second=1048576": {
			{OfUser: true, User: "alice", Weight: 300},
			{Prefix: "/registry/events/", Weight: 50, BytesPerSecond: 1 << 20},
		},
		" prefix=a:b=c:requests-per-second=5 ; user=x : waiting-max=7 ; ": {
			{Prefix: "a:b=c", RequestsPerSecond: 5}, {OfUser: true, User: "x ", WaitingMax: 7},
		},
		`prefix="a;b\x00\"":weight=1;prefix=:bytes-per-second=1.5MiB`: {
			{Prefix: "a;b\x00\"", Weight: 1}, {BytesPerSecond: 3 << 19},
		},
		"prefix=a/:quota=warn,bytes-max=1GiB;prefix=b/:keys-max=5,quota=enforce,weight=2": {
			{Prefix: "a/", BytesMax: 1 << 30, WarnOnly: true}, {Prefix: "b/", KeysMax: 5, Weight: 2},
		},
		"prefix=\xff:weight=9": {{Prefix: "\xff", Weight: 9}},
	} {
		got, err := Parse(text)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v, want %+v", text, got, err, want)
		}
		if again, err := Parse(Format(got)); err != nil || !reflect.DeepEqual(again, want) {
			t.Errorf("%q was written as %q, which is read as %+v, %v", text, Format(got), again, err)
		}
	}
}

// What is wrong with a rule is said.
func TestWrongRules(t *testing.T) {
	many := &strings.Builder{}
	for i := range propose.ShareRoom + 1 {
		fmt.Fprintf(many, "prefix=%d/:weight=1;", i)
	}
	for text, says := range map[string]string{
		"usr=alice:weight=3":                  "rule 1, at \"usr=alice:weight=3\": want user=NAME:",
		"alice":                               "want user=NAME:",
		"user=:weight=3":                      "user name is empty",
		"user=alice":                          "rule has no options",
		`user="alice"`:                        "rule has no options",
		`prefix="a`:                           "unterminated quoted string",
		"user=alice:":                         `unknown option ""; valid options: weight, requests-per-second`,
		"user=alice:wieght=3":                 `unknown option "wieght"`,
		"user=alice:weight=0":                 `weight="0": want 1 to 10000`,
		"user=alice:weight=10001":             "want 1 to 10000",
		"user=alice:weight=much":              "want a whole number",
		"user=alice:bytes-per-second=1MB":     "want a number of bytes such as",
		"user=alice:weight=1,weight=2":        "weight is given twice",
		"user=a:weight=1;user=a:waiting-max=": "rule 2, at",
		"prefix=a:weight=1;prefix=a:weight=2": "duplicate rule",
		"user=a:keys-max=1":                   "need a prefix",
		"prefix=a:quota=warn":                 "quota needs bytes-max or keys-max",
		"prefix=a:quota=1GiB":                 "want warn or enforce",
		"prefix=a:quota=warn,quota=enforce":   "quota is given twice",
		many.String():                         "too many rules: the limit is 64",
	} {
		if got, err := Parse(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %+v, %v, want %q", text, got, err, says)
		}
	}
}
