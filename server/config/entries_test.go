package config

import (
	"fmt"
	"strings"
	"testing"

	"sluice/runtime/settings"
)

func TestAMistakeInOneEntryLeavesTheOthersInForce(t *testing.T) {
	const good = "prefix=/b/:keys-max=3"
	for given, want := range map[string]string{
		"admission-shares=prefix=/a/:key-max=3;" + good:                        good,
		"tune=admission-shares=prefix=/a/:key-max=3;" + good:                   "admission-shares=" + good,
		"tune=batch-apply=2,flight-byte=1,batch-watch=3":                       "batch-apply=2,batch-watch=3",
		"tune=flight-bytes=0,batch-watch=3":                                    "batch-watch=3",
		"tune=batch-apply=2,flight-bytes,batch-watch=3":                        "batch-apply=2,batch-watch=3",
		"tune=admission-shares=prefix=/a/:keys-max=3,quota=warn,batch-watch=3": "batch-watch=3",
	} {
		name, _, _ := strings.Cut(given, "=")
		for _, origin := range lenientOrigins {
			c := parseGiven(origin, given).Config
			if c == nil || c.Text(name) != want || c.Origin(name) != origin || len(c.Ignored) != 1 {
				t.Errorf("%s from %s: %+v", given, origin, c)
			}
		}
		if parseGiven(settings.FromFlag, given).Config != nil {
			t.Errorf("--%s is accepted", given)
		}
	}
}

func TestAFlagWithRuleSyntaxInANameStillStartsAndIsReported(t *testing.T) {
	const good = "prefix=/b/:keys-max=3"
	for _, flag := range []string{"admission-shares=", "tune=admission-shares="} {
		c := parseGiven(settings.FromFlag, flag+"prefix=/a/:keys-max=3:bytes-max=1;"+good).Config
		if c == nil {
			t.Fatalf("--%s stops the start", flag)
		}
		if rules, _ := c.Effective("admission-shares"); rules != good || len(c.Ignored) != 1 {
			t.Errorf("--%s leaves %q and ignores %v", flag, rules, c.Ignored)
		}
	}
}

func TestOnlySuspiciousRulesAreLogged(t *testing.T) {
	for rules, want := range map[string]bool{
		"prefix=/a/*:keys-max=3": true, "|\n  prefix=/a/:keys-max=3\n  prefix=/b/:keys-max=3": false,
	} {
		out := parseGiven(settings.FromFile, "admission-shares="+rules)
		if logged := strings.Contains(fmt.Sprint(out), "suspicious"); logged != want || len(out.Config.Ignored) > 0 {
			t.Errorf("%q: %+v", rules, out)
		}
	}
}
