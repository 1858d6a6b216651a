package testkit

import (
	"regexp"
	"slices"

	"sluice/runtime/settings"
)

// PathSettings returns the settings that name a file or directory and have an effect. It goes by their names and
// help, so a new one is included without being listed.
func PathSettings() (specs []settings.Spec) {
	mentionsPath := regexp.MustCompile(`(?i)(^|[ =])(file|directory|path)s?\b|^\S+-(file|dir) `)
	otherMeaning := []string{"distributed-tracing-address", "log-rotation-config-json"}
	for s := range settings.All() {
		text := s.Type != settings.Bool && !s.Type.Numeric()
		if text && s.NoEffect == "" && mentionsPath.MatchString(s.Name+" "+s.Help) &&
			!slices.Contains(otherMeaning, s.Name) {
			specs = append(specs, s)
		}
	}
	return specs
}
