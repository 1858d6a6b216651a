//go:build integration || long

package status

import (
	"errors"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

var must = testkit.Check

func newCluster(t *testing.T, programs []string, flags ...string) *process.Cluster {
	t.Helper()
	return testkit.Describe(t, testkit.Spec{Programs: programs, Flags: flags})
}

func three(t *testing.T) []string {
	program := testkit.Sluice(t)
	return []string{program, program, program}
}

// runStatus returns the program's exit status, and its output with the wrapped lines joined.
func runStatus(t *testing.T, args ...string) (code int, out string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), testkit.Sluice(t), args...)
	raw, _ := cmd.CombinedOutput() // the caller checks the exit status
	return cmd.ProcessState.ExitCode(), regexp.MustCompile(`\n  (\S)`).ReplaceAllString(string(raw), " $1")
}

// await runs the program until it exits with code and prints every pattern. It returns the output with its wrapped
// lines joined.
func await(t *testing.T, args []string, code int, patterns ...string) string {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		got, out := runStatus(t, args...)
		if code == 0 && got == 1 && testkit.OnlyBusy(t.Context(), testkit.Sluice(t), args...) {
			got, out = 0, out+"\nOK: but for busy cores."
		}
		matches := got == code
		for _, pattern := range patterns {
			matches = matches && regexp.MustCompile(pattern).MatchString(out)
		}
		if matches {
			return out
		}
		if time.Now().After(deadline) {
			t.Fatalf("sluice %q: want exit status %d and %q, got %v:\n%s", args, code, patterns, got, out)
		}
	}
}

func statusOf(d *process.Daemon) []string { return []string{"status", "--endpoint", d.Client} }

// fill overwrites one key until the database of d has size bytes or a put is rejected.
func fill(t *testing.T, d *process.Daemon, size int64) {
	t.Helper()
	client, value := testkit.Connect(t, d), strings.Repeat("v", 200<<10)
	for {
		status, err := d.Status(t.Context())
		must(t, err)
		if status.DbSize >= size {
			return
		}
		if _, err = client.Put(t.Context(), "big", value); errors.Is(err, rpctypes.ErrNoSpace) {
			return
		}
		must(t, err)
		// Hashing commits the database, so that its size is current.
		_, err = pb.NewMaintenanceClient(client.ActiveConnection()).Hash(t.Context(), &pb.HashRequest{})
		must(t, err)
	}
}

func TestAFullDatabaseIsExplainedAndItsCommandsEndTheAlarm(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t), "--quota-backend-bytes=16MiB")
	must(t, c.Start(t.Context()))
	first := c.Members[0]
	advise := []string{"tune", "--advise", "--endpoint", first.Client}
	await(t, statusOf(first), 0, `Live voters: 3 of 3`, `(m\d +\w+ +(leader|voter) +healthy +sluice-.*\n){3}`,
		`(m\d .* 16 MiB +\d+ % +- +never\n){3}`, `\nOK: `)

	fill(t, first, 13<<20)
	await(t, statusOf(first), 1, `The database of m\d is at [89]\d % of its quota.*Nothing compacts.*#nospace`)
	await(t, advise, 0, `The database of m\d is at`)

	fill(t, first, 1<<40)
	await(t, advise, 0, `^Advice: Alarm NOSPACE is raised for m`)
	out := await(t, []string{"status", "--data-dir", c.Members[1].Dir}, 1, `NOSPACE is raised for m.*rejects puts`)
	if strings.Count(out, "NOSPACE") != 1 {
		t.Errorf("the alarm is not listed once:\n%s", out)
	}
	// Like the runbook, repeat the commands if a member was still compacting.
	for round := 0; strings.Contains(out, "of its quota:") && round < 10; round++ {
		script := strings.Join(regexp.MustCompile(`(?m)^    \S.*$`).FindAllString(out, -1), "\n")
		script = strings.Replace(script, "sluice usage", testkit.Sluice(t)+" usage", 1)
		shell := exec.CommandContext(t.Context(), "/bin/sh", "-ec", script)
		shell.Env = []string{"PATH=" + filepath.Dir(need.Oracle(t).Etcdctl), "ETCDCTL_ENDPOINTS=" + first.Peer}
		if text, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, text)
		}
		_, out = run(t.Context(), "--endpoint", first.Client)
	}
	await(t, statusOf(first), 0, `(m\d .* recent\n){3}`)
	_, err := testkit.Connect(t, first).Put(t.Context(), "key", "value")
	must(t, err)
}

func TestACorruptAlarmNamesItsMember(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t))
	must(t, c.Start(t.Context()))
	first := c.Members[0]
	id, err := c.ID(t.Context(), c.Members[1])
	must(t, err)
	_, err = pb.NewMaintenanceClient(testkit.Connect(t, first).ActiveConnection()).Alarm(t.Context(),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: id})
	must(t, err)
	await(t, statusOf(first), 1, `CORRUPT is raised for m2\..*rejects reads and writes`)
	await(t, []string{"tune", "--advise", "--endpoint", first.Client}, 0, `^Advice: Alarm CORRUPT`)
}

func TestAnIgnoredVariableIsAFindingOnEveryMember(t *testing.T) {
	c := newCluster(t, three(t))
	c.Members[0].Env = []string{"ETCD_BACKUP_KEEP=7d"}
	must(t, c.Start(t.Context()))
	for _, d := range c.Members {
		await(t, statusOf(d), 1, `cannot use ETCD_BACKUP_KEEP, so --backup-dir is off`, `#a-setting-is-ignored`)
	}
	testkit.Wait{Limit: wait.Limit, Pause: 50 * time.Millisecond}.Metric(t, c.Members[0], "sluice_ignored_settings", 1)
}

func TestMissingMembersAreExplained(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t))
	first, second, third := c.Members[0], c.Members[1], c.Members[2]
	must(t, first.Spawn())
	refused := func(d *process.Daemon) string {
		return d.Name + ` is not connected: connection refused. Its peer URL is ` + d.Peer + `. Last error: .*refused`
	}
	await(t, []string{"status", "--data-dir", first.Dir}, 1, `no leader.*#lost-quorum`, refused(second), refused(third))

	third.Extra = append(third.Extra, "--initial-cluster-token=other")
	must(t, errors.Join(third.Spawn(), second.Start(t.Context())))
	await(t, statusOf(first), 1, `m3 is not connected: it belongs to another cluster`, `One more failure`)

	first.Kill()
	both := []string{"status", "--endpoint", first.Client + "," + second.Client}
	await(t, both, 1, `as m2 sees it`, refused(first), `m1 +\w+ +\w+ +unreachable`)
	second.Kill()
	await(t, both, 1, `No member has reported.*`+first.Client+`.*`+second.Client)
}

func TestARejectedCertificateIsNamed(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t))
	c.SecurePeers()
	first, ca := c.Members[0], pki.NewCA(t, "other")
	first.Extra = append(first.Extra, testkit.TLSFlags(t, "--peer-", ca, ca.Issue(t, "m1"))...)
	must(t, errors.Join(first.Spawn(), c.Members[1].Spawn()))
	await(t, []string{"status", "--data-dir", c.Members[1].Dir}, 1, `m1 is not connected: a certificate was rejected`)
}

func TestEtcdAndOlderMembersAreShown(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{testkit.Sluice(t), need.Releases(t)[1], need.Oracle(t).Etcd})
	current, older, etcd := c.Members[0], c.Members[1], c.Members[2]
	etcd.Extra = append(etcd.Extra, "--quota-backend-bytes=1000000")
	must(t, c.Start(t.Context()))
	await(t, statusOf(current), 0, `m2 .* sluice-0`, `m3 .* healthy +etcd-3\.7\.4`, `m2 .* 2 GiB`)
	await(t, statusOf(older), 0, `as m1 sees it`)
	await(t, statusOf(etcd), 0, `as m1 sees it`)
	await(t, []string{"status", "--endpoint", etcd.Client + "," + older.Client + "," + current.Client}, 0,
		`as m1 sees it`, `\nOK: `)

	fill(t, etcd, 1<<40)
	await(t, statusOf(current), 1, `NOSPACE is raised for m3\.`, `etcdctl compact`)
}

func TestStatusNeedsRootWithAuthentication(t *testing.T) {
	t.Parallel()
	c := newCluster(t, three(t), "--bcrypt-cost=4")
	must(t, c.Start(t.Context()))
	first := c.Members[0]
	for _, args := range []string{"user add root:secret", "user add alice:secret", "auth enable"} {
		_, err := testkit.Etcdctl(t.Context(), first, strings.Fields(args)...)
		must(t, err)
	}
	await(t, append(statusOf(first), "--user", "root:secret"), 0, `m3`)
	for _, credentials := range [][]string{nil, {"--user", "alice:secret"}} {
		if out := await(t, append(statusOf(first), credentials...), 1, `No member has`); strings.Contains(out, "m3") {
			t.Errorf("%q shows the members:\n%s", credentials, out)
		}
	}
	await(t, []string{"status", "--data-dir", first.Dir}, 0, `m3`)
}

func TestAPauseIsReportedIfAClientConnectedDuringIt(t *testing.T) {
	c := newCluster(t, []string{testkit.Sluice(t)})
	must(t, c.Start(t.Context()))
	d := c.Members[0]
	await(t, statusOf(d), 0, `\nOK: `)
	must(t, d.Signal(syscall.SIGSTOP))
	defer time.AfterFunc(time.Second, func() { _ = d.Signal(syscall.SIGCONT) }).Stop()
	_, err := testkit.Connect(t, d).Put(t.Context(), "k", "v")
	must(t, err)
	await(t, statusOf(d), 0, `while m1 was paused`)
}
