//go:build long

package browser

import (
	"testing"

	"sluice/tests/testkit"
)

func TestLoginFollowsARestartAndTheEndOfAuthentication(t *testing.T) {
	needBrowser(t)
	d := testkit.StartMember(t, "--bcrypt-cost=4")
	for _, args := range [][]string{{"user", "add", "root:p"}, {"user", "grant-role", "root", "root"}, {"auth", "enable"}} {
		_, err := testkit.Etcdctl(t.Context(), d, args...)
		testkit.Check(t, err)
	}
	b := open(t, d.Client+"/pipeline")
	mustAwait(t, b, `!byID("login").hidden`)
	submitLogin(t, b, "root", "p")
	mustAwait(t, b, loggedIn)
	eval[bool](t, b, `var saved = ""; URL.createObjectURL = (blob) => (blob.text().then((text) => { saved = text; }), "#"); true`)
	click(t, b, "#json-link")
	mustAwait(t, b, `saved.includes('"members"')`)

	testkit.Check(t, d.Stop())
	testkit.Check(t, d.Start(t.Context()))
	awaitText(t, b, "#login-error", `^The login has ended`)
	_, err := testkit.Etcdctl(t.Context(), d, "--user=root:p", "auth", "disable")
	testkit.Check(t, err)
	other := open(t, d.Client+"/pipeline")
	eval[bool](t, other, `byID("pause").click(); byID("login").hidden = false; byID("pause").click(), true`)
	submitLogin(t, other, "root", "p")
	awaitText(t, other, "#pulse", `^live$`)
	if got := eval[string](t, other, `byID("login-error").textContent`); got != "" {
		t.Errorf("without authentication, a login gives %q", got)
	}
	mustAwait(t, b, loggedIn) // without a login
}
