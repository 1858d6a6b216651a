//go:build integration || long

package soak

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/jaeger"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
	"sluice/tests/testkit/s3"
	"sluice/tests/testkit/wait"
)

const archiveURL = "s3://" + s3.Bucket + "/production"

// site is the cluster and the services around it.
type site struct {
	*process.Cluster
	t          *testing.T
	survivor   *process.Daemon
	root       map[*process.Daemon]*clientv3.Client
	clientCA   *pki.Identity
	s3         *s3.Server
	jaeger     *jaeger.Server
	prometheus *process.Daemon
}

func startSite(t *testing.T) *site {
	s := &site{t: t, root: map[*process.Daemon]*clientv3.Client{}}
	s.clientCA = s.issue(nil, "client-ca")
	s.Cluster = testkit.Describe(t, testkit.Spec{
		Size: 3, Links: true, Dir: t.ArtifactDir(), Flags: slices.Concat(s.startS3(), s.startJaeger(), []string{
			"--initial-cluster-state=auto", "--auto-defrag", "--auto-repair", "--enable-pprof",
			"--quota-backend-bytes=2GiB", "--memory-limit=2GiB", "--monitor-role=monitor", "--backup-role=backup",
			"--initial-root-password-file=" + s.write("password", []byte("secret")),
			fmt.Sprint("--auto-compaction-retention=", max(*interval*5/2, time.Minute)),
			fmt.Sprint("--backup-interval=", *interval*5/2), "--backup-keep=3",
			fmt.Sprint("--scrub-interval=", *interval),
		}),
	})
	s.SetEnv(append(s.s3.Env(), "GODEBUG=memprofilerate=8192")) // the default is too coarse for a heap of a few MiB
	s.survivor = s.Members[0]
	peerCA := s.issue(nil, "peer-ca")
	for _, d := range s.Members {
		s.configure(d, peerCA)
		testkit.Check(t, d.Spawn())
		s.root[d] = s.connect("root", []string{d.Client})
	}
	s.startPrometheus()
	testkit.Check(t, s.awaitVoters())
	root, ctx := s.root[s.survivor], wait.Context(t)
	testkit.Check(t, errors.Join(
		errOf(root.RoleAdd(ctx, "app")),
		errOf(root.RoleGrantPermission(ctx, "app", "/", trafficEnd, clientv3.PermissionType(clientv3.PermReadWrite))),
		errOf(root.UserAddWithOptions(ctx, "app", "", &clientv3.UserAddOptions{NoPassword: true})),
		errOf(root.UserGrantRole(ctx, "app", "app")),
	))
	return s
}

// startS3 returns the members' flags for an encrypted archive.
func (s *site) startS3() []string {
	rclone, err := s3.Rclone()
	testkit.Check(s.t, err)
	s.s3, err = s3.StartServer(s.t.Context(), rclone, s.path("s3"))
	testkit.Check(s.t, err)
	s.t.Cleanup(s.s3.Kill)
	key, err := age.GenerateX25519Identity()
	testkit.Check(s.t, err)
	s.write("archive.key", []byte(key.String()))
	return []string{
		"--archive-url=" + archiveURL, "--archive-endpoint=" + s.s3.Endpoint,
		"--archive-recipient=" + key.Recipient().String(),
	}
}

// configure adds the settings that differ between the members.
func (s *site) configure(d *process.Daemon, peerCA *pki.Identity) {
	s.secureClients(d)
	d.Peer, d.Advertised, d.Pages = https(d.Peer), https(d.Advertised), "https://"+need.Address(s.t)
	for i := range d.Others {
		d.Others[i] = https(d.Others[i])
	}
	d.Extra = slices.Concat(d.Extra, testkit.TLSFlags(s.t, "--peer-", peerCA, s.issue(peerCA, d.Name)), []string{
		"--peer-client-cert-auth", "--listen-metrics-urls=" + d.Pages,
		"--audit-log=" + s.path(d.Name+".audit"), "--backup-dir=" + s.path(d.Name+".backups"),
	})
	log, err := os.Create(s.path(d.Name + ".log"))
	testkit.Check(s.t, err)
	s.t.Cleanup(func() { s.check("log", log.Close()) })
	d.Output = log
}

func (s *site) secureClients(d *process.Daemon) {
	d.Client, d.TLS = https(d.Client), s.credentials("root")
	d.Extra = slices.Concat(d.Extra, []string{"--client-cert-auth"},
		testkit.TLSFlags(s.t, "--", s.clientCA, s.issue(s.clientCA, d.Name)))
}

func https(url string) string { return strings.Replace(url, "http://", "https://", 1) }

// issue returns a certificate that outlasts the run.
func (s *site) issue(ca *pki.Identity, name string) *pki.Identity {
	return pki.NewIdentity(s.t, ca, name, time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0))
}

func (s *site) credentials(user string) *tls.Config { return s.issue(s.clientCA, user).TLS(s.clientCA) }

func (s *site) connect(user string, endpoints []string, options ...grpc.DialOption) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, TLS: s.credentials(user), DialOptions: options, Logger: zap.NewNop(),
	})
	testkit.Check(s.t, err)
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (s *site) path(name string) string { return filepath.Join(s.t.ArtifactDir(), name) }

func (s *site) write(name string, content []byte) (path string) {
	s.check("write", os.WriteFile(s.path(name), content, 0o600))
	return s.path(name)
}

// check fails the test but lets it continue, so that one failure does not waste hours.
func (s *site) check(what string, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Errorf("%s FAILED %s: %v", time.Now().Format(time.TimeOnly), what, err)
	}
}

// retry repeats attempt until it succeeds. Unlike package wait, it does not end the test.
func (s *site) retry(attempt func(context.Context) error) error {
	for deadline := time.Now().Add(2 * wait.Limit); ; time.Sleep(500 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(s.t.Context(), wait.Limit/4)
		err := attempt(ctx)
		cancel()
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// awaitVoters waits until all members are ready and vote. It reports and restarts one that has exited.
func (s *site) awaitVoters() error {
	return s.retry(func(ctx context.Context) error {
		for _, d := range s.Members {
			select {
			case <-d.Exited():
				s.check("process", errors.Join(fmt.Errorf("%s has exited: %v", d.Name, d.State()), d.Spawn()))
			default:
			}
		}
		for _, d := range s.Members {
			if _, err := page(ctx, d, "/readyz"); err != nil { // it fails on a learner
				return fmt.Errorf("%s: %w", d.Name, err)
			}
			list, err := s.root[d].MemberList(ctx)
			if err != nil || len(list.Members) != len(s.Members) {
				return errors.Join(fmt.Errorf("%s lists %v", d.Name, list), err)
			}
		}
		return nil
	})
}

func page(ctx context.Context, d *process.Daemon, path string) ([]byte, error) {
	body, err := d.Page(ctx, path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(body)
	return content, errors.Join(err, body.Close())
}

// errOf discards a response.
func errOf[Response any](_ Response, err error) error { return err }
