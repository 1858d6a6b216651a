//go:build integration || long

package config

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"sluice/runtime/settings"
)

// Each old name must mean to Sluice what the new name means to etcd's parser.
func TestRenamedSettingsMeanTheSameAsTheirSuccessorsInEtcd(t *testing.T) {
	t.Parallel()
	var etcd etcdParser
	etcd.start(t, t.TempDir())
	defer etcd.stop()
	for _, l := range legacySettings {
		if l.removed != "" || l.gate == GateLeaseCheckpointPersist { // that gate is invalid alone
			continue
		}
		name := cmp.Or(l.setting, "feature-gates")
		value := valuesFor(settings.MustLookup(name))[0]
		newValue := value
		switch {
		case l.gate != "":
			value = fmt.Sprint(!defaultGates().Enabled(l.gate))
			newValue = l.gate + "=" + value
		case l.whenTrue != "":
			value, newValue = "true", l.whenTrue
		case name == "backend-bbolt-freelist-type":
			value, newValue = "array", "array"
		}
		want := etcd.parse(t, parserInput{Args: []string{"--" + name + "=" + newValue}})
		for origin, s := range inEverySource(l.name, value) {
			out := Parse(s.input("sluice"))
			if out.Config == nil || want.Error != "" {
				t.Fatalf("%s: %s; etcd: %s", s.name(), failure(out), want.Error)
			}
			if list := differences(out.Config, want.Values); len(list) > 0 || out.Config.Origin(name) != origin {
				t.Errorf("%s: origin %v, differences %q", s.name(), out.Config.Origin(name), list)
			}
			if out.Config.Text(name) == Default().Text(name) || !strings.Contains(reasons(out), "its new name is") {
				t.Errorf("%s: value %s, warnings %q", s.name(), out.Config.Text(name), reasons(out))
			}
		}
	}
}

func TestOldVariablesAndKeysNeverStopAStart(t *testing.T) {
	for _, l := range legacySettings {
		for _, value := range []string{"true", "on", "0", "-1", "x", "[a, b]", "{a: b}", "default,a", "9999999999"} {
			sources := inEverySource(l.name, value)
			for _, s := range []start{sources[settings.FromEnvironment], sources[settings.FromFile]} {
				out := Parse(s.input("sluice"))
				if out.Config == nil || out.Config.Prepare() != nil || reasons(out) == "" {
					t.Errorf("%s: error %q, warnings %q", s.name(), failure(out), reasons(out))
				}
			}
		}
	}
}
