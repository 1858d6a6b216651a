package member

import (
	goruntime "runtime"
	"strings"
	"testing"
	"weak"

	"sluice/tests/testkit/wait"
)

func TestReplayedEntriesAreNotRetained(t *testing.T) {
	cfg, value := testConfig(t, t.TempDir(), Mailboxes{}), strings.Repeat("v", 300<<10)
	first := run(t, cfg)
	put(t, first, "k", value)
	stop(t, first)

	m, err := New(t.Context(), testConfig(t, cfg.DataDir, Mailboxes{}))
	if err != nil {
		t.Fatal(err)
	}
	replayed := weak.Make(m.boot.Entries[len(m.boot.Entries)-1])
	m.Start(t.Context())
	defer stop(t, m)
	<-m.Ready()
	for range 3 {
		put(t, m, "k", value)
	}
	wait.For(t, "the replayed entry to be freed", func() bool {
		goruntime.GC()
		return replayed.Value() == nil
	})
}
