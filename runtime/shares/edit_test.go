package shares

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"sluice/stages/propose"
)

func mustParse(t *testing.T, text string) []propose.Share {
	t.Helper()
	list, err := Usable(text)
	if err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return list
}

func TestAnySeparatorGivesTheSameRules(t *testing.T) {
	const want = "prefix=/a/:keys-max=3,quota=warn;user=b:weight=3"
	for _, between := range []string{";", ",", ", ", " ", "\t", "\n", "\r\n", ";\n", ",\n  ", "\n\n", ";;"} {
		for _, within := range []string{",", " , ", ";", "\n  ", ",\r\n"} {
			text := "prefix=/a/:keys-max = 3" + within + "quota=warn" + between + "user=b:\n weight=3" + between
			if list, err := Parse(text); err != nil || Format(list) != want {
				t.Errorf("%q is read as %q, %v", text, Format(list), err)
			}
		}
	}
}

func TestAMistakeDisablesOnlyItsOwnRule(t *testing.T) {
	for text, says := range map[string]string{
		"prefix=/a/:key-max=3;prefix=/b/:keys-max=3":              `rule 1, at "prefix=/a/:key-max=3": unknown option`,
		"prefix=/a/:key-max=3,prefix=/b/:keys-max=3":              "unknown option",
		"prefix=/b/:keys-max=3\nprefx=/a/:keys-max=3":             "rule 2",
		"prefix=/b/:keys-max=3,prefix=/b/:bytes-max=1":            "duplicate rule",
		"prefix=/a/:keys-max=3:bytes-max=1;prefix=/b/:keys-max=3": "separate options with commas",
		"prefix=/a/,keys-max=3,prefix=/b/:keys-max=3":             "rule has no options",
		"prefix=/a/:keys-max=3;quota=wran;prefix=/b/:keys-max=3":  "want warn or enforce",
	} {
		list, err := Usable(text)
		if Format(list) != "prefix=/b/:keys-max=3" || err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %q, %v", text, Format(list), err)
		}
	}
}

func TestParseStillAcceptsRuleSyntaxInAnUnquotedName(t *testing.T) {
	for _, name := range []string{"/a/:keys-max=3", "/a/:key-max=3,prefix=/b/", "a:b user=c"} {
		list, err := Parse("prefix=" + name + ":bytes-max=1")
		if err != nil || len(list) != 1 || list[0].Prefix != name || Warning(list) == "" {
			t.Errorf("%q: %+v, %v", name, list, err)
		}
	}
}

func TestDistinguishedNameRemainsOneUsableRule(t *testing.T) {
	const name = "/dn/cn=a,user=bob/"
	list, err := Usable("prefix=" + name + ":keys-max=1,user=b:weight=5")
	if err != nil || len(list) != 2 || list[0].Prefix != name {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestAnyNameSurvivesFormatting(t *testing.T) {
	parts := []string{"a", ":", ",", ";", " ", "\n", "\t", `"`, "`", "=", "prefix=", "user =", "keys-max=1", "\xff"}
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		want := []propose.Share{{KeysMax: 1}, {OfUser: true, User: "u", Weight: 1}}
		for range r.IntN(6) {
			want[0].Prefix += parts[r.IntN(len(parts))]
			want[1].User += parts[r.IntN(len(parts))]
		}
		if got := mustParse(t, Format(want)); !reflect.DeepEqual(got, want) {
			t.Fatalf("%q is read as %+v", Format(want), got)
		}
	}
}

func TestSuspiciousRulesGetAWarning(t *testing.T) {
	for text, says := range map[string]string{
		"prefix=/a/::keys-max=3":                  "ends with a colon",
		"prefix=/a/,/b/:keys-max=3":               "list of prefixes",
		"prefix=/a/:key-max=3:bytes-max=3":        "a part of a rule",
		"prefix=app::keys-max=3":                  "",
		"prefix=/jobs/*:keys-max=1":               "rule 1 contains an asterisk",
		"user=a:weight=1;prefix='/a/':keys-max=1": "rule 2 begins with a quotation mark",
		"prefix=“/a/”:keys-max=1":                 "quotation mark",
		"prefix= /a/:keys-max=1":                  "white space",
		"user=a :weight=1":                        "white space",
		"prefix=/${TEAM}/:keys-max=1":             "placeholder",
		"prefix=\u200b/a/:keys-max=1":             "invisible",
		"prefix=/:weight=1;prefix=/a/:weight=2":   "rule 2 never apply, because rule 1 matches first",
		"prefix=/:keys-max=1;prefix=/a/:weight=2;prefix=/a/b/:keys-max=1;user=system:x:weight=1": "",
	} {
		if got := Warning(mustParse(t, text)); !strings.Contains(got, says) || (got == "") != (says == "") {
			t.Errorf("%q: %q, want %q", text, got, says)
		}
	}
}

func TestSetChangesOnlyWhatItNames(t *testing.T) {
	const user, both = "user=a:weight=3;", "prefix=e/:weight=5,keys-max=9,quota=warn"
	list := mustParse(t, user+both)
	for text, want := range map[string]string{
		"prefix=j/:keys-max=1":          user + both + ";prefix=j/:keys-max=1",
		"prefix=e/:keys-max=2":          user + "prefix=e/:weight=5,keys-max=2,quota=warn",
		"prefix=e/:quota=enforce":       user + "prefix=e/:weight=5,keys-max=9",
		"prefix=e/:keys-max=none":       user + "prefix=e/:weight=5",
		"prefix=e/x/:waiting-max=1":     user + "prefix=e/x/:waiting-max=1;" + both,
		"user=a:weight=none":            "remove the rule instead",
		"user=a:keys-max=1":             "because keys have no owner",
		"user=a:weight=1,weight=2":      "weight is given twice",
		"prefix=j/:keys-max=1:weight=1": "put the name in double quotes",
		"":                              "prefix=KEY:option=value",
	} {
		edited, err := Set(list, text)
		if err == nil && Format(edited) != want || err != nil && !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: %q, %v, want %q", text, Format(edited), err, want)
		}
	}
	if Format(list) != user+both {
		t.Errorf("the argument has become %q", Format(list))
	}
}

func TestRemoveTakesASubjectOrAWholeRule(t *testing.T) {
	list := mustParse(t, `prefix="a;":weight=1;user=b:weight=2`)
	for subject, want := range map[string]int{
		`prefix="a;"`: 1, "prefix=a;": 1, "user=b:weight=2": 1, "prefix=a": 2, "user=b:weight=3": 2, "": 2,
	} {
		if rest, found := Remove(list, subject); len(rest) != want || found != (want == 1) {
			t.Errorf("%q: %+v, %v", subject, rest, found)
		}
	}
}
