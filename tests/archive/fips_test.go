//go:build long

package archive

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"sluice/stages/apply/members"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

const fipsOnly = "GODEBUG=fips140=only"

// inFIPSMode runs the program, and checks whether it succeeds and what it prints. env comes last in its environment.
func (w *world) inFIPSMode(succeeds bool, want, line string, env ...string) {
	w.Helper()
	cmd := exec.CommandContext(w.bounded(), testkit.Sluice(w), strings.Fields(line)...)
	cmd.Dir, cmd.Env = w.TempDir(), slices.Concat(w.s3.Env(), []string{fipsOnly, "SLUICE_DEFAULT_ENDPOINT="}, env)
	out, err := cmd.CombinedOutput()
	if (err == nil) != succeeds || !strings.Contains(string(out), want) || strings.Contains(string(out), "panic") {
		w.Errorf("sluice %s: %v, want %q in:\n%s", line, err, want, out)
	}
}

func (w *world) file(content []byte) string {
	path := filepath.Join(w.TempDir(), "file")
	w.check(os.WriteFile(path, content, 0o600))
	return path
}

func (w *world) rsaKeyFile(bits int) string {
	key, err := rsa.GenerateKey(rand.Reader, bits)
	w.check(err)
	return w.file(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

func TestFIPSModeWorksOrRefusesClearly(t *testing.T) {
	w := newWorld(t)
	ca, backups, endpoint := pki.NewCA(t, "ca"), t.TempDir(), " --archive-endpoint="+w.s3.Endpoint
	flags := append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--archive-url="+archiveURL, endpoint[1:],
		"--auth-token=jwt,sign-method=PS256,priv-key="+w.rsaKeyFile(2048), "--strict-reconfig-check=false",
		"--backup-dir="+backups, "--backup-interval=2s")
	c := w.newCluster(slices.Repeat([]string{testkit.Sluice(t)}, 3), flags...)
	w.cluster = c
	c.SetEnv(append(w.s3.Env(), fipsOnly))
	c.SecurePeers() // with generated certificates
	user := ca.Issue(t, "")
	var ids []uint64 // as computed outside FIPS mode
	for _, d := range c.Members {
		d.Client, d.TLS = strings.Replace(d.Client, "http:", "https:", 1), user.TLS(ca)
		ids = append(ids, members.MemberID([]string{d.Peer}, "etcd-cluster"))
	}
	w.check(c.Start(t.Context()))
	first := c.Members[0]
	client := testkit.Connect(t, first)
	put, err := client.Put(w.bounded(), "k", "v")
	w.check(err)
	if h := put.Header; h.MemberId != ids[0] || h.ClusterId != members.ClusterID(ids) {
		t.Errorf("the header is %v, want the IDs that follow from %v", h, ids)
	}
	w.awaitArchived(put.Header.Revision)
	w.eventually(func(ctx context.Context) error {
		return errOf(client.MemberAddAsLearner(ctx, []string{"https://" + need.Address(t)}))
	})

	dialer := websocket.Dialer{TLSClientConfig: user.TLS(ca)}
	dialer.TLSClientConfig.NextProtos = nil
	socket, response, err := dialer.DialContext(w.bounded(), "wss"+first.Client[len("https"):]+"/v3/watch", nil)
	w.check(err)
	w.check(response.Body.Close())
	w.check(socket.Close())

	w.check(errOf(client.UserAdd(w.bounded(), "root", password)))
	w.check(errOf(client.UserGrantRole(w.bounded(), "root", "root")))
	w.check(errOf(client.AuthEnable(w.bounded())))
	at := fmt.Sprintf(" --timeout 1m --user root:%s --endpoints %s --cacert %s --cert %s --key %s",
		password, first.Client, w.file(ca.CertPEM), w.file(user.CertPEM), w.file(user.KeyPEM))
	w.inFIPSMode(true, "create", "history k"+at)
	w.inFIPSMode(true, "mailbox-watch", "tune mailbox-watch=7"+at)
	w.inFIPSMode(true, members.Hex(put.Header.ClusterId), "archive list "+archiveURL+endpoint)
	w.inFIPSMode(true, "", "archive verify "+archiveURL+endpoint)
	w.inFIPSMode(true, "", "restore --data-dir new "+archiveURL+endpoint)
	w.eventually(func(context.Context) error {
		found, _ := filepath.Glob(filepath.Join(backups, "*.db"))
		if len(found) == 0 {
			return os.ErrNotExist
		}
		w.inFIPSMode(true, "", "restore --data-dir new "+found[0])
		return nil
	})
	c.Kill()
	w.inFIPSMode(true, "", "doctor --data-dir "+first.Dir)

	recipient := w.encrypt()
	for _, line := range []string{
		"--check-config --archive-url " + backups + " " + recipient,
		"archive verify " + archiveURL + endpoint + " " + w.identity[0],
		"--check-config --auth-token jwt,sign-method=HS256,priv-key=" + w.file([]byte("short")),
		"--check-config --auth-token jwt,sign-method=RS256,priv-key=" + w.rsaKeyFile(1024),
		"--check-config --cipher-suites TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
	} {
		w.inFIPSMode(false, "FIPS mode", line)
	}
	w.inFIPSMode(false, "FIPS mode", "archive list "+archiveURL+endpoint, "AWS_SECRET_ACCESS_KEY=short")
}
