package restore

import (
	"testing"
	"time"
)

func TestTargetNeedsAnArchive(t *testing.T) {
	dir := t.TempDir()
	cfg, err := parse([]string{dir, "--to-time", "2030-01-01T13:00:00.5+01:00"})
	if want := time.Date(2030, 1, 1, 12, 0, 0, 5e8, time.UTC); err != nil || cfg.Archive.URL != dir ||
		cfg.File != "" || !cfg.Target.Time.Equal(want) {
		t.Errorf("got %+v and %v", cfg, err)
	}
	for _, args := range [][]string{
		{"backup.db", "--to-revision", "5"},
		{dir, "--to-revision", "0"},
		{dir, "--to-time", ""},
		{dir, "--to-time", "2030-01-01 12:00"},
		{dir, "--to-revision", "5", "--to-time", "2030-01-01T12:00:00Z"},
	} {
		if _, err := parse(args); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
