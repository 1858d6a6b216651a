package daemon

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"sluice/server/config"
)

func TestFailedRenewalKeepsTheGeneratedCertificate(t *testing.T) {
	dir, hosts := t.TempDir(), []string{"localhost:1"}
	cert, _, err := SelfSignedCertificate(dir, hosts, time.Now().Add(-year+time.Hour), year, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(cert+".tmp", 0o700); err != nil { // makes the write fail, for root too
		t.Fatal(err)
	}
	core, logs := observer.New(zap.WarnLevel)
	got, _, err := SelfSignedCertificate(dir, hosts, time.Now(), year, zap.New(core))
	if err != nil || got != cert {
		t.Fatalf("got the file %q and the error %v, want %s", got, err, cert)
	}
	if after, err := os.ReadFile(cert); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the certificate has changed; error %v", err)
	}
	if logs.FilterMessage("cannot renew the generated certificate").Len() != 1 {
		t.Errorf("the warnings are %v", logs.All())
	}
}

func TestCheckRejectsZeroValidityIfACertificateMustBeGenerated(t *testing.T) {
	dir := t.TempDir()
	fails := func() bool {
		out := config.Parse(config.Input{Args: []string{
			"sluice", "--data-dir=" + dir, "--peer-auto-tls", "--self-signed-cert-validity=0",
		}})
		return slices.ContainsFunc(Check(out.Config, nil, time.Now()), func(r CheckResult) bool { return r.Err != nil })
	}
	if !fails() {
		t.Error("the check passes, but the member could not start")
	}
	fixtures := filepath.Join(dir, "fixtures", "peer")
	if _, _, err := SelfSignedCertificate(fixtures, []string{"localhost:1"}, time.Now(), year, zap.NewNop()); err != nil {
		t.Fatal(err)
	}
	if fails() {
		t.Error("the check fails, but the member has a certificate")
	}
}
