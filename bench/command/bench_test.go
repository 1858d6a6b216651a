//go:build long

package command_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/command/measure"
	"sluice/bench/report/saved"
	"sluice/tests/testkit/need"
)

func TestBenchStartsItsOwnMemberDespiteEndpointsInTheEnvironment(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "stages.json")
	earlier, err := filepath.Abs("testdata/stages.json")
	must(t, err)
	out := start(t, []string{fmt.Sprint("ETCDCTL_ENDPOINTS=127.0.0.1:", freePort(t))},
		"bench", "-ops", "101", "-mailbox-apply", "7", "-sluice-flags", "--flight-bytes=1KiB",
		"-details", "-json", file, "-against", earlier).finish(0)
	wantRates(t, out, "put")
	wantAll(t, out, "Ignoring ETCDCTL_ENDPOINTS", "apply mailbox-apply=7", "closed s", " flight-bytes ",
		"Against 20", "Advice:")
	results, err := saved.Read[measure.StageResults](file)
	must(t, err)
	puts := 0.0
	for _, m := range results.Run.Members[0].Mailboxes {
		if m.Name == "propose" {
			puts = m.Messages
		}
	}
	if r := results.Run; puts != 101 || r.CPU <= 0 || r.Fsyncs <= 0 || r.Advice == nil {
		t.Errorf("%v puts in the saved run %+v", puts, r)
	}
}

func TestBenchLoadsEtcdAndRemovesOnlyItsOwnData(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Oracle(t).Etcd, "--max-txn-ops=10")
	unchanged := plant(t, connect(t, d), defaultPrefix)
	page := filepath.Join(t.TempDir(), "report.html")
	out := start(t, nil, "bench", "--endpoints", d.Client, "--ops", "50", "--report", page).finish(0)
	html, err := os.ReadFile(page)
	must(t, err)
	wantAll(t, string(html), "Latency distribution", "no breakdown by stage, because the servers are not Sluice", "etcd 3.7")
	wantRates(t, out, "put", "get", "kubernetes", "watch")
	wantAll(t, out, "not Sluice")
	wantAll(t, start(t, nil, "bench", "sweep", "--vary=batch-apply=1", "--endpoints", d.Client).finish(1), "may be etcd")
	unchanged()
}

func TestBenchUsesEtcdctlsTLSAndAuthFlags(t *testing.T) {
	t.Parallel()
	d, info, root := secured(t)
	unchanged := plant(t, root, "/app/")
	env := []string{"ETCDCTL_CACERT=" + info.CertFile, "ETCDCTL_CERT=" + info.CertFile, "ETCDCTL_KEY=" + info.KeyFile}
	bench := func(code int, env []string, args ...string) string {
		return start(t, env, append([]string{"bench", "--endpoints", d.Client, "--ops=50"}, args...)...).finish(code)
	}
	out := bench(0, append(env, "ETCDCTL_PASSWORD=secret"), "--user", "app", "--prefix", "/app/")
	wantRates(t, out, "put", "get", "kubernetes", "watch")
	wantAll(t, out, "Mean fsync", "no tuning advice")
	out = bench(0, nil, "--cacert", info.CertFile, "--cert", info.CertFile, "--key", info.KeyFile,
		"--user", "root:secret", "--workload", "mixed")
	wantAll(t, out, "Advice:")
	if strings.Contains(out, "secret") {
		t.Errorf("the password is in the output:\n%s", out)
	}
	wantAll(t, bench(1, nil), "certificate", "--cacert")
	wantAll(t, bench(1, env), "requires authentication")
	wantAll(t, bench(1, env, "--user", "app:wrong"), "authentication failed")
	wantAll(t, bench(1, env, "--user", "app:secret"), "permission denied", "--prefix")
	unchanged()
}

func TestBenchCleansUpAfterAnInterruptOrAnError(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t), "--max-request-bytes=8192")
	c := connect(t, d)
	unchanged := plant(t, c, defaultPrefix)
	p := start(t, nil, "bench", "--endpoints", d.Client, "--workload=kubernetes", "--ops=1000000", "--keys=1500")
	p.await("the first event", func() bool {
		resp, err := c.Get(t.Context(), defaultPrefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
		return err == nil && resp.Count > 1510
	})
	must(t, p.cmd.Process.Signal(os.Interrupt))
	wantAll(t, p.finish(1), "interrupted")
	unchanged()

	// A put of this size fits the request limit, but a conditional update does not.
	out := start(t, nil, "bench", "--endpoints", d.Client,
		"--workload=put,kubernetes", "--ops=20", "--size=8050").finish(1)
	wantAll(t, out, "kubernetes: ", "request is too large")
	unchanged()

	out = start(t, nil, "bench", "--endpoints", d.Client, "--ops=100000000").finish(1)
	wantAll(t, out, "2048 MiB quota", "Reduce --ops")
	unchanged()
}

func TestBenchRefusesEndpointsOfDifferentClusters(t *testing.T) {
	t.Parallel()
	a, b := startMember(t, need.Sluice(t)), startMember(t, need.Sluice(t))
	wantAll(t, start(t, nil, "bench", "--endpoints", a.Client+","+b.Client).finish(1), "different clusters")
}

func TestBenchRemovesItsMembersAfterAnInterrupt(t *testing.T) {
	t.Parallel()
	p := start(t, nil, "bench", "--members=3", "--ops=100000000")
	p.await("the start", func() bool { return strings.Contains(p.stdout.String(), "3 members") })
	must(t, p.cmd.Process.Signal(os.Interrupt))
	wantAll(t, p.finish(1), "interrupted")
}

func TestCompareEndsWithRatios(t *testing.T) {
	t.Parallel()
	earlier, err := filepath.Abs("testdata/compare.json")
	must(t, err)
	out := start(t, []string{"SLUICE_ETCD=" + filepath.Dir(need.Oracle(t).Etcd)},
		"./bench", "compare", "-only", "W1", "-headline", "-quick", "-ops", "20", "-against", earlier).finish(0)
	wantAll(t, out, "put-latency: put 256 B, 1x1, stock client metric before now")
	if !regexp.MustCompile(`peak memory put-latency 1( \(?[\d.]+\)?){5}$`).MatchString(out) ||
		strings.Contains(out, "gate") {
		t.Errorf("want a table of ratios at the end, and no gates:\n%s", out)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"local", "bench", "bench sweep", "./bench compare", "./bench compare store"} {
		wantAll(t, start(t, nil, strings.Fields(command+" --help")...).finish(0),
			"Usage: "+strings.Replace("sluice "+command, "sluice ./", "", 1), "--sluice-flags")
	}
}
