//go:build long

package browser

import (
	"fmt"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// A limit that holds requests is listed among the gates, and the advice has the command that raises it.
func TestAdviceNamesATightLimit(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	c := cluster(t, func(c *process.Cluster) {
		for _, d := range c.Members {
			d.Extra = append(d.Extra, "--flight-bytes=1")
		}
	})
	for range 3 { // the limit applies only while several clients write
		load(t, c)
	}
	b := open(t, c.Members[0].Client+"/pipeline")
	b.view(t, "pipeline")
	mustAwait(t, b, `/flight-bytes=1\b/.test(document.querySelector("#gates").innerText)`)
	b.view(t, "overview")
	mustAwait(t, b, `/^sluice tune .* flight-bytes=512KiB$/.test(document.querySelector("#advice-command").innerText)`)
	awaitText(t, b, "#advice-undo", `sluice tune .* flight-bytes=1$`)
	b.as(t, look{"pipeline-advice-phone", 390, 844, true, "light"})
	for _, fault := range b.faults() {
		t.Error(fault)
	}
}

// While authentication is on the page shows nothing before root has logged in on it.
func TestLogin(t *testing.T) {
	if _, err := browser(); err != nil {
		need.SkipMissing(t, err)
	}
	metrics := "http://" + need.Address(t)
	d := testkit.StartMember(t, "--listen-metrics-urls="+metrics)
	cli, err := d.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer cli.Close()
	for _, user := range []string{"root", "alice"} {
		if _, err := cli.UserAdd(t.Context(), user, "pass-"+user); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := cli.UserGrantRole(t.Context(), "root", "root"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.AuthEnable(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := open(t, d.Client+"/pipeline")
	mustAwait(t, b, `!document.querySelector("#login").hidden && document.querySelector("main").hidden`)
	logIn := func(user, password string) {
		eval[bool](t, b, fmt.Sprintf(`(document.querySelector("#user").value = %q, document.querySelector("#password").value = %q, document.querySelector("#login-form").requestSubmit(), true)`, user, password))
	}
	logIn("root", "wrong")
	mustAwait(t, b, `document.querySelector("#login-error").innerText !== ""`)
	logIn("alice", "pass-alice")
	mustAwait(t, b, `/not have the root role/.test(document.querySelector("#login-error").innerText)`)
	b.picture(t, "pipeline-login")
	logIn("root", "pass-root")
	mustAwait(t, b, `!document.querySelector("main").hidden && document.querySelector("#login").hidden`)
	mustAwait(t, b, `document.querySelectorAll("#stages thead th[data-member]").length === 1`)
	mustAwait(t, b, `/store is empty/.test(document.querySelector("#usage").innerText)`)
	if stored := eval[int](t, b, `localStorage.length + sessionStorage.length + document.cookie.length`); stored != 0 {
		t.Error("the token was stored beyond the page's memory")
	}
	for _, fault := range b.faults() {
		if !strings.HasPrefix(fault, "401 for ") && !strings.HasPrefix(fault, "400 for ") {
			t.Error(fault)
		}
	}
	b = open(t, metrics+"/pipeline")
	mustAwait(t, b, `document.querySelector("#login-form").hidden && /on a client URL/.test(document.body.innerText)`)
}
