//go:build integration || long

package operations

import (
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/wait"
)

func TestNewDisksInTurnKeepTheQuorumWhicheverSignalIsAwaited(t *testing.T) {
	t.Parallel()
	for signal, start := range map[string]func(*testing.T, *process.Daemon){
		"systemd": startUntilNotified,
		"health":  startUntilProbePasses("/health"),
		"readyz":  startUntilProbePasses("/readyz"),
	} {
		t.Run(signal, func(t *testing.T) {
			t.Parallel()
			all := autoMembers(t, 3, "--learner-serves-reads")
			spawnAll(t, all...)
			awaitVoters(t, "", all...)
			putRevision(t, connect(t, "", all[0]), "kept")
			for _, d := range all {
				loseDisks(t, d)
				start(t, d)
				if status, err := connect(t, "", d).Status(bounded(t), d.Client); err != nil || status.IsLearner {
					t.Fatalf("%s is ready, but does not vote: %v", d.Name, err)
				}
			}
			awaitVoters(t, "", all...)
			wantKeyNames(t, "kept", all...)
		})
	}
}

func startUntilNotified(t *testing.T, d *process.Daemon) {
	path := filepath.Join(testkit.ShortDir(t), "notify")
	socket, err := net.ListenPacket("unixgram", path)
	check(t, err)
	defer func() { check(t, socket.Close()) }()
	d.Env = []string{"NOTIFY_SOCKET=" + path}
	spawnAll(t, d)
	check(t, socket.SetDeadline(time.Now().Add(wait.Limit)))
	_, _, err = socket.ReadFrom(make([]byte, 64))
	check(t, err)
}

func startUntilProbePasses(path string) func(*testing.T, *process.Daemon) {
	return func(t *testing.T, d *process.Daemon) {
		spawnAll(t, d)
		awaitFencePage(t, d.Client+path, "", http.StatusOK, "")
	}
}
