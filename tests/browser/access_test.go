package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

// run runs a command as a user would paste it.
func run(t *testing.T, command string) string {
	t.Helper()
	bin := t.TempDir()
	testkit.Check(t, os.Symlink(testkit.Sluice(t), filepath.Join(bin, "sluice")))
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Env = append(os.Environ(), "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

func submitLogin(t *testing.T, b *tab, user, password string) {
	t.Helper()
	eval[bool](t, b, fmt.Sprintf(`byID("user").value = %q; byID("password").value = %q;
		byID("login-form").requestSubmit(), true`, user, password))
}

const loggedIn = `!byID("main").hidden && byID("login").hidden`

// openWithCertificate opens a page in a browser that has imported a CA and a client certificate, as Production says.
func openWithCertificate(t *testing.T, address string, ca, own *pki.Identity) *tab {
	t.Helper()
	if _, err := exec.LookPath("pk12util"); err != nil {
		need.SkipMissing(t, err)
	}
	home := t.TempDir()
	for name, content := range map[string][]byte{"ca.crt": ca.CertPEM, "own.crt": own.CertPEM, "own.key": own.KeyPEM} {
		write(t, filepath.Join(home, name), string(content))
	}
	run(t, "cd "+home+` && mkdir -p .pki/nssdb profile/Default && certutil -N -d sql:.pki/nssdb --empty-password &&
		certutil -A -d sql:.pki/nssdb -n ca -t C,, -i ca.crt &&
		openssl pkcs12 -export -in own.crt -inkey own.key -out own.p12 -passout pass: &&
		pk12util -d sql:.pki/nssdb -i own.p12 -W ''`)
	// This stands for the user's choice in the browser's dialogue.
	write(t, filepath.Join(home, "profile", "Default", "Preferences"), `{"profile": {"content_settings": {"exceptions":
		{"auto_select_certificate": {"*,*": {"setting": {"filters": [{}]}}}}}}}`)
	return open(t, address, chromedp.Env("HOME="+home), chromedp.UserDataDir(filepath.Join(home, "profile")))
}

func TestClientCertificateOpensThePageByItsUsersRole(t *testing.T) {
	needBrowser(t)
	ca := pki.NewCA(t, "ca")
	flags := append(testkit.TLSFlags(t, "--", ca, ca.Issue(t, "member")), "--client-cert-auth", "--monitor-role=monitor")
	d := testkit.Member(t, testkit.Sluice(t), flags...)
	d.Client, d.TLS = strings.Replace(d.Client, "http:", "https:", 1), ca.Issue(t, "root").TLS(ca)
	testkit.Start(t, d)
	client, ctx := testkit.Connect(t, d), t.Context()
	for _, name := range []string{"root", "monitor", "app"} {
		_, errUser := client.UserAdd(ctx, name, "unused")
		_, errRole := client.RoleAdd(ctx, name)
		_, errGrant := client.UserGrantRole(ctx, name, name)
		testkit.Check(t, errors.Join(errUser, errRole, errGrant))
	}
	_, err := client.AuthEnable(ctx)
	testkit.Check(t, err)
	t.Cleanup(every(50*time.Millisecond, func(ctx context.Context) { _, _ = client.Put(ctx, "secret/k", "v") }))

	b := openWithCertificate(t, d.Client+"/pipeline#requests", ca, ca.Issue(t, "root"))
	awaitText(t, b, "#clients", `root[^]*secret/`)
	for _, fault := range b.faults() {
		t.Error(fault)
	}
	b = openWithCertificate(t, d.Client+"/pipeline#requests", ca, ca.Issue(t, "monitor"))
	awaitText(t, b, "#clients-note", `Key prefixes need the root role`)
	b.view(t, "overview")
	awaitText(t, b, "#chart-marks", `became the leader`)
	if eval[bool](t, b, `/secret/.test(byID("main").textContent)`) {
		t.Error("the monitor role sees a key")
	}
	b = openWithCertificate(t, d.Client+"/pipeline", ca, ca.Issue(t, "app"))
	awaitText(t, b, "#login-error", `names a user without the root role`)
}

func TestPageShowsAClusterWithAnEtcdMember(t *testing.T) {
	needBrowser(t)
	c := cluster(t, func(c *process.Cluster) { c.Members[2].Program = need.Oracle(t).Etcd })
	load(t, c)
	b := open(t, c.Members[0].Client+"/pipeline")
	awaitText(t, b, "#health", `m3\s+etcd-3\.7`)
	awaitText(t, b, "#steps-note", `Calls to m3 are not counted`)
	awaitText(t, b, "#history-note", `^No history from m3`)
	b.view(t, "pipeline")
	awaitText(t, b, "th[data-member=m3]", `NOT A SLUICE MEMBER`)
	b.view(t, "requests")
	awaitText(t, b, "#clients", `load/`)
	awaitText(t, b, "#clients-note", `clients of m3 are not counted`)
	for _, fault := range b.faults() {
		t.Error(fault)
	}
}

func TestEndOfALoginClearsWhatItFetched(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t, "--bcrypt-cost=4", "--monitor-role=mon")
	etcdctl(t, d, "put /payroll/x v", "user add root:p", "user grant-role root root", "user add mon:p", "role add mon",
		"user grant-role mon mon", "auth enable")
	b := open(t, d.Client+"/pipeline#storage")
	mustAwait(t, b, `!byID("login").hidden`)
	submitLogin(t, b, "root", "p")
	awaitText(t, b, "#usage", `payroll`)

	testkit.Check(t, d.Stop())
	testkit.Check(t, d.Start(t.Context()))
	awaitText(t, b, "#login-error", `^The login has ended`)
	submitLogin(t, b, "mon", "p")
	awaitText(t, b, "#usage-note", `Key names need the root role`)
	if eval[bool](t, b, `/payroll/.test(byID("main").textContent)`) {
		t.Error("the monitor role sees a key that root has fetched")
	}
}
