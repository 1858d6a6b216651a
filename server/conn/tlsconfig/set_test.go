package tlsconfig

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/tests/testkit/pki"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	check(t, os.WriteFile(path, content, 0o600))
}

func writePair(t *testing.T, o Options, id *pki.Identity) {
	t.Helper()
	write(t, o.CertFile, id.CertPEM)
	write(t, o.KeyFile, id.KeyPEM)
}

func newFiles(t *testing.T, ca, id *pki.Identity) Options {
	dir := t.TempDir()
	o := Options{
		CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), TrustedCAFile: filepath.Join(dir, "ca"),
	}
	writePair(t, o, id)
	write(t, o.TrustedCAFile, ca.CertPEM)
	return o
}

func TestBadFileLeavesLastGoodVersionAndWarnsOnce(t *testing.T) {
	ca, now := pki.NewCA(t, "ca"), time.Now()
	good := ca.Issue(t, "")
	for cause, damage := range map[string]func(*testing.T, Options){
		"no such file": func(t *testing.T, o Options) { check(t, os.Remove(o.KeyFile)) },
		"not a regular file": func(t *testing.T, o Options) {
			check(t, errors.Join(os.Remove(o.TrustedCAFile), syscall.Mkfifo(o.TrustedCAFile, 0o600)))
		},
		"contains no certificate": func(t *testing.T, o Options) { write(t, o.TrustedCAFile, nil) },
		"does not match":          func(t *testing.T, o Options) { write(t, o.KeyFile, ca.KeyPEM) },
		"truncated": func(t *testing.T, o Options) {
			write(t, o.CertFile, slices.Concat(good.CertPEM, ca.CertPEM[:200]))
		},
		"valid only from": func(t *testing.T, o Options) {
			writePair(t, o, pki.NewIdentity(t, ca, "", now.Add(-2*time.Hour), now.Add(-time.Hour)))
		},
		"Common Name": func(t *testing.T, o Options) { writePair(t, o, ca.Issue(t, "root")) },
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			core, warnings := observer.New(zap.WarnLevel)
			set, o := &Set{Logger: zap.New(core)}, newFiles(t, ca, good)
			d, err := set.AnonymousDialer(o, false)
			check(t, err)
			before := d.Config()
			damage(t, o)
			for range 2 {
				set.poll(now)
				if d.Config() != before {
					t.Fatal("the configuration changed")
				}
			}
			if all := warnings.All(); len(all) != 1 || !strings.Contains(all[0].ContextMap()["error"].(string), cause) {
				t.Errorf("warnings: %v", all)
			}
		})
	}
}

func TestMissingRevocationListRejectsEveryoneUntilItAppears(t *testing.T) {
	ca := pki.NewCA(t, "ca")
	id := ca.Issue(t, "client")
	o := newFiles(t, ca, id)
	o.CRLFile = filepath.Join(t.TempDir(), "crl")
	cfg, err := new(Set).Server(o)
	check(t, err)
	var st tls.ConnectionState
	st.PeerCertificates = append(st.PeerCertificates, id.Leaf)
	if err := cfg.VerifyConnection(st); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the list: %v", err)
	}
	write(t, o.CRLFile, ca.Revoke(t))
	check(t, cfg.VerifyConnection(st))
}

func TestMissingRevocationListDoesNotRejectClientsWithoutCertificate(t *testing.T) {
	ca := pki.NewCA(t, "ca")
	o := newFiles(t, ca, ca.Issue(t, "server"))
	o.TrustedCAFile, o.CRLFile = "", filepath.Join(t.TempDir(), "crl")
	cfg, err := new(Set).Server(o)
	check(t, err)
	check(t, cfg.VerifyConnection(tls.ConnectionState{}))
}

func TestPipeIsReadOnce(t *testing.T) {
	ca, set := pki.NewCA(t, "ca"), new(Set)
	pipe := filepath.Join(t.TempDir(), "ca")
	check(t, syscall.Mkfifo(pipe, 0o600))
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(pipe, ca.CertPEM, 0o600) }()
	for range 2 { // as for the peer listener and the peer dialer
		d, err := set.Dialer(Options{TrustedCAFile: pipe}, false)
		check(t, err)
		set.poll(time.Now())
		if !d.Config().RootCAs.Equal(ca.TLS(ca).RootCAs) || d.cas.describe().err != nil {
			t.Errorf("the CA is not in force: %+v", d.cas.describe())
		}
	}
	check(t, <-written)
}

func TestFailedRenewalIsRetried(t *testing.T) {
	ca, set := pki.NewCA(t, "ca"), new(Set)
	o := newFiles(t, ca, ca)
	attempts := 0
	check(t, set.Renew(o.CertFile, o.KeyFile, func() error { attempts++; return syscall.ENOSPC }))
	due := ca.Leaf.NotAfter.Add(-time.Hour)
	for i, step := range []struct {
		now  time.Time
		want int
	}{{time.Now(), 0}, {due, 1}, {due.Add(time.Second), 1}, {due.Add(renewalRetryInterval), 2}} {
		set.poll(step.now)
		if attempts != step.want {
			t.Errorf("step %d: %d attempts, want %d", i, attempts, step.want)
		}
	}
}
