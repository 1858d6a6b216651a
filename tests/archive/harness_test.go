//go:build integration || long

package archive

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/s3"
	"sluice/tests/testkit/wait"
)

const (
	archiveURL  = "s3://" + s3.Bucket + "/prod"
	password    = "secret" // of every user
	waitTimeout = wait.Limit
)

func TestMain(m *testing.M) { testkit.Main(m) }

// world is an S3 server and a cluster that archives to it.
type world struct {
	*testing.T
	s3       *s3.Server
	cluster  *process.Cluster
	identity []string // the flag for the private key, if the archive is encrypted
	scratch  string   // the TMPDIR of subcommands
}

func newWorld(t *testing.T) *world {
	t.Parallel()
	return &world{T: t, s3: need.S3(t), scratch: t.TempDir()}
}

// encrypt makes a key pair, and returns the members' flag.
func (w *world) encrypt() string {
	key, err := age.GenerateX25519Identity()
	w.check(err)
	file := filepath.Join(w.TempDir(), "key.txt")
	w.check(os.WriteFile(file, []byte(key.String()+"\n"), 0o600))
	w.identity = []string{"--identity=" + file}
	return "--archive-recipient=" + key.Recipient().String()
}

// start returns when the archive has its first base. Later flags override earlier ones.
func (w *world) start(members int, flags ...string) {
	flags = append([]string{"--archive-url=" + archiveURL, "--archive-endpoint=" + w.s3.Endpoint}, flags...)
	w.cluster = w.newCluster(slices.Repeat([]string{testkit.Sluice(w)}, members), flags...)
	w.check(w.cluster.Start(w.Context()))
	w.awaitArchived(1)
}

func (w *world) newCluster(programs []string, flags ...string) *process.Cluster {
	dir := testkit.ShortDir(w)
	c := testkit.Describe(w, testkit.Spec{Programs: programs, Dir: dir, Flags: append(flags, "--bcrypt-cost=4")})
	c.SetEnv(w.s3.Env())
	w.Cleanup(func() {
		c.Kill()
		for _, d := range c.Members {
			if w.Failed() && d.Exited() != nil {
				lines := strings.Split(d.Log(), "\n")
				lines = slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, "archive") })
				w.Logf("%s:\n%s", d.Name, strings.Join(lines, "\n"))
			}
		}
	})
	return c
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// errOf discards a response.
func errOf[Response any](_ Response, err error) error { return err }

// bounded returns a context that turns a hang into a failure.
func (w *world) bounded() context.Context {
	return testkit.Within(w, waitTimeout)
}

// eventually retries attempt until it succeeds.
func (w *world) eventually(attempt func(context.Context) error) {
	w.Helper()
	testkit.Wait{Limit: waitTimeout, Attempt: waitTimeout / 4, Pause: 200 * time.Millisecond}.Until(w, attempt)
}

// connect returns a client of members. An empty user does not authenticate.
func (w *world) connect(user string, members ...*process.Daemon) (c *clientv3.Client) {
	w.Helper()
	cfg := clientv3.Config{DialTimeout: waitTimeout / 4, Logger: zap.NewNop()}
	if user != "" {
		cfg.Username, cfg.Password = user, password
	}
	for _, d := range members {
		cfg.Endpoints = append(cfg.Endpoints, d.Client)
	}
	w.eventually(func(context.Context) (err error) {
		c, err = clientv3.New(cfg)
		return err
	})
	w.Cleanup(func() { _ = c.Close() })
	return c
}

// sluice runs a subcommand that reads the archive, and returns its standard output.
func (w *world) sluice(args ...string) (string, error) {
	args = slices.Concat(args, w.identity, []string{"--archive-endpoint=" + w.s3.Endpoint})
	cmd := exec.CommandContext(w.bounded(), testkit.Sluice(w), args...)
	cmd.Env = slices.Concat(os.Environ(), w.s3.Env(), []string{"TMPDIR=" + w.scratch})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("sluice %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

// ranges returns the first and last revision of each row of sluice archive list.
func (w *world) ranges() (ranges [][2]int64, _ error) {
	out, err := w.sluice("archive", "list", archiveURL)
	for line := range strings.Lines(out) {
		var r [2]int64
		if _, err := fmt.Sscan(line, &r[0], &r[1]); err == nil {
			ranges = append(ranges, r)
		}
	}
	return ranges, err
}

func (w *world) awaitArchived(revision int64) {
	w.Helper()
	w.eventually(func(context.Context) error {
		ranges, err := w.ranges()
		if err == nil && (len(ranges) == 0 || ranges[len(ranges)-1][1] < revision) {
			err = fmt.Errorf("the archive has %v, but not revision %d", ranges, revision)
		}
		return err
	})
}

// wantOneSoundRange checks that the archive has no gap and no damaged object.
func (w *world) wantOneSoundRange() {
	w.Helper()
	if ranges, err := w.ranges(); err != nil || len(ranges) != 1 {
		w.Errorf("the archive has the ranges %v, want one: %v", ranges, err)
	}
	w.check(errOf(w.sluice("archive", "verify", archiveURL)))
}

// restore creates the data directory of d, and returns the revision that it took from the archive.
func (w *world) restore(d *process.Daemon, flags ...string) (revision int64) {
	w.Helper()
	out, err := w.sluice(append([]string{
		"restore", archiveURL, "--data-dir", d.Dir, "--name", d.Name, "--initial-cluster-token=restored",
		"--initial-cluster", strings.Join(append([]string{d.Name + "=" + d.Peer}, d.Others...), ","),
	}, flags...)...)
	w.check(err)
	w.check(errOf(fmt.Sscanf(out, "Restored revision %d", &revision)))
	return revision
}

// hash is the result of HashKV. It covers all history since the compaction.
type hash struct {
	Hash                          uint32
	HashRevision, CompactRevision int64
}

// hashAt asks a member, once it has caught up. Revision 0 is the current one.
func (w *world) hashAt(client *clientv3.Client, revision int64) (h hash) {
	w.Helper()
	w.eventually(func(ctx context.Context) error {
		if _, err := client.Get(ctx, "any"); err != nil {
			return err
		}
		got, err := client.HashKV(ctx, client.Endpoints()[0], revision)
		if err == nil {
			h = hash{got.Hash, got.HashRevision, got.CompactRevision}
		}
		return err
	})
	return h
}

// wantRestorable restores the revision of want, and has etcdutl hash the result.
func (w *world) wantRestorable(want hash) {
	w.Helper()
	d := &process.Daemon{Name: "m1", Peer: "http://127.0.0.1:1", Dir: w.TempDir()} // it is never started
	w.restore(d, "--bump-revision=0", fmt.Sprint("--to-revision=", want.HashRevision))
	if got := w.hashOf(d.Dir); got != want {
		w.Errorf("the restore has %+v, and the cluster had %+v", got, want)
	}
	w.check(os.RemoveAll(d.Dir))
}

// hashOf returns the hash of a data directory, by etcdutl.
func (w *world) hashOf(dir string) (h hash) {
	w.Helper()
	database := filepath.Join(dir, "member", "snap", "db")
	out, err := exec.CommandContext(w.bounded(), need.Oracle(w).Etcdutl, "hashkv", "-w=json", database).Output()
	w.check(err)
	w.check(json.Unmarshal(out, &h))
	return h
}
