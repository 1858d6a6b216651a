//go:build integration || long

package embed_test

import (
	"context"
	"errors"
	"testing"

	"sluice/server/embed"
	"sluice/tests/testkit/wait"
)

func TestClusterMemberRestartsAndStopsWhenRemoved(t *testing.T) {
	ctx := wait.Context(t)
	configs := make([]embed.Config, 3)
	for i := range configs {
		configs[i] = embed.Config{
			DataDir: t.TempDir(), PeerURLs: []string{"https://127.0.0.1:0"},
			Flags: []string{"--peer-auto-tls", "--strict-reconfig-check=false"},
		}
	}
	c, err := embed.StartCluster(ctx, configs...)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	must(t, c.WaitReady(ctx))
	must(t, c[2].Close())
	put(t, c[0], "missed")

	_, err = embed.Start(ctx, configs[2])
	wantError(t, err, "port 0: the cluster expects this member at ["+c[2].PeerURLs()[0])
	wait.Until(t, func(context.Context) error { // another connection may hold the port briefly
		m, err := embed.Start(ctx, c[2].Config())
		if err == nil {
			c[2] = m
		}
		return err
	})
	must(t, c.WaitReady(ctx))
	wantValue(t, c[2].ClientURLs()[0], "missed")

	_, err = connect(t, c[0].ClientURLs()).MemberRemove(ctx, c[2].ID())
	must(t, err)
	select {
	case <-c[2].Done():
	case <-ctx.Done():
		t.Fatal("the removed member is still running")
	}
	if err := c[2].Close(); !errors.Is(err, embed.ErrRemoved) {
		t.Errorf("Close of the removed member: %v", err)
	}
}
