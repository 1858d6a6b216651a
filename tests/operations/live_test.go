//go:build integration || long

package operations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	tuning "sluice/server/cli/tune"
	"sluice/tests/testkit"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/wait"
)

func TestRaisingTheQuotaEndsNOSPACEAndLoweringItNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	w := newWorkstation(t, false, "--quota-backend-bytes=2MiB")
	client := testkit.Connect(t, w.Members[0])
	put := func(ctx context.Context) error { return errOf(client.Put(ctx, "k", strings.Repeat("v", 100<<10))) }
	for err := error(nil); !errors.Is(err, rpctypes.ErrNoSpace); err = put(bounded(t)) {
		check(t, err)
	}
	w.run("sluice status --safe-to-stop m3", "m3 can be stopped")
	w.refused("sluice tune --cluster --for 1m quota-backend-bytes=1GiB", "cannot be changed with --for")
	w.run("sluice tune --cluster --save quota-backend-bytes=1GiB")
	wait.Until(t, put)
	w.await("sluice status", "1 GiB")
	w.refused("sluice tune --cluster quota-backend-bytes=1MiB", "raises NOSPACE now or soon")
	w.run("sluice tune --cluster quota-backend-bytes", "1GiB all")

	// The entries that a member replays must meet the saved quota, and not that of the flag.
	w.Members[0].Kill()
	check(t, w.Members[0].Start(bounded(t)))
	wait.Until(t, put)
	if alarms := w.run("etcdctl alarm list"); alarms != "" {
		t.Errorf("after a restart: %s", alarms)
	}
	w.run("sluice tune --cluster --yes quota-backend-bytes=1MiB")
	if err := put(bounded(t)); !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Errorf("a put above the lowered quota: %v", err)
	}
}

func TestAMemberThatDeniesAccessStopsTheChangeButOneThatIsDownDoesNot(t *testing.T) {
	t.Parallel()
	w := newWorkstation(t, false)
	w.refused("ETCDCTL_ENDPOINTS= sluice tune --cluster --endpoint "+w.Members[0].Client+" log-level=warn",
		"with a client certificate that the member verifies")

	m3, strangers := w.Members[2], pki.NewCA(t, "strangers")
	for _, flag := range m3.Extra {
		if path, found := strings.CutPrefix(flag, "--trusted-ca-file="); found {
			check(t, os.WriteFile(path, strangers.CertPEM, 0o600))
		}
	}
	w.await("sluice tune --cluster log-level", "m3: failed")
	w.refused("sluice tune --cluster log-level=warn", "failed on 3 of 3 members")
	w.await("sluice tune --cluster log-level", "log-level info m1 m2")

	check(t, m3.Stop())
	w.refused("sluice tune --cluster log-level=warn", "failed on 1 of 3 members")
	w.await("sluice tune --cluster log-level", "log-level warn m1 m2")
	w.await("timeout 3 sluice status --safe-to-stop m1", `Waiting: the state of m3 is "unreachable"`)
	w.run("sluice status --safe-to-stop m3")
}

func TestTemporaryLevelsEndByThemselvesAndAreAudited(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	d := testkit.StartMember(t, "--audit-log="+audit)
	w, client := newShell(t), testkit.Connect(t, d)
	w.run("sluice tune --data-dir "+d.Dir+" --for 1h log-level=debug audit-level=writes", "returns to info at")
	check(t, errOf(client.Put(bounded(t), "during", "")))
	if page, err := d.Page(bounded(t), "/debug/pprof/"); err == nil {
		t.Errorf("the log level has opened the profiles: %v", page.Close())
	}
	w.run("sluice tune --data-dir " + d.Dir + " --for 1s log-level=debug audit-level=writes")
	testkit.AwaitLog(t, d, `"setting":"log-level","old":"debug","new":"info"`)
	check(t, errOf(client.Put(bounded(t), "after", "")))
	check(t, d.Stop())
	lines, err := os.ReadFile(audit)
	check(t, err)
	want := regexp.MustCompile(`(?s)"from":"admin","to":"writes".*"during".*"from":"writes","to":"admin"`)
	if !want.Match(lines) || strings.Contains(string(lines), `"after"`) || strings.Contains(d.Log(), `key:\"after\"`) {
		t.Errorf("the audit log:\n%s", lines)
	}
}

func TestRetentionChangesWhileTheMemberRuns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := testkit.StartMember(t, "--backup-dir="+dir, "--backup-interval=200ms", "--backup-keep=0", "--scrub-interval=0")
	w, client := newShell(t), testkit.Connect(t, d)
	awaitBackups := func(enough func(n int) bool) {
		t.Helper()
		wait.Until(t, func(context.Context) error {
			if files, _ := filepath.Glob(dir + "/*.db"); !enough(len(files)) {
				return fmt.Errorf("there are %d backups", len(files))
			}
			return nil
		})
	}
	check(t, errors.Join(errOf(client.Put(bounded(t), "k", "1")), errOf(client.Put(bounded(t), "k", "2"))))
	awaitBackups(func(n int) bool { return n > 3 })
	w.refused("sluice tune --data-dir "+d.Dir+" backup-keep=1", "deletes all but the newest 1 backups; add --yes")
	w.refused("sluice tune --data-dir "+d.Dir+" auto-compaction-retention=1s", "delete history that is kept now; add --yes")
	w.run("sluice tune --data-dir " + d.Dir + " --yes backup-keep=1 auto-compaction-retention=1s")
	awaitBackups(func(n int) bool { return n == 1 })
	testkit.AwaitLog(t, d, "completed auto periodic compaction")
	w.run("sluice tune --data-dir " + d.Dir + " backup-keep=0 auto-compaction-retention=0")
}

func TestSavedRetentionsCannotTurnIntoShorterOnesUnnoticed(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--backup-dir="+t.TempDir(), "--backup-keep=1")
	w, tune := newShell(t), "sluice tune --data-dir "+d.Dir
	w.run(tune + " --save --yes backup-keep=0 auto-compaction-retention=24")
	w.refused(tune+" --forget backup-keep", "deletes all but the newest 1 backups; add --yes")
	w.run(tune+" --forget --yes backup-keep", "a restart sets backup-keep to 1")

	check(t, d.Stop())
	d.Extra = append(d.Extra, "--auto-compaction-mode=revision", "--auto-compaction-retention=100000")
	check(t, d.Start(bounded(t)))
	w.run(tune+" auto-compaction-retention", "auto-compaction-retention 100000")
	w.run(tune + " --forget auto-compaction-retention")
}

func TestNoMemberCanStopWhileAnotherFinishesItsCalls(t *testing.T) {
	t.Parallel()
	w := newWorkstation(t, false, "--election-timeout=5000") // a stop waits for two of these, and 5 s
	m3 := w.Members[2]
	call, err := net.Dial("tcp", strings.TrimPrefix(m3.Client, "http://"))
	check(t, err)
	_, err = io.WriteString(call, "POST /v3/kv/range HTTP/1.1\r\nHost: m3\r\nContent-Length: 9\r\n\r\n{")
	check(t, err)
	w.run("sluice status --safe-to-stop m2")
	stopped := make(chan error, 1)
	go func() { stopped <- m3.Stop() }()
	testkit.AwaitLog(t, m3, "closing etcd server")
	w.refused("timeout 5 sluice status --endpoint "+w.client.Endpoints[0]+" --safe-to-stop m2", `m3 is "stopping"`)
	check(t, errors.Join(call.Close(), <-stopped))
}

func TestTracingStaysOffWhileOneOfItsSettingsIsUnusable(t *testing.T) {
	t.Parallel()
	d := testkit.StartMember(t, "--trace-headers=secret=s")
	w, enable := newShell(t), "sluice tune --data-dir "+d.Dir+" --save enable-distributed-tracing=true"
	_, address := collectorAddress(t)
	w.run(enable + " distributed-tracing-address=" + address)
	check(t, d.Stop())
	d.Env = append(d.Env, "ETCD_TRACE_TLS=yes")
	check(t, d.Start(bounded(t)))
	w.run("sluice tune --data-dir "+d.Dir+" enable-distributed-tracing", "enable-distributed-tracing false")
	w.refused(enable, "ETCD_TRACE_TLS was unusable")
}

func TestABackupIsProvenAndItsDeletionIsNoticed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := testkit.StartMember(t)
	client := testkit.Connect(t, d)
	check(t, errors.Join(errOf(client.Put(bounded(t), "a", "marker")), errOf(client.Put(bounded(t), "b", ""))))
	hash, err := client.HashKV(bounded(t), d.Client, 0)
	check(t, errors.Join(err, d.Stop()))
	d.Extra = append(d.Extra, "--backup-dir="+dir)
	check(t, d.Start(bounded(t)))
	testkit.AwaitLog(t, d, "saved a scheduled backup")
	awaitNotice(t, d, "s ago backups")

	w := newShell(t)
	w.run("sluice archive verify -o json "+dir, `"revision": 3`, `"keys": 2`, fmt.Sprint(`"hash": `, hash.Hash))
	w.refused("sluice archive verify --max-age 1ms "+dir, "exceeds --max-age")
	files, _ := filepath.Glob(dir + "/*.db")
	content, err := os.ReadFile(files[0])
	check(t, err)
	check(t, os.WriteFile(files[0], []byte(strings.ReplaceAll(string(content), "marker", "Marker")), 0o600))
	w.refused("sluice archive verify "+files[0], "does not restore")

	check(t, os.Remove(files[0]))
	awaitFinding(t, "has been deleted or moved. It has none left", "--data-dir", d.Dir)
}

// tuneMember returns a function that changes the settings of a sole member.
func tuneMember(t *testing.T, dataDir string) func(changes map[string]string) {
	client, err := tuning.NewClient(tuning.Target{DataDir: dataDir})
	check(t, err)
	t.Cleanup(client.Close)
	members, err := client.Members(bounded(t))
	check(t, err)
	return func(changes map[string]string) { check(t, errOf(members[0].Change(bounded(t), changes))) }
}

func TestTurningTracingOnAndOffLeaksNothing(t *testing.T) {
	t.Parallel()
	spans, address := collectorAddress(t)
	d := testkit.StartMember(t, "--distributed-tracing-sampling-rate=1000000")
	w := newShell(t)
	w.client.Endpoints = []string{d.Client}
	defer w.load()()
	change, client := tuneMember(t, d.Dir), testkit.Connect(t, d)
	check(t, errOf(client.Put(bounded(t), "k", "")))
	before, err := d.Scrape(bounded(t))
	check(t, err)
	for round := range 100 {
		_, had, _ := spans.Totals(1)
		change(map[string]string{"enable-distributed-tracing": "true", "distributed-tracing-address": address})
		wait.Until(t, func(ctx context.Context) error {
			_, err := client.Get(ctx, "k")
			if _, has, _ := spans.Totals(1); has == had && round%4 == 0 { // the other rounds end with spans in flight
				return errors.New("no span has arrived")
			}
			return err
		})
		change(map[string]string{"enable-distributed-tracing": "false"})
	}
	wait.Until(t, func(ctx context.Context) error {
		after, err := d.Scrape(ctx)
		for _, name := range []string{"go_goroutines", "process_open_fds"} {
			const slack = 10 // for the load's own
			if after[name] > before[name]+slack {
				return fmt.Errorf("%s has risen from %.0f to %.0f", name, before[name], after[name])
			}
		}
		return err
	})
}

func TestOnlyTheConfiguredCollectorGetsItsCredentials(t *testing.T) {
	t.Parallel()
	serve := func() (url string, secret *atomic.Pointer[string]) {
		secret = new(atomic.Pointer[string])
		server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			secret.Store(new(r.Header.Get("Secret")))
		}))
		t.Cleanup(server.Close)
		return server.URL, secret
	}
	for _, source := range []string{"ETCD_TRACE_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"} {
		own, atOwn := serve()
		other, atOther := serve()
		d := testkit.Member(t, testkit.Sluice(t), "--distributed-tracing-sampling-rate=1000000")
		d.Env = append(d.Env, source+"=secret=s", "OTEL_EXPORTER_OTLP_ENDPOINT="+own,
			"OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf")
		testkit.Start(t, d)
		change, client := tuneMember(t, d.Dir), testkit.Connect(t, d)
		export := func(address string, got *atomic.Pointer[string], want string) {
			t.Helper()
			change(map[string]string{"enable-distributed-tracing": "true", "distributed-tracing-address": address})
			wait.Until(t, func(ctx context.Context) error {
				if _, err := client.Get(ctx, "k"); err != nil || got.Load() == nil {
					return errors.Join(err, errors.New("no span has arrived"))
				}
				return nil
			})
			if *got.Load() != want {
				t.Errorf("with %s, %s got the secret %q, want %q", source, address, *got.Load(), want)
			}
		}
		export(other, atOther, "")
		export(own, atOwn, "s")
	}
}
