package operations

import (
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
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

func TestRestartedLearnerSaysThatItWaitsForItsPromotion(t *testing.T) {
	t.Parallel()
	all := autoMembers(t, 4)
	voters, learner := all[:3], all[3]
	listFirst(all, 3, voters...)
	giveFlags(all[3:], "--learner-role=replica")
	spawnAll(t, voters...)
	awaitVoters(t, "", voters...)
	testkit.Start(t, learner) // a replica is ready without a vote
	check(t, learner.Stop())
	check(t, voters[2].Stop()) // a promotion would now raise the quorum to all live voters

	metrics := "http://" + need.Address(t)
	giveFlags(all[3:], "--learner-role=voter", "--listen-metrics-urls="+metrics)
	spawnAll(t, learner)
	const why = "waits for the leader to promote it"
	awaitFinding(t, why, "--data-dir", learner.Dir)
	for _, port := range []string{learner.Client, metrics} {
		awaitFencePage(t, port+"/livez", "", http.StatusOK, "ok")
		awaitFencePage(t, port+"/readyz", "", http.StatusServiceUnavailable, why)
		awaitFencePage(t, port+"/health", "", http.StatusServiceUnavailable, why)
	}
	spawnAll(t, voters[2])
	awaitVoters(t, "", all...)
}
