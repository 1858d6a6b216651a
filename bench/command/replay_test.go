//go:build integration || long

package command_test

import (
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/load/recording"
	"sluice/bench/process"
	"sluice/internal/sleep"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const secretValue = "a value that no recording may hold"

// startRecording returns once the recorder watches, and has read the metrics.
func startRecording(t *testing.T, d *process.Daemon, args ...string) (p *program, file string) {
	t.Helper()
	metric := func(name string) float64 {
		metrics, err := d.Scrape(t.Context())
		must(t, err)
		return metrics[name]
	}
	const watchers = "etcd_debugging_mvcc_watcher_total"
	before := metric(watchers)
	file = filepath.Join(t.TempDir(), "traffic.rec")
	p = start(t, nil, append([]string{"bench", "record", "--endpoints", d.Client, "--out", file}, args...)...)
	p.await("the watch", func() bool { return metric(watchers) > before })
	return p, file
}

// sendTraffic makes 150 writes in 100 revisions, and waits until the recorder was sent them.
func sendTraffic(t *testing.T, d *process.Daemon, c *clientv3.Client, p *program) {
	t.Helper()
	lease, err := c.Grant(t.Context(), 3600)
	must(t, err)
	for i := range 50 {
		key := fmt.Sprint("/app/new/", i)
		_, err := c.Put(t.Context(), key, secretValue, clientv3.WithLease(lease.ID))
		must(t, err)
		_, err = c.Txn(t.Context()).Then(clientv3.OpDelete(key), clientv3.OpPut("/app/old", secretValue)).Commit()
		must(t, err)
	}
	p.await("the events", func() bool {
		metrics, err := d.Scrape(t.Context())
		must(t, err)
		return metrics["etcd_debugging_mvcc_events_total"] >= 150
	})
}

func unpacked(t *testing.T, file string) string {
	t.Helper()
	f, err := os.Open(file)
	must(t, err)
	defer func() { must(t, f.Close()) }()
	zip, err := gzip.NewReader(f)
	must(t, err)
	text, err := io.ReadAll(zip)
	must(t, err)
	return string(text)
}

// recordTraffic records sendTraffic on a server, until an interrupt.
func recordTraffic(t *testing.T, server string) (file string) {
	t.Helper()
	d := startMember(t, server)
	c := connect(t, d)
	_, err := c.Put(t.Context(), "/app/old", secretValue)
	must(t, err)
	before, err := d.Status(t.Context())
	must(t, err)
	p, file := startRecording(t, d)
	after, err := d.Status(t.Context())
	must(t, err)
	if after.Header.Revision != before.Header.Revision {
		t.Errorf("the recorder has written revision %d", after.Header.Revision)
	}
	sendTraffic(t, d, c, p)
	must(t, p.cmd.Process.Signal(syscall.SIGINT))
	wantAll(t, p.finish(0), "with 1 keys", "150 writes", "in 100 revisions", "because it was interrupted", "--replay")
	return file
}

func TestRecordingIsPrivateAndReplaysEveryWrite(t *testing.T) {
	t.Parallel()
	file := recordTraffic(t, need.Sluice(t))
	info, err := os.Stat(file)
	must(t, err)
	text := unpacked(t, file)
	if info.Mode().Perm() != 0o600 || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte(secretValue[:9]))) ||
		strings.Contains(text, secretValue) {
		t.Errorf("the file has mode %v and holds:\n%s", info.Mode(), text)
	}

	d := startMember(t, need.Sluice(t))
	c := connect(t, d)
	unchanged := plant(t, c, defaultPrefix)
	events := c.Watch(t.Context(), defaultPrefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events
	report := filepath.Join(t.TempDir(), "report.html")
	out := start(t, nil, "bench", "--replay", file, "--endpoints", d.Client, "--report", report).finish(0)
	wantRates(t, out, "replay")
	wantAll(t, out, "at speed 1", "a watch shows no comparisons", "metrics show no keys of reads", "recorded replayed")
	wait.For(t, "the modelled leases to expire", func() bool {
		all, err := c.Leases(t.Context())
		return err == nil && len(all.Leases) == 1
	})
	unchanged()
	for written := map[string]bool{}; len(written) < 51; {
		for _, e := range (<-events).Events {
			if e.Type == clientv3.EventTypePut && len(e.Kv.Value) == len(secretValue) {
				written[string(e.Kv.Key)] = true
			}
		}
	}
	html, err := os.ReadFile(report)
	must(t, err)
	wantAll(t, string(html), "What was recorded, and what is modelled")

	out = start(t, nil, "bench", "sweep", "--replay", file, "--vary=batch-apply=1", "--rounds=2", "--ops=300").finish(0)
	wantAll(t, out, "without pauses", "batch-apply")
	wantAll(t, start(t, nil, "bench", "--replay", file, "--json", file).finish(2), "would be overwritten")
	wantAll(t, start(t, nil, "bench", "record", "--endpoints", d.Client, "--out", file).finish(1), "exists")
	wantAll(t, start(t, nil, "bench", "--replay", report).finish(2), "not written by sluice bench record")
}

func TestSilentMemberEndsTheRecording(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	p, file := startRecording(t, d, "--command-timeout", "3s")
	sendTraffic(t, d, connect(t, d), p)
	must(t, d.Signal(syscall.SIGSTOP))
	wantAll(t, p.finish(0), "because the member stopped responding")
	_, err := recording.Read(t.Context(), file)
	must(t, err)
}

func TestRepeatedDeletionsFitARequestAndTheQuota(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t), "--quota-backend-bytes=32MiB")
	c := connect(t, d)
	for i := range 80 {
		_, err := c.Put(t.Context(), fmt.Sprint("/big/", i), strings.Repeat("v", 30_000))
		must(t, err)
	}
	p, file := startRecording(t, d, "--duration", "2s")
	_, err := c.Delete(t.Context(), "/big/", clientv3.WithPrefix())
	must(t, err)
	wantAll(t, p.finish(0), "80 writes")
	wantRates(t, start(t, nil, "bench", "--replay", file, "--speed", "100", "--duration", "2s", "--endpoints", d.Client).finish(0), "replay")
	_, err = c.Put(t.Context(), "k", "v")
	must(t, err)
}

func TestReplayTakesTheLargeValuesThatItsSourceTook(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t), "--max-request-bytes=4000000")
	c := connect(t, d)
	_, err := c.Put(t.Context(), "large", strings.Repeat("v", 3_000_000))
	must(t, err)
	p, file := startRecording(t, d)
	sendTraffic(t, d, c, p)
	must(t, p.cmd.Process.Signal(syscall.SIGINT))
	p.finish(0)
	wantAll(t, start(t, nil, "bench", "--replay", file).finish(0), "KiB written")
}

func TestEmptyRecordingSaysWhy(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	c := connect(t, d)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for sleep.For(ctx, 20*time.Millisecond) {
			_, _ = c.Put(ctx, "/other", "v") // any one of them will do
		}
	}()
	p := start(t, nil, "bench", "record", "--endpoints", d.Client, "--out", filepath.Join(t.TempDir(), "quiet.rec"),
		"--prefix", "/quiet/", "--duration", "3s")
	wantAll(t, p.finish(1), "record a wider prefix")
	d = startMember(t, need.Sluice(t))
	p, _ = startRecording(t, d, "--command-timeout", "1h")
	must(t, d.Signal(syscall.SIGSTOP))
	must(t, p.cmd.Process.Signal(syscall.SIGINT))
	wantAll(t, p.finish(1), "nothing to replay", "the member stopped responding")
}

func TestUserRecordsItsPrefixUntilTheMemberDies(t *testing.T) {
	t.Parallel()
	d, info, root := secured(t)
	_, err := root.Put(t.Context(), "/other", "x")
	must(t, err)
	user := []string{"--cacert", info.CertFile, "--cert", info.CertFile, "--key", info.KeyFile, "--user", "app:secret"}
	denied := filepath.Join(t.TempDir(), "denied.rec")
	out := start(t, nil, append([]string{"bench", "record", "--endpoints", d.Client, "--out", denied}, user...)...).finish(1)
	wantAll(t, out, "permission denied", "--prefix")
	if _, err := os.Stat(denied); err == nil {
		t.Error("a failed recording has left its file")
	}

	p, file := startRecording(t, d, append(user, "--prefix", "/app/", "--rename")...)
	sendTraffic(t, d, root, p)
	must(t, d.Stop())
	wantAll(t, p.finish(0), "one prefix of", "150 writes", "the connection was lost", "renamed")
	r, err := recording.Read(t.Context(), file)
	must(t, err)
	for _, k := range r.Keys {
		if strings.HasPrefix(k.Name, "/app/new/") || k.Name[:5] != r.Keys[0].Name[:5] || len(r.Keys) != 51 {
			t.Fatalf("one of %d keys is %q", len(r.Keys), k.Name)
		}
	}
}
