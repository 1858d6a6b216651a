//go:build integration || long

package embed_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"sluice/server/embed"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const auto = "--initial-cluster-state=auto"

// autoConfig has reserved ports, so that they can be bound again.
func autoConfig(t *testing.T, name string, flags ...string) embed.Config {
	return embed.Config{
		Name: name, DataDir: t.TempDir(), Flags: append(flags, auto),
		ClientURLs: []string{"http://" + need.Address(t)}, PeerURLs: []string{"http://" + need.Address(t)},
	}
}

func TestEmbeddedClusterFoundsItselfAndReplacesAMember(t *testing.T) {
	c, err := embed.StartCluster(wait.Context(t), autoConfig(t, "a"), autoConfig(t, "b"), autoConfig(t, "c"))
	must(t, err)
	defer func() { must(t, c.Close()) }()
	must(t, c.WaitReady(wait.Context(t)))
	put(t, c[1], "kept")

	old, cfg := c[0].ID(), c[0].Config()
	must(t, c[0].Close())
	cfg.DataDir = t.TempDir()
	replacement, err := embed.Start(wait.Context(t), cfg)
	must(t, err)
	c[0] = replacement
	if replacement.ID() == old {
		t.Errorf("the emptied member has kept the ID %x", old)
	}
	awaitPage(t, cfg.ClientURLs[0]+"/readyz?verbose", "\nok\n")
	wantValue(t, cfg.ClientURLs[0], "kept")
}

func TestCancellingAWaitingMemberReleasesItsPortsAndDirectory(t *testing.T) {
	alone := autoConfig(t, "a")
	paired := alone
	paired.Flags = []string{auto, "--initial-cluster=a=" + alone.PeerURLs[0] + ",b=" + unavailablePeer(t)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := embed.Start(ctx, paired)
		ended <- err
	}()
	awaitPage(t, alone.ClientURLs[0]+"/readyz", "waits for a response from b")
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	put(t, startReady(t, alone), "v")
}

func TestClusterWithABadSourceDoesNotStart(t *testing.T) {
	_, err := embed.StartCluster(wait.Context(t), autoConfig(t, "a", "--initial-restore=missing.db"), autoConfig(t, "b"))
	wantError(t, err, "missing.db: no such file")
}

func awaitPage(t *testing.T, url, text string) {
	t.Helper()
	wait.Until(t, func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		must(t, err)
		response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return err
		}
		page, err := io.ReadAll(response.Body)
		if err == nil && !strings.Contains(string(page), text) {
			err = errors.New(string(page))
		}
		return errors.Join(err, response.Body.Close())
	})
}
