//go:build long

package embed_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

func TestMemberStopsForARepairThatTheNextStartDoes(t *testing.T) {
	var configs []embed.Config
	for range 3 {
		configs = append(configs, embed.Config{
			DataDir: t.TempDir(), Flags: []string{"--auto-repair", "--heartbeat-interval=30", "--election-timeout=300"},
		})
	}
	cluster, err := embed.StartCluster(wait.Context(t), configs...)
	must(t, err)
	for _, m := range cluster {
		t.Cleanup(func() { _ = m.Close() }) // one of them fails on purpose
	}
	must(t, cluster.WaitReady(wait.Context(t)))
	m := cluster[2]
	must(t, os.Remove(filepath.Join(m.Config().DataDir, "member", "snap", "db")))
	select {
	case <-m.Done():
	case <-wait.Context(t).Done():
	}
	if err := m.Close(); !errors.Is(err, embed.ErrRestart) {
		t.Fatalf("the member stopped with %v, want ErrRestart", err)
	}
	if again := startReady(t, m.Config()); again.ID() != m.ID() {
		t.Errorf("the member came back as %x, want %x", again.ID(), m.ID())
	}
}
