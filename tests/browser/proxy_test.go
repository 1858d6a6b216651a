package browser

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// behindPassword returns the page's URL behind nginx with auth_basic. The URL has the password, in place of a dialogue.
func behindPassword(t *testing.T, d *process.Daemon) string {
	t.Helper()
	users, port := filepath.Join(t.TempDir(), "users"), need.Port(t)
	write(t, users, "visitor:{PLAIN}secret\n")
	startNginx(t, d, port, "http_host", false, "auth_basic dashboards", "auth_basic_user_file "+users)
	return "http://visitor:secret@127.0.0.1:" + port + "/pipeline"
}

// behindCookie opens the page behind nginx, which requires the cookie that its /sso sets.
func behindCookie(t *testing.T, d *process.Daemon) *tab {
	t.Helper()
	port := need.Port(t)
	startNginx(t, d, port, "http_host", false, `set $visit "$uri,$cookie_session"`,
		`if ($visit !~ "^/sso,|,valid$") { return 401; } `+
			`location = /sso { add_header Set-Cookie session=valid; return 302 /pipeline; } absolute_redirect off`)
	return open(t, "http://127.0.0.1:"+port+"/sso")
}

func etcdctl(t *testing.T, d *process.Daemon, commands ...string) {
	t.Helper()
	for _, command := range commands {
		_, err := testkit.Etcdctl(t.Context(), d, strings.Fields(command)...)
		testkit.Check(t, err)
	}
}

func TestPageWorksBehindAProxyThatAuthenticates(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t, "--bcrypt-cost=4", "--monitor-role=mon")
	etcdctl(t, d, "put payroll/x v")
	address := behindPassword(t, d)
	password, cookie := open(t, address), behindCookie(t, d)
	for _, b := range []*tab{password, cookie} {
		awaitText(t, b, "#chart-marks", `became the leader`)
		b.view(t, "storage")
		awaitText(t, b, "#usage", `payroll/`)
		for _, fault := range b.faults() {
			t.Error(fault)
		}
	}

	eval[string](t, cookie, `document.cookie = "session=expired"`)
	awaitText(t, cookie, "#findings", `a proxy asks for a login`)
	check(t, cookie, "the proxy's refusal shows no login form", `byID("login").hidden`)
	testkit.Check(t, chromedp.Run(cookie.ctx, chromedp.Navigate(cookie.url.String())))

	etcdctl(t, d, "user add root:p", "user grant-role root root", "user add mon:p", "role add mon",
		"user grant-role mon mon", "auth enable")
	awaitText(t, password, "#login-error", `^A login cannot pass a proxy that asks for a password`)
	mustAwait(t, cookie, `!byID("login").hidden`)
	submitLogin(t, cookie, "mon", "p")
	mustAwait(t, cookie, loggedIn)
	cookie.faults()
	cookie.view(t, "storage")
	awaitText(t, cookie, "#usage-note", `Key names need the root role`)
	check(t, cookie, "no refusal of a route for root opens the browser's password dialogue",
		`!performance.getEntriesByType("resource").some((r) => r.name.endsWith("admin/usage"))`)
}
