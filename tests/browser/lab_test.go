package browser

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

const labShares = "prefix=jobs/:keys-max=10"

// lab is a cluster with its optional features on and a steady load, and the three ways to observe it.
type lab struct {
	*process.Cluster
	first, last *process.Daemon // the page and the status are those of first; faults go to last if they can
	client      *clientv3.Client
	dir         string // has the archive and the files of last, named after their settings
	ca          *pki.Identity
	delaySyncs  func(time.Duration) // of last
	stray       string              // a further endpoint for sluice status, if any

	page   *tab
	alerts prometheus
}

func newLab(t *testing.T) *lab {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	l := &lab{dir: t.TempDir(), ca: pki.NewCA(t, "ca")}
	l.Cluster = testkit.Describe(t, testkit.Spec{Size: 3, Links: true, Flags: []string{
		"--admission-shares=" + labShares, "--archive-url=" + l.path("archive-url"), "--scrub-interval=2s",
		"--snapshot-count=100", "--snapshot-catchup-entries=10", "--auto-defrag",
	}})
	l.first, l.last = l.Members[0], l.Members[2]
	l.alerts = startPrometheus(t, l.Cluster) // it takes seconds to begin scraping
	l.last.Extra = slices.Concat(l.last.Extra, l.credentialFlags(t),
		[]string{"--backup-dir=" + l.path("backup-dir"), "--backup-interval=1500ms", "--backup-keep=2"})
	if *allFaults {
		l.delaySyncs = l.last.ControlSyncs()
	}
	testkit.Check(t, l.Start(t.Context()))
	for _, d := range l.Members {
		id, err := l.ID(t.Context(), d)
		testkit.Check(t, err)
		l.Links.Name(id, d.Name)
	}
	l.client = testkit.Connect(t, l.first)
	l.lead(t, l.first)
	t.Cleanup(every(20*time.Millisecond, func(ctx context.Context) { _, _ = l.client.Put(ctx, "load", "v") }))
	l.page = open(t, l.first.Client+"/pipeline")
	return l
}

func (l *lab) path(setting string) string { return filepath.Join(l.dir, setting) }

// credentialFlags writes every kind of credential file. A member follows them even if its URLs use no TLS.
func (l *lab) credentialFlags(t *testing.T) []string {
	own := l.ca.Issue(t, "member")
	flags := []string{
		"--auth-token=jwt,sign-method=HS256,priv-key=" + l.path("auth-token"), "--enable-distributed-tracing",
	}
	write(t, l.path("auth-token"), rand.Text())
	file := func(content []byte, settings ...string) {
		for _, setting := range settings {
			write(t, l.path(setting), string(content))
			flags = append(flags, "--"+setting+"="+l.path(setting))
		}
	}
	file(own.CertPEM, "cert-file", "peer-cert-file", "peer-client-cert-file", "trace-cert-file")
	file(own.KeyPEM, "key-file", "peer-key-file", "peer-client-key-file", "trace-key-file")
	file(l.ca.CertPEM, "trusted-ca-file", "peer-trusted-ca-file", "trace-trusted-ca-file")
	file(l.ca.Revoke(t), "client-crl-file", "peer-crl-file")
	// Nothing listens at this address, and nothing is sent to it until a fault turns sampling on.
	return append(flags, "--distributed-tracing-address="+need.Address(t), "--trace-slow=1h")
}

// every calls work at an interval until the returned function is called.
func every(interval time.Duration, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			attempt, done := context.WithTimeout(ctx, 2*time.Second)
			work(attempt)
			done()
			time.Sleep(interval)
		}
	})
	return func() { cancel(); running.Wait() }
}

// lead makes d the leader.
func (l *lab) lead(t *testing.T, d *process.Daemon) {
	testkit.Wait{Limit: waitTimeout, Pause: 100 * time.Millisecond}.Until(t, func(ctx context.Context) error {
		leader, err := l.Leader(ctx)
		if err != nil || leader == d {
			return err
		}
		id, err := l.ID(ctx, d)
		if err == nil {
			_, err = testkit.Connect(t, leader).MoveLeader(ctx, id)
		}
		return err
	})
}

// restart restarts the last member with further flags, and returns a function that restarts it without them.
func (l *lab) restart(t *testing.T, flags ...string) (undo func()) {
	usual := l.last.Extra
	startWith := func(extra []string) {
		l.last.Kill()
		l.last.Extra = extra
		testkit.Check(t, l.last.Spawn())
	}
	startWith(slices.Concat(usual, flags))
	return func() { startWith(usual) }
}

// replace puts a file with other content in the place of a file or directory.
func (l *lab) replace(t *testing.T, setting, content string) (undo func()) {
	path := l.path(setting)
	testkit.Wait{Limit: waitTimeout}.Until(t, func(context.Context) error {
		if err := os.RemoveAll(path + ".kept"); err != nil {
			return err
		}
		if err := os.Rename(path, path+".kept"); err != nil {
			return err
		}
		return os.WriteFile(path, []byte(content), 0o600) // the member may have made the directory again
	})
	return func() {
		testkit.Wait{Limit: waitTimeout}.Until(t, func(context.Context) error {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
			return os.Rename(path+".kept", path)
		})
	}
}

// tune changes a setting of one member.
func (l *lab) tune(t *testing.T, d *process.Daemon, change string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), testkit.Sluice(t), "tune", "--data-dir", d.Dir, change).CombinedOutput()
	if err != nil {
		t.Fatalf("sluice tune %s: %v\n%s", change, err, out)
	}
}

// addJobs puts n keys under the quota, and returns a function that deletes them.
func (l *lab) addJobs(t *testing.T, n int) (undo func()) {
	for i := range n {
		l.retry(t, clientv3.OpPut(fmt.Sprint("jobs/", i), "v"))
	}
	return func() { l.retry(t, clientv3.OpDelete("jobs/", clientv3.WithPrefix())) }
}

func (l *lab) retry(t *testing.T, op clientv3.Op) {
	t.Helper()
	testkit.Wait{Limit: waitTimeout, Pause: 100 * time.Millisecond}.Until(t, func(ctx context.Context) error {
		_, err := l.client.Do(ctx, op)
		return err
	})
}
