//go:build long

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// terminal runs sluice in an empty directory, with only the given variables.
type terminal struct {
	*testing.T
	environ []string
}

func (s terminal) with(variables ...string) terminal {
	return terminal{s.T, slices.Concat(s.environ, variables)}
}

func (s terminal) try(ctx context.Context, line string) (code int, stdout, stderr string) {
	cmd := exec.CommandContext(ctx, testkit.Sluice(s), strings.Fields(line)...)
	cmd.Dir, cmd.Env = s.TempDir(), append([]string{"SLUICE_DEFAULT_ENDPOINT="}, s.environ...)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	_ = cmd.Run() // the exit code is -1 if it did not start
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

// run checks the exit code and the texts in the output, and returns the standard output.
func (s terminal) run(want int, line string, texts ...string) string {
	s.Helper()
	code, stdout, stderr := s.try(bounded(s.T), line)
	unwrapped := strings.Join(strings.Fields(stdout+stderr), " ")
	if code != want || slices.ContainsFunc(texts, func(t string) bool { return !strings.Contains(unwrapped, t) }) {
		s.Errorf("sluice %s: exit status %d, want %d and %q:\n%s%s", line, code, want, texts, stdout, stderr)
	}
	return stdout
}

// json is run for a command that prints one JSON value.
func (s terminal) json(want int, line string, texts ...string) {
	s.Helper()
	if out := s.run(want, line, texts...); !json.Valid([]byte(out)) {
		s.Errorf("sluice %s prints no JSON:\n%s", line, out)
	}
}

func TestEveryCommandWorksWithEtcdctlsVariables(t *testing.T) {
	t.Parallel()
	ca, archive := pki.NewCA(t, "ca"), t.TempDir()
	files := newSecrets(t, inPlace, ca, ca.Issue(t, "member"))
	c := secureCluster(t, ca.Issue(t, "root").TLS(ca), files, files, files)
	for _, d := range c.Members {
		d.Extra = append(d.Extra, "--archive-url="+archive)
	}
	check(t, c.Start(t.Context()))
	first := c.Members[0]
	enableAuth(t, first)
	client := connect(t, "root", first)
	old, err := client.Put(bounded(t), "k", "old")
	check(t, err)
	check(t, errOf(client.Delete(bounded(t), "k")))

	root := newSecrets(t, inPlace, ca, ca.Issue(t, "root"))
	bare := terminal{t, []string{"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}}
	trusting := bare.with("ETCDCTL_CACERT=" + root.path("ca"))
	secure := trusting.with("ETCDCTL_CERT="+root.path("cert"), "ETCDCTL_KEY="+root.path("key"))
	s := secure.with("ETCDCTL_ENDPOINTS=" + strings.Join(c.Endpoints(), ","))

	s.json(0, "archive base -w json", `"index"`)
	eventually(t, func(ctx context.Context) error { // a busy machine may cause a finding for a while
		if code, out, errs := s.try(ctx, "status -w json"); code == 2 || strings.Count(out, `"reach": "live"`) != 3 {
			return fmt.Errorf("exit status %d: %s%s", code, out, errs)
		}
		return nil
	})
	s.run(2, "tune mailbox-watch=77", "add --cluster")
	s.run(0, "tune --cluster mailbox-watch=77", "Using "+first.Client, "(from ETCDCTL_ENDPOINTS)")
	if out := s.run(0, "tune mailbox-watch -w json"); strings.Count(out, `"77"`) != 3 {
		t.Errorf("want the setting of three members:\n%s", out)
	}
	s.run(0, "tune --advise", "Advice")
	s.json(0, "usage --write-out=json", `"rows"`)
	s.run(0, "history k", "delete")
	s.run(0, "history k --data-dir "+first.Dir, "delete")
	s.json(0, fmt.Sprint("revert --exact-key k --apply -w json --to-revision ", old.Header.Revision),
		fmt.Sprintf("Writing to cluster %x at 127.0.0.1:", old.Header.ClusterId))
	if got, err := client.Get(bounded(t), "k"); err != nil || got.Count != 1 {
		t.Errorf("after the revert: %v, %v", got, err)
	}
	s.run(0, "bench --workload put --ops 20 --conns 1 --timeout 1m --endpoint "+first.Client, "put")
	s.json(0, "archive list -w json "+archive, fmt.Sprintf(`"cluster_id": "%x"`, old.Header.ClusterId), `"last_revision"`)

	// A password takes precedence over the certificate.
	app := s.with("ETCDCTL_USER=app", "ETCDCTL_PASSWORD="+password)
	app.run(0, "history k", "delete")
	app.run(1, "usage", "permission denied")
	secure.with("SLUICE_DEFAULT_ENDPOINT="+strings.TrimPrefix(first.Client, "https://")).run(0, "usage")

	otherCA := pki.NewCA(t, "other")
	other := secure.with("ETCDCTL_CACERT=" + newSecrets(t, inPlace, otherCA, otherCA.Issue(t, "root")).path("ca"))
	for _, command := range []string{"status", "history k", "bench"} {
		at := command + " --endpoints "
		bare.run(1, at+strings.TrimPrefix(first.Client, "https://"), "this port expects TLS: use "+first.Client)
		bare.run(1, at+first.Client, "--cacert or ETCDCTL_CACERT")
		other.run(1, at+first.Peer, "it may belong to a peer port")
		trusting.run(1, at+first.Client, "needs a client certificate")
		secure.run(1, at+first.Peer, "this is a peer port: use the member's client URL, "+first.Client)
	}

	c.Kill()
	s.json(0, "archive verify -o json "+archive, `"ok": true`, `"first_revision"`)
	s.json(1, "archive verify -w json --max-age 1ns "+archive, `"ok": false`, "no restorable point")
	s.json(0, "doctor -w json --data-dir "+first.Dir, `"verdict": "sound"`, `"damaged": []`)
}

func TestCommandsWithoutTLSNameTheWrongPortOrScheme(t *testing.T) {
	t.Parallel()
	metrics := "http://" + need.Address(t)
	d := testkit.StartMember(t, "--listen-metrics-urls="+metrics)
	s := terminal{t, []string{"ETCDCTL_DIAL_TIMEOUT=1m", "ETCDCTL_COMMAND_TIMEOUT=1m"}}
	for _, command := range []string{"status", "tune", "history k", "bench"} {
		at := command + " --endpoints "
		s.run(1, at+d.Peer, "this is a peer port: use the member's client URL, "+d.Client)
		s.run(1, at+metrics, "this is a metrics port")
		s.run(1, at+https(d.Client), "this port does not use TLS: use "+d.Client)
	}
	s.with("SLUICE_DEFAULT_ENDPOINT="+d.Client).run(0, "tune mailbox-watch=77", "77", "(the default endpoint)")
}

func TestInvalidArgumentsHaveExitStatus2(t *testing.T) {
	t.Parallel()
	s := terminal{t, nil}
	for _, command := range []string{"status", "tune", "usage", "history k", "revert --prefix k --to-revision 1",
		"archive base", "bench"} {
		s.run(2, command+" --endpoints "+need.Address(t)+" --cacert missing", "read --cacert")
		s.run(2, command+" --endpoints ftp://host:1", "endpoint")
		s.run(2, command+" --nothing", "nothing")
	}
	for _, command := range []string{"doctor", "restore", "archive list", "local"} {
		s.run(2, command+" --nothing", "nothing")
	}
}
