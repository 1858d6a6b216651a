//go:build integration || long

package status

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

// besideRelease returns a cluster whose second member runs release. The others have its default for a shared setting.
func besideRelease(t *testing.T, release string) *process.Cluster {
	c := newCluster(t, []string{testkit.Sluice(t), release, testkit.Sluice(t)})
	if all := need.Releases(t); slices.Index(all, release) >= slices.Index(all, need.Release(t, "0.11.0")) {
		return c
	}
	for _, d := range []*process.Daemon{c.Members[0], c.Members[2]} {
		d.Extra = append(d.Extra, "--auth-recheck-watches=false")
	}
	return c
}

func TestHealthyClusterWithAnOlderMemberHasNoFinding(t *testing.T) {
	t.Parallel()
	for _, release := range need.Releases(t) {
		c := besideRelease(t, release)
		must(t, c.Start(t.Context()))
		await(t, []string{"status", "--endpoint", c.Members[0].Client + "," + c.Members[1].Client}, 0, `\nOK: `)
		c.Kill()
	}
}

func TestMembersAndCommandsOfTheLatestReleaseShareTheFindings(t *testing.T) {
	t.Parallel()
	release := need.LatestRelease(t)
	c := besideRelease(t, release)
	current, older := c.Members[0], c.Members[1]
	must(t, c.Start(t.Context()))
	both := []string{"status", "--endpoint", current.Client + "," + older.Client}
	await(t, both, 0, `\nOK: `)

	for _, d := range []*process.Daemon{current, older} {
		d.Kill()
		d.Extra = append(d.Extra, "--volume-reserve-bytes=1000000GiB")
		must(t, d.Spawn())
	}
	low := []string{`m1 is running out of disk space`, `m2 is running out of disk space`}
	await(t, statusOf(older), 1, low...)
	if out := await(t, both, 1, low...); strings.Count(out, "is running out") != 2 {
		t.Errorf("a finding is repeated:\n%s", out)
	}
	out, _ := exec.CommandContext(t.Context(), release, statusOf(current)...).CombinedOutput() // its status is 1
	if strings.Count(string(out), "is running out") != 2 {
		t.Errorf("the older command prints:\n%s", out)
	}
}

func TestARestoredCopyWithTheSameIDsIsAFinding(t *testing.T) {
	t.Parallel()
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	_, err := testkit.Etcdctl(t.Context(), testkit.StartMember(t), "snapshot", "save", snapshot)
	must(t, err)
	a, b := testkit.Member(t, testkit.Sluice(t)), testkit.Member(t, testkit.Sluice(t))
	for _, d := range []*process.Daemon{a, b} {
		restore := exec.CommandContext(t.Context(), need.Oracle(t).Etcdutl, "snapshot", "restore", snapshot,
			"--data-dir", d.Dir, "--name", "m1", "--initial-cluster", "m1="+a.Peer, "--initial-advertise-peer-urls", a.Peer)
		if out, err := restore.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		testkit.Start(t, d)
	}
	await(t, []string{"status", "--endpoint", a.Client + "," + b.Client}, 1,
		b.Client+` and `+a.Client+` have the same cluster ID`)
}

func TestAPeerCertificateIsJudgedBeforeAnyRestart(t *testing.T) {
	t.Parallel()
	ca, other := pki.NewCA(t, "peers"), pki.NewCA(t, "clients")
	start := func(host string) (d *process.Daemon, dir string) {
		flags := testkit.TLSFlags(t, "--peer-", ca, ca.Issue(t, "m1")) // for 127.0.0.1
		d = testkit.Member(t, testkit.Sluice(t), flags...)
		d.Peer = strings.Replace(d.Peer, "http:", "https:", 1)
		d.Advertised = strings.Replace(d.Peer, "127.0.0.1", host, 1)
		testkit.Start(t, d)
		_, path, _ := strings.Cut(flags[0], "=")
		return d, filepath.Dir(path)
	}
	addPeer := func(d *process.Daemon) {
		unstarted := testkit.Member(t, testkit.Sluice(t))
		_, err := testkit.Connect(t, d).MemberAddAsLearner(testkit.Within(t, time.Minute), []string{unstarted.Peer})
		must(t, err)
	}
	misnamed, _ := start("localhost")
	await(t, statusOf(misnamed), 0) // it has no peers
	addPeer(misnamed)
	await(t, statusOf(misnamed), 1, `Peers would reject .* of m1: .*localhost`)

	d, dir := start("127.0.0.1")
	addPeer(d)
	wrong := other.Issue(t, "m1")
	must(t, os.WriteFile(filepath.Join(dir, "cert"), wrong.CertPEM, 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "key"), wrong.KeyPEM, 0o600))
	await(t, statusOf(d), 1, `Peers would reject .* unknown authority`)
	must(t, os.WriteFile(filepath.Join(dir, "trusted-ca"), append(ca.CertPEM, other.CertPEM...), 0o600))
	testkit.Wait{Limit: wait.Limit, Pause: 100 * time.Millisecond, Attempt: time.Minute}.Until(t,
		func(ctx context.Context) error {
			out, _ := exec.CommandContext(ctx, testkit.Sluice(t), statusOf(d)...).Output() // the learner is a finding
			if !strings.Contains(string(out), "Live voters") || strings.Contains(string(out), "would reject") {
				return errors.New(string(out))
			}
			return nil
		})
}

func TestAMemberThatRefusesCallsIsNotShownAsHealthy(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t))
	must(t, c.Start(t.Context()))
	c.Members[1].Kill()
	c.Members[2].Kill()
	c.Members[0].Kill()
	must(t, c.Members[0].Spawn())
	await(t, statusOf(c.Members[0]), 1, `m1 +\S+ +voter +not ready`)
}
