package daemon

import (
	"slices"
	"strings"
	"testing"

	"sluice/runtime/settings"
	"sluice/server/config"
	"sluice/server/report"
)

// checksums returns the shared settings of a member that has these flags.
func checksums(t *testing.T, flags string) []report.SharedSetting {
	t.Helper()
	parsed := config.Parse(config.Input{
		Args:        append([]string{"sluice"}, strings.Fields(flags)...),
		DefaultHost: func() (string, error) { return "127.0.0.1", nil },
	})
	if parsed.Config == nil {
		t.Fatalf("%s: %s %v", flags, parsed.Stderr, parsed.Notices)
	}
	must(t, parsed.Config.PrepareRestart())
	return (&Daemon{cfg: parsed.Config, settings: settings.New(settings.Config{})}).sharedSettings()
}

func TestSharedSettingsDifferOnlyInMeaning(t *testing.T) {
	for _, test := range []struct {
		a, b   string
		differ bool
	}{
		{"", "--quota-backend-bytes=1GiB", true},
		{"", "--quota-backend-bytes=0", false},
		{"--quota-backend-bytes=2147483648", "--quota-backend-bytes=2GiB", false},
		{"--quota-backend-bytes=-1", "--quota-backend-bytes=-2", false},
		{"--archive-url=/a", "--archive-url=/a --archive-keep=1h", true},
		{"--archive-url=/a", "--archive-url=/a/ --archive-keep=7d", false},
		{"", "--archive-keep=1h", false},
		{"--auto-compaction-retention=1", "--auto-compaction-retention=60m", false},
		{"--auto-compaction-retention=1", "--auto-compaction-retention=2", true},
		{"", "--auto-compaction-mode=periodic --auto-repair=false --name=other", false},
		{"", "--auto-repair", true},
	} {
		if differ := !slices.Equal(checksums(t, test.a), checksums(t, test.b)); differ != test.differ {
			t.Errorf("%q and %q differ: %t", test.a, test.b, differ)
		}
	}
}

// A short secret could be guessed from its checksum.
func TestNoSecretIsShared(t *testing.T) {
	for s := range settings.All() {
		if s.Shared && s.Secret {
			t.Errorf("%s is secret, so it cannot be compared between members", s.Name)
		}
	}
}
