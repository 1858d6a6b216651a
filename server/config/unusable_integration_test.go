//go:build integration || long

package config

import (
	"testing"

	"sluice/runtime/settings"
)

func TestValueThatAFlagRefusesIsIgnoredAsVariableOrKey(t *testing.T) {
	values := []string{
		"60", "7d", "x/30", "-1", "-1s", "0", "1ns", "4000000000000000000", "a,b", "flight-bytes=0",
	}
	for s := range settings.All() {
		if !isOwn(s.Name) {
			continue
		}
		for _, value := range values {
			pair := s.Name + "=" + value
			refused := parseGiven(settings.FromFlag, pair).Config == nil
			for _, origin := range lenientOrigins {
				c := parseGiven(origin, pair).Config
				switch {
				case c == nil:
					t.Errorf("%s from %s stops the start", pair, origin)
				case origin == settings.FromFile && s.Type == settings.Duration: // a bare number is nanoseconds there
				case refused != (len(c.Ignored) == 1):
					t.Errorf("%s from %s: refused as a flag: %v; ignored: %v", pair, origin, refused, c.Ignored)
				case refused && (c.given(s.Name) || c.Text(s.Name) != safeValue(s)):
					t.Errorf("%s from %s leaves %q", pair, origin, c.Text(s.Name))
				}
			}
		}
		for _, structure := range []string{"{a: b}", "[[a]]"} {
			if parseGiven(settings.FromFile, s.Name+"="+structure).Config == nil {
				t.Errorf("%s: %s stops the start", s.Name, structure)
			}
		}
	}
}

func safeValue(s settings.Spec) string {
	if value, ok := safeValues[s.Name]; ok {
		return value
	}
	return Default().Text(s.Name)
}
