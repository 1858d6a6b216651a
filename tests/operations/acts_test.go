//go:build integration || long

package operations

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"sluice/bench/process"
	"sluice/internal/event"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func putHundred(t *testing.T, c *clientv3.Client, prefix string, options ...clientv3.OpOption) {
	t.Helper()
	var ops []clientv3.Op
	for i := range 100 {
		ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix, i), "secret-value", options...))
	}
	check(t, errOf(c.Txn(bounded(t)).Then(ops...).Commit()))
}

func eventsOfKind(t *testing.T, d *process.Daemon, kind event.Kind) []event.Event {
	t.Helper()
	var history struct{ Events []event.Event }
	check(t, json.Unmarshal([]byte(awaitHistory(t, d, append([]string{"-o", "json"}, lastHour...), "events")), &history))
	return slices.DeleteFunc(history.Events, func(e event.Event) bool { return e.Kind != kind })
}

func TestDestructiveActsNameTheirCertificateAndTheirUndoWorks(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	files := newSecrets(t, inPlace, ca, ca.Issue(t, "ops"))
	c := secureCluster(t, ca.Issue(t, "batch").TLS(ca), files, files, files)
	check(t, c.Start(t.Context()))
	first, batch, ctx := c.Members[0], connect(t, "", c.Members...), bounded(t)
	secure := []string{"--cacert", files.path("ca"), "--cert", files.path("cert"), "--key", files.path("key")}

	prefixes := []string{"/svc/", "\"it's $HOME\x00\n\xff", "-x " + strings.Repeat("long ", 30), "/json/", "/late/"}
	for _, prefix := range prefixes {
		putHundred(t, batch, prefix)
	}
	check(t, errOf(batch.Delete(ctx, prefixes[0], clientv3.WithPrefix())))
	check(t, errOf(batch.Delete(ctx, prefixes[1], clientv3.WithPrefix())))
	check(t, errOf(batch.Txn(ctx).Then(clientv3.OpDelete(prefixes[2], clientv3.WithPrefix())).Commit()))
	deleteOverJSON(t, first, "/json/")
	deleteAndHangUp(t, c, "/late/")
	out := awaitHistory(t, c.Members[1], lastHour, `CN=batch at 127.0.0.1 deleted 100 keys under /svc/\.`,
		`CN=batch at 127.0.0.1 deleted 100 keys under /json/\.`, `CN=batch at 127.0.0.1 deleted 100 keys under /late/\.`)
	eventually(t, func(ctx context.Context) error { return errOf(batch.Put(ctx, "/svc/new", "kept")) })
	for _, command := range regexp.MustCompile(`To preview the undo: (.*)`).FindAllStringSubmatch(out, -1) {
		script := `sluice() { "$PROGRAM" "$@"; }; ` + command[1] + ` --apply "$@"`
		shell := exec.CommandContext(bounded(t), "bash", "-c", script, "bash", "--endpoint", first.Client)
		shell.Args, shell.Env = append(shell.Args, secure...), append(os.Environ(), "PROGRAM="+testkit.Sluice(t))
		if printed, err := shell.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command[1], err, printed)
		}
	}
	all, err := batch.Get(bounded(t), "", clientv3.WithPrefix(), clientv3.WithCountOnly())
	check(t, err)
	if all.Count != int64(100*len(prefixes)+1) {
		t.Errorf("%d keys after the commands in:\n%s", all.Count, out)
	}

	ops := func(args ...string) { check(t, errOf(testkit.Etcdctl(bounded(t), first, append(args, secure...)...))) }
	endLeases(t, batch, func(id clientv3.LeaseID) { ops("lease", "revoke", fmt.Sprintf("%x", id)) })
	ops("compact", "3")
	added, err := batch.MemberAddAsLearner(bounded(t), []string{"https://" + need.Address(t)})
	check(t, err)
	time.Sleep(2 * time.Second) // the members observe the membership once a second
	check(t, errOf(batch.MemberUpdate(bounded(t), added.Member.ID, []string{"https://" + need.Address(t)})))
	time.Sleep(2 * time.Second)
	ops("member", "remove", fmt.Sprintf("%x", added.Member.ID))
	time.Sleep(2 * time.Second)
	awaitHistory(t, c.Members[2], lastHour,
		`CN=ops at 127.0.0.1 revoked the lease \w+, which deleted 1 key, /lock/`,
		`The lease \w+ expired, which deleted 100 keys under /leased/`, `CN=ops at 127.0.0.1 compacted up to revision 3`,
		`added as a learner by CN=batch at`, `given other peer URLs by CN=batch at`, `removed by CN=ops at`)
	for kind, want := range map[event.Kind]int{
		event.Deletion: 5, event.Lease: 2, event.Compaction: 1, event.Job: 0, event.Membership: 3,
	} {
		if got := eventsOfKind(t, first, kind); len(got) != want {
			t.Errorf("want %d, got %+v", want, got)
		}
	}
}

func deleteOverJSON(t *testing.T, d *process.Daemon, prefix string) {
	t.Helper()
	encode := func(key string) string { return base64.StdEncoding.EncodeToString([]byte(key)) }
	body := fmt.Sprintf(`{"key":%q,"range_end":%q}`, encode(prefix), encode(clientv3.GetPrefixRangeEnd(prefix)))
	request, err := http.NewRequestWithContext(bounded(t), http.MethodPost, d.Client+"/v3/kv/deleterange",
		strings.NewReader(body))
	check(t, err)
	response, err := (&http.Transport{TLSClientConfig: d.TLS.Clone(), DisableKeepAlives: true}).RoundTrip(request)
	check(t, err)
	check(t, response.Body.Close())
}

// deleteAndHangUp deletes a prefix through a client that has gone before the deletion can commit.
func deleteAndHangUp(t *testing.T, c *process.Cluster, prefix string) {
	t.Helper()
	makeLeader(t, "", c, c.Members[0])
	client := connect(t, "", c.Members[0])
	check(t, errOf(client.Get(bounded(t), prefix)))
	for _, d := range c.Members[1:] {
		check(t, d.Signal(syscall.SIGSTOP))
	}
	if errOf(client.Delete(testkit.Timeout(t, 400*time.Millisecond), prefix, clientv3.WithPrefix())) == nil {
		t.Error("the deletion had a response without a quorum")
	}
	time.Sleep(100 * time.Millisecond) // the handler returns
	for _, d := range c.Members[1:] {
		check(t, d.Signal(syscall.SIGCONT))
	}
}

// endLeases closes some sessions with a lock, has another one revoked, and lets a lease with many keys expire.
func endLeases(t *testing.T, c *clientv3.Client, revoke func(clientv3.LeaseID)) {
	t.Helper()
	for i := range 5 {
		session, err := concurrency.NewSession(c)
		check(t, err)
		check(t, concurrency.NewMutex(session, "/lock").Lock(bounded(t)))
		if i < 4 {
			check(t, session.Close())
		} else {
			revoke(session.Lease())
		}
	}
	lease, err := c.Grant(bounded(t), 3)
	check(t, err)
	putHundred(t, c, "/leased/", clientv3.WithLease(lease.ID))
}

func TestEventsNameKeysOnlyToReadersWhoMaySeeThem(t *testing.T) {
	t.Parallel()
	c, metricsURL := newCluster(t, testkit.Sluice(t), need.Release(t, "0.11.0")), "http://"+need.Address(t)
	d, older := c.Members[0], c.Members[1]
	d.Extra = append(d.Extra, "--listen-metrics-urls="+metricsURL, "--monitor-role=app")
	older.Extra = append(older.Extra, "--monitor-role=app")
	check(t, c.Start(t.Context()))
	wantHidden := func(reader, out string) {
		t.Helper()
		if !strings.Contains(out, "deleted 100 keys.") || strings.Contains(out, "private") {
			t.Errorf("%s gets %s", reader, out)
		}
	}
	anyone := connect(t, "", d)
	putHundred(t, anyone, "b/private/")
	check(t, errOf(anyone.Delete(bounded(t), "b/private/", clientv3.WithPrefix())))
	awaitHistory(t, d, lastHour, `under b/private/`)
	request, err := http.NewRequestWithContext(bounded(t), http.MethodGet,
		metricsURL+"/pipeline/incidents?since=1h", nil)
	check(t, err)
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	body, err := io.ReadAll(response.Body)
	check(t, err)
	check(t, response.Body.Close())
	wantHidden("a metrics URL", string(body))

	enableAuth(t, d)
	app := connect(t, "app", d)
	putHundred(t, app, "k/private/")
	check(t, errOf(app.Delete(bounded(t), "k/private/", clientv3.WithPrefix())))
	const rule = "prefix=k/private/:weight=5"
	for _, value := range []string{rule, rule, ""} {
		check(t, errOf(runSluice(t, "tune", "--endpoint", d.Client, "--user", "root:"+password,
			"admission-shares="+value)))
	}
	awaitHistory(t, d, lastHour,
		`The user app at 127.0.0.1 deleted 100 keys under k/private/\. To preview the undo: sluice revert`,
		`changed by the user root at \S+ the rule `+rule+` was set\.`, `the rule `+rule+` was removed\.`)
	if got := eventsOfKind(t, d, event.Setting); len(got) != 2 {
		t.Errorf("got %+v", got)
	}
	as := func(user string, d *process.Daemon) string {
		out, err := runSluice(t, "status", "--since=1h", "-o", "json", "--endpoint", d.Client,
			"--user", user+":"+password)
		return fmt.Sprint(out, err)
	}
	if out := as("root", d); !strings.Contains(out, "sluice revert --prefix k/private/") {
		t.Errorf("root gets %s", out)
	}
	wantHidden("the monitor role", as("app", d))
	wantHidden("the monitor role of an older member", as("app", older))
	check(t, d.Stop())
	stored, err := os.ReadFile(filepath.Join(d.Dir, "member", "incidents", "0000000000"))
	check(t, err)
	if !strings.Contains(string(stored), `"command"`) || strings.Contains(string(stored), "secret-value") {
		t.Errorf("it has stored %q", stored)
	}
}
