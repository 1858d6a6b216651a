//go:build integration || long

package operations

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health/grpc_health_v1"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// wantPage checks a status, and the reason that the page gets for not showing its login form.
func wantPage(t *testing.T, url string, cfg *tls.Config, status int, noLogin string) {
	t.Helper()
	request, err := http.NewRequestWithContext(bounded(t), http.MethodGet, url, nil)
	check(t, err)
	r, err := (&http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}).RoundTrip(request)
	check(t, err)
	check(t, r.Body.Close())
	if got := r.Header.Get("Sluice-No-Login"); r.StatusCode != status || !strings.Contains(got, noLogin) {
		t.Errorf("%s: status %d and %q, want %d and %q", url, r.StatusCode, got, status, noLogin)
	}
}

// auditFile is the path of an audit log.
type auditFile string

func withAuditLog(t *testing.T, d *process.Daemon, level string) auditFile {
	path := filepath.Join(t.TempDir(), "audit.log")
	d.Extra = append(d.Extra, "--audit-log="+path, "--audit-level="+level)
	return auditFile(path)
}

func (f auditFile) text(t *testing.T) string {
	text, err := os.ReadFile(string(f))
	check(t, err)
	return string(text)
}

// want waits for a line that matches the pattern.
func (f auditFile) want(t *testing.T, pattern string) {
	t.Helper()
	eventually(t, func(context.Context) error {
		if text := f.text(t); !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Errorf("no audit line matches %s in\n%s", pattern, text[max(0, len(text)-3000):])
		}
		return nil
	})
}

// dialOnce returns a connection on which, unlike with etcd's client, no call is repeated.
func dialOnce(t *testing.T, d *process.Daemon) *grpc.ClientConn {
	security := insecure.NewCredentials()
	if d.TLS != nil {
		security = credentials.NewTLS(d.TLS)
	}
	_, address, _ := strings.Cut(d.Client, "://")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(security))
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

const none = "--initial-restore=none"

const smallQuota = 4 << 20

var fillValue = strings.Repeat("v", 64<<10)

// fillToQuota writes keys under fill/ until the cluster rejects one.
func fillToQuota(t *testing.T, c *clientv3.Client) {
	t.Helper()
	n := 0
	eventually(t, func(ctx context.Context) error {
		for ; ; n++ {
			if _, err := c.Put(ctx, fmt.Sprint("fill/", n), fillValue); errors.Is(err, rpctypes.ErrNoSpace) {
				return nil
			} else if err != nil {
				return err
			}
			time.Sleep(2 * time.Millisecond) // the quota is checked against the last commit, so haste overshoots it
		}
	})
}

// awaitNoSpaceAlarms waits until exactly n alarms are active.
func awaitNoSpaceAlarms(t *testing.T, c *clientv3.Client, n int) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		r, err := c.AlarmList(ctx)
		if err == nil && len(r.Alarms) != n {
			return fmt.Errorf("got the alarms %v, want %d", r.Alarms, n)
		}
		return err
	})
}

// awaitWritable waits until every member has a small file and takes a write, and no alarm is left.
func awaitWritable(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		c := connect(t, "", d)
		eventually(t, func(ctx context.Context) error {
			if s, err := c.Status(ctx, d.Client); err != nil || s.DbSize >= smallQuota*4/5 {
				return errors.Join(err, fmt.Errorf("%s has not shrunk: %v\n%s", d.Name, s, d.Log()))
			}
			return errOf(c.Put(ctx, "k", d.Name))
		})
		awaitNoSpaceAlarms(t, c, 0)
	}
}

// newQuickCluster is newCluster with short election timeouts and further flags.
func newQuickCluster(t *testing.T, programs []string, flags ...string) *process.Cluster {
	t.Helper()
	c := newCluster(t, programs...)
	for _, d := range c.Members {
		d.Extra = slices.Concat(d.Extra, []string{"--heartbeat-interval=50", "--election-timeout=500"}, flags)
	}
	return c
}

// backupsIn lists the backups whose names contain part, oldest first.
func backupsIn(t *testing.T, dir, part string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*"+part+"*.db"))
	check(t, err)
	return paths
}

// awaitBackup returns a copy of a backup that has at least the given revision. The original may be pruned at any time.
func awaitBackup(t *testing.T, dir string, revision int64) (path string, at int64) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "backup.db")
	eventually(t, func(context.Context) error {
		for _, name := range slices.Backward(backupsIn(t, dir, "")) {
			_, err := fmt.Sscanf(name[strings.LastIndex(name, "-"):], "-rev%d.db", &at)
			if err == nil && at >= revision {
				return os.Link(name, path)
			}
		}
		return fmt.Errorf("no backup has revision %d", revision)
	})
	return path, at
}

// restoreCommand returns the command that restores a backup for d. tool is the program and its subcommand.
func restoreCommand(t *testing.T, tool []string, backup string, d *process.Daemon, flags ...string) *exec.Cmd {
	cluster := strings.Join(append([]string{d.Name + "=" + d.Peer}, d.Others...), ",")
	args := slices.Concat(tool[1:], []string{
		backup, "--data-dir", d.Dir, "--name", d.Name, "--initial-cluster", cluster,
		"--initial-advertise-peer-urls", d.Peer,
	}, flags)
	return exec.CommandContext(t.Context(), tool[0], args...)
}

var printedBump = regexp.MustCompile(`--bump-revision=\d+`)

// restoreAsAdvised restores members. If the first is refused with a bump, all get that one. It returns their flags.
func restoreAsAdvised(t *testing.T, tool []string, backup string, members []*process.Daemon, flags ...string) []string {
	t.Helper()
	for i, d := range members {
		out, err := restoreCommand(t, tool, backup, d, flags...).CombinedOutput()
		if bump := printedBump.Find(out); err != nil && bump != nil && i == 0 && len(d.Others) > 0 {
			flags = append(slices.Clip(flags), string(bump))
			out, err = restoreCommand(t, tool, backup, d, flags...).CombinedOutput()
		}
		if err != nil {
			t.Fatalf("%s: %v\n%s", tool, err, out)
		}
	}
	return flags
}

func restoreCluster(t *testing.T, tool []string, backup string, c *process.Cluster, flags ...string) {
	t.Helper()
	restoreAsAdvised(t, tool, backup, c.Members, flags...)
	check(t, c.Start(t.Context()))
}

func sluiceRestore(t *testing.T) []string { return []string{testkit.Sluice(t), "restore"} }

// keysAt describes all keys at a revision, or the current ones for 0.
func keysAt(t *testing.T, c *clientv3.Client, revision int64) (keys string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		r, err := c.Get(ctx, "k", clientv3.WithFromKey(), clientv3.WithRev(revision))
		if err == nil {
			keys = fmt.Sprint(r.Kvs)
		}
		return err
	})
	return keys
}

func putRevision(t *testing.T, c *clientv3.Client, key string) (revision int64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		r, err := c.Put(ctx, key, "v")
		if err == nil {
			revision = r.Header.Revision
		}
		return err
	})
	return revision
}

// awaitMetric returns the value of a metric once it is at least minimum.
func awaitMetric(t *testing.T, d *process.Daemon, name string, minimum float64) (value float64) {
	t.Helper()
	return patiently.Metric(t, d, name, minimum)[name]
}

// wantBackupState checks the keys at a revision, a lease, and the permissions of enableAuth.
func wantBackupState(t *testing.T, d *process.Daemon, keys string, revision int64, lease clientv3.LeaseID) {
	t.Helper()
	root, app := connect(t, "root", d), connect(t, "app", d)
	if got := keysAt(t, root, revision); got != keys {
		t.Errorf("%s has the keys\n%.500s\nwant\n%.500s", d.Name, got, keys)
	}
	eventually(t, func(ctx context.Context) error {
		l, err := root.TimeToLive(ctx, lease, clientv3.WithAttachedKeys())
		if err == nil && (l.GrantedTTL != 3600 || fmt.Sprintf("%s", l.Keys) != "[leased]") {
			err = fmt.Errorf("%s has the lease %+v", d.Name, l)
		}
		return err
	})
	putRevision(t, app, "k")
	eventually(t, func(ctx context.Context) error {
		if _, err := app.Put(ctx, "z", "v"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			return fmt.Errorf("a forbidden write through %s: %v", d.Name, err)
		}
		return nil
	})
}

const (
	newToken      = "--initial-cluster-token=restored"
	forceFlag     = "--force-new-cluster"
	missedRestore = "has missed a restore"
)

func saveSnapshot(t *testing.T, c *clientv3.Client) string {
	t.Helper()
	stream, err := c.Snapshot(bounded(t))
	check(t, err)
	f, err := os.Create(filepath.Join(t.TempDir(), "saved.db"))
	check(t, err)
	check(t, errors.Join(errOf(f.ReadFrom(stream)), stream.Close(), f.Close()))
	return f.Name()
}

// twoBackups returns backups with the key kept, and with the keys kept and later.
func twoBackups(t *testing.T) (first, second string) {
	source := newQuickCluster(t, []string{testkit.Sluice(t)})
	check(t, source.Start(t.Context()))
	defer source.Kill()
	client := connect(t, "", source.Members[0])
	putRevision(t, client, "kept")
	first = saveSnapshot(t, client)
	putRevision(t, client, "later")
	return first, saveSnapshot(t, client)
}

func spawnAll(t *testing.T, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		check(t, d.Spawn())
	}
}

// awaitExitWith waits until one of the members has exited with text in its log.
func awaitExitWith(t *testing.T, text string, members ...*process.Daemon) {
	t.Helper()
	eventually(t, func(context.Context) error {
		for _, d := range members {
			if hasExited(d) && strings.Contains(d.Log(), text) {
				return nil
			}
		}
		return fmt.Errorf("%s has not exited with %q:\n%s", members[0].Name, text, members[0].Log())
	})
}

func hasExited(d *process.Daemon) bool {
	select {
	case <-d.Exited():
		return true
	default:
		return false
	}
}

// wantKeyNames checks the keys from k on, on each member.
func wantKeyNames(t *testing.T, want string, members ...*process.Daemon) {
	t.Helper()
	for _, d := range members {
		if got := keyNames(t, connect(t, "", d)); got != want {
			t.Fatalf("%s has the keys %q, want %q", d.Name, got, want)
		}
	}
}

func keyNames(t *testing.T, c *clientv3.Client) string {
	t.Helper()
	var names []string
	eventually(t, func(ctx context.Context) error {
		r, err := c.Get(ctx, "k", clientv3.WithFromKey())
		for i := 0; err == nil && i < len(r.Kvs); i++ {
			names = append(names, string(r.Kvs[i].Key))
		}
		return err
	})
	return strings.Join(names, " ")
}

func awaitValue[T any](t *testing.T, what string, ch <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-ch:
	case <-bounded(t).Done():
		t.Fatalf("no %s has arrived", what)
	}
	return value
}

func currentRevision(t *testing.T, c *clientv3.Client) int64 {
	t.Helper()
	r, err := c.Get(bounded(t), "k")
	check(t, err)
	return r.Header.Revision
}

func fenceMarker(d *process.Daemon) string { return filepath.Join(d.Dir, "member", "snap", "fence") }

// stopAndFence stops a member and leaves a marker in its directory.
func stopAndFence(t *testing.T, d *process.Daemon) {
	t.Helper()
	check(t, d.Stop())
	check(t, os.WriteFile(fenceMarker(d), []byte(`{"version": 1, "reason": "data differs"}`), 0o600))
}

// awaitFencePage waits until url responds with the status code and the text. A body makes the request a POST.
func awaitFencePage(t *testing.T, url, body string, code int, text string) {
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	eventually(t, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		check(t, err)
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		got, err := io.ReadAll(resp.Body)
		if resp.StatusCode != code || !strings.Contains(string(got), text) {
			err = fmt.Errorf("%s: got %d %s, want %d %s", url, resp.StatusCode, got, code, text)
		}
		return errors.Join(err, resp.Body.Close())
	})
}

func awaitFencedProbe(t *testing.T, d *process.Daemon) {
	t.Helper()
	awaitFencePage(t, d.Client+"/readyz", "", http.StatusServiceUnavailable, "member is fenced")
}

func memberIDOf(t *testing.T, d *process.Daemon) (id uint64) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		response, err := d.Status(ctx)
		if err == nil {
			id = response.Header.MemberId
		}
		return err
	})
	return id
}

func wantExit(t *testing.T, d *process.Daemon, words ...string) {
	t.Helper()
	select {
	case <-d.Exited():
	case <-bounded(t).Done():
		t.Fatalf("Sluice keeps running:\n%s", d.Log())
	}
	missing := slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(d.Log(), word) })
	if d.State().ExitCode() != 1 || missing {
		t.Fatalf("%v, want exit status 1 and %q in:\n%s", d.State(), words, d.Log())
	}
}

// wantRefusedStart checks that an empty member exits with text, and has founded nothing.
func wantRefusedStart(t *testing.T, d *process.Daemon, text string) {
	t.Helper()
	spawnAll(t, d)
	patiently.Until(t, func(ctx context.Context) error {
		if _, err := d.Status(ctx); err == nil {
			t.Fatal("the member serves")
		}
		if !hasExited(d) {
			return errors.New("the member has not exited")
		}
		return nil
	})
	_, err := os.Stat(filepath.Join(d.Dir, "member", "wal"))
	if d.State().Success() || !strings.Contains(d.Log(), text) || err == nil {
		t.Fatalf("%v, want an error with %q and no data:\n%s", d.State(), text, d.Log())
	}
}

// awaitMembership waits until d's member list, from name to whether the member votes, satisfies done.
func awaitMembership(t *testing.T, d *process.Daemon, done func(votes map[string]bool) bool) {
	t.Helper()
	eventually(t, func(ctx context.Context) error {
		votes, err := listVotes(ctx, d)
		if err == nil && !done(votes) {
			err = fmt.Errorf("%s lists %v:\n%s", d.Name, votes, d.Log())
		}
		return err
	})
}

func expectMembership(t *testing.T, d *process.Daemon, voters []*process.Daemon, learners ...*process.Daemon) {
	t.Helper()
	want := map[string]bool{}
	for _, m := range slices.Concat(voters, learners) {
		want[m.Name] = slices.Contains(voters, m)
	}
	awaitMembership(t, d, func(votes map[string]bool) bool { return maps.Equal(votes, want) })
}

// awaitWrites waits until count has risen by n.
func awaitWrites(t *testing.T, count *atomic.Int64, n int64) {
	t.Helper()
	want := count.Load() + n
	eventually(t, func(context.Context) error {
		if count.Load() < want {
			return errors.New("writes make no progress")
		}
		return nil
	})
}

// listVotes reads d's own member list from its peer URL, where learners serve it too.
func listVotes(ctx context.Context, d *process.Daemon) (map[string]bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, d.Peer+"/members", nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	response, err := d.HTTP().Do(request)
	if err != nil {
		return nil, err
	}
	var list []struct {
		Name      string
		IsLearner bool
	}
	err = errors.Join(json.NewDecoder(response.Body).Decode(&list), response.Body.Close())
	votes := map[string]bool{}
	for _, m := range list {
		votes[m.Name] = !m.IsLearner
	}
	return votes, err
}

const scrubContinuously = "--scrub-interval=1ms"

// scrubbedValue is too large to share a page with other buckets, so later commits do not move it.
var scrubbedValue = "original value" + strings.Repeat(".", 64<<10)

// awaitCleanScrub waits for a pass that begins after the call, and requires that d has never seen a mismatch.
func awaitCleanScrub(t *testing.T, d *process.Daemon) {
	t.Helper()
	const passes = "sluice_scrub_passes_total"
	metrics := patiently.Metric(t, d, passes, patiently.Metric(t, d, passes, 0)[passes]+2)
	if metrics["sluice_scrub_mismatches_total"] != 0 {
		t.Fatalf("false alarm on %s:\n%s", d.Name, d.Log())
	}
}

// scrubReplace overwrites text in the database of a running member, once it is there.
func scrubReplace(t *testing.T, d *process.Daemon, old, with string) {
	t.Helper()
	f, err := os.OpenFile(filepath.Join(d.Dir, "member/snap/db"), os.O_RDWR, 0)
	check(t, err)
	defer func() { check(t, f.Close()) }()
	check(t, errOf(pb.NewMaintenanceClient(connect(t, "", d).ActiveConnection()).Hash(bounded(t), &pb.HashRequest{})))
	db, err := os.ReadFile(f.Name()) // Hash has flushed it
	check(t, err)
	if !bytes.Contains(db, []byte(old)) {
		t.Fatalf("%q is not in the database of %s", old, d.Name)
	}
	for at := range db {
		if bytes.HasPrefix(db[at:], []byte(old)) {
			check(t, errOf(f.WriteAt([]byte(with), int64(at))))
		}
	}
}

func addFlags(flag string, members ...*process.Daemon) {
	for _, d := range members {
		d.Extra = slices.Concat(d.Extra, []string{flag})
	}
}

// stopAndDamage stops d and changes one letter of a value, unnoticed by its next start.
func (c *repairCluster) stopAndDamage(d *process.Daemon) {
	c.t.Helper()
	check(c.t, d.Stop())
	voidSum(c.t, d)
	c.damage(d, changeValue)
}

// awaitWrite waits until d acknowledges a write.
func awaitWrite(t *testing.T, d *process.Daemon) {
	t.Helper()
	client := connect(t, "", d)
	eventually(t, func(ctx context.Context) error { return errOf(client.Put(ctx, "k", "v")) })
}

// withArchive starts a member that archives to a directory, and returns the flag that reads it.
func withArchive(t *testing.T) (u undoTest, from string) {
	t.Parallel()
	dir := t.TempDir()
	d := testkit.StartMember(t, "--archive-url="+dir, "--bcrypt-cost=4")
	u, from = undoTest{t, d, connect(t, "", d)}, "--from="+dir
	u.awaitArchived(from, u.put("/first", "v"))
	return u, from
}

func (u undoTest) awaitArchived(from, revision string) {
	u.Helper()
	testkit.Wait{Limit: waitTimeout, Attempt: waitTimeout, Pause: 200 * time.Millisecond}.Until(u,
		func(ctx context.Context) error {
			out, err := exec.CommandContext(ctx, testkit.Sluice(u.T), "history", "k", from).CombinedOutput()
			if err != nil || !strings.Contains(string(out), "and revision "+revision+" ") {
				return fmt.Errorf("the archive does not end at revision %s: %s", revision, out)
			}
			return nil
		})
}

// runSluice runs a subcommand, and returns its output or an error with its message.
func runSluice(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(bounded(t), testkit.Sluice(t), args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return string(out), err
}

func wantSluiceError(t *testing.T, words string, args ...string) {
	t.Helper()
	if out, err := runSluice(t, args...); err == nil || !strings.Contains(err.Error(), words) || out != "" {
		t.Errorf("sluice %q printed %q and %v, want an error with %q", args, out, err, words)
	}
}
