package crashes

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestStartsCountOnlyAfterACrash(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "member", "snap", "crashes")
	crash := func() error { return nil }
	store := func(content string) func() error {
		return func() error { return os.WriteFile(file, []byte(content), 0o600) }
	}
	for i, step := range []struct {
		before func() error
		want   int
	}{
		{func() error { return os.MkdirAll(filepath.Dir(file), 0o700) }, 0},
		{crash, 1}, {crash, 2}, {crash, 3}, {crash, 3},
		{func() error { return Stop(dir) }, 0},
		{store(`{"starts":["2027-01-01T00:00:00Z"]}`), 2},
		{store(`{"sta`), 1}, {crash, 2},
	} {
		if err := step.before(); err != nil {
			t.Fatal(err)
		}
		if starts, err := Start(dir, time.Now()); err != nil || len(starts) != step.want {
			t.Errorf("start %d: got %v, %v; want %d", i, starts, err, step.want)
		}
	}
}
