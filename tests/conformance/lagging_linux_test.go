//go:build long

package conformance

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// The volumes are so tight that old log segments are purged at once and a snapshot does not fit, but raise no alarm.
func TestLaggingFollowerCatchesUpFromANewLeaderOnTightVolumes(t *testing.T) {
	c := describe(t, slices.Repeat([]string{testkit.Sluice(t)}, 3), false)
	for _, d := range c.Members {
		d.Dir = filepath.Join(volume(t, 96), "data")
	}
	t.Cleanup(c.Kill) // before the volumes are removed
	ctx := within(t, 2*time.Minute)
	if err := c.Start(ctx); err != nil {
		t.Fatal(err)
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		t.Fatal(err)
	}
	followers := slices.DeleteFunc(slices.Clone(c.Members), func(d *process.Daemon) bool { return d == leader })
	successor, lagging := followers[0], followers[1]
	writer, value := connect(t, successor), strings.Repeat("v", 1_000_000)
	put := func(from, to int) {
		for i := from; i < to; i++ {
			if _, err := writer.Put(ctx, fmt.Sprint("big/", i), value); err != nil {
				t.Fatalf("put %d: %v", i, err)
			}
		}
	}
	reader := connect(t, lagging)
	put(0, 48)
	if _, err := reader.Get(ctx, "k"); err != nil {
		t.Fatal(err)
	}
	stopped(t, lagging)
	put(48, 52)
	time.Sleep(3 * time.Second) // lets the successor purge its log
	leader.Kill()
	if err := lagging.Spawn(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if t.Failed() {
			t.Logf("the successor:\n%s\nthe lagging follower:\n%s", successor.Log(), lagging.Log())
		}
	}()
	awaitSuccess(t, func(ctx context.Context) error {
		_, err := writer.Put(ctx, "k", "v")
		return err
	})
	if got, err := reader.Get(ctx, "big/51"); err != nil || got.Count != 1 {
		t.Errorf("the lagging follower lacks the last value: %v", err)
	}
}
