//go:build integration || long

package tune

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

func TestRulesAreEditedOneAtATime(t *testing.T) {
	c := startWith(t, func(*process.Daemon, string) {})
	load(t, c.Members[0]) // writes key0 to key7
	all := func(args ...string) []string { return append(args, "--cluster", "--endpoint", c.Members[0].Client) }
	const user, rate = "user=alice:weight=300", "prefix=key:bytes-per-second=1MiB"
	expect(t, all("admission-shares="+user+","+rate), 0, "m2: ok: admission-shares=(below) m3: ok",
		"(below) "+user+" "+rate+" m1 m2 m3: a restart sets admission-shares to none")
	mustRun(t, "--data-dir", c.Members[2].Dir, "--set-rule", "user=only-m3:weight=1")

	expect(t, all("--set-rule", "prefix=key:keys-max=9", "--set-rule", "prefix=/jobs/*:keys-max=1"), 0,
		"The quota on key covers 8 keys", "/jobs/* covers no keys", "warning: admission-shares: the name in rule 3")
	expect(t, all("--remove-rule", "user=only-m3"), 0, "m3: removed the rule user=only-m3:weight=1")
	expect(t, all("--save", "--remove-rule", "prefix=/jobs/*"), 0, "m1 m2 m3: removed the rule prefix=/jobs/*", "Saved")
	for says, args := range map[string][]string{
		`no rule for "prefix=ke"`:      {"--remove-rule", "prefix=ke", "--remove-rule", "user=alice"},
		`unknown option "key-max"`:     {"--set-rule", "prefix=key:key-max=1", "--remove-rule", "user=alice"},
		"separate options with commas": {"admission-shares=prefix=key:keys-max=3:bytes-max=1"},
	} {
		expect(t, all(args...), 1, says, "no settings were changed")
	}
	expect(t, all("prefix=key:keys-max=1"), 2, "put --set-rule")
	wantEverywhere(t, c, rulesSetting, user+";"+rate+",keys-max=9")
	if out := mustRun(t, all("--rules")...); !strings.Contains(out, "\n    "+user+"\n    "+rate+",keys-max=9\n") {
		t.Errorf("the rules are not listed one to a line:\n%s", out)
	}
	expect(t, []string{"--data-dir", c.Members[0].Dir, "admission-shares=" + rate}, 0, "removed the rule "+user)
}

func TestAnEditDoesNotOverwriteAConcurrentOne(t *testing.T) {
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	client, err := NewClient(Target{DataDir: d.Dir})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	m, o := &Member{route: client.conn.Entry[0]}, &options{changes: map[string]string{}}
	o.setRules = []string{"user=a:weight=1"}
	before, errList := m.List(t.Context())
	p, errPlan := o.newPlan(before)
	if err := errors.Join(errList, errPlan); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "--data-dir", d.Dir, "--set-rule", "user=b:weight=1")
	if err := o.execute(t.Context(), m, p, new(result)); err == nil || !strings.Contains(err.Error(), "try again") {
		t.Errorf("the outdated edit returned %v", err)
	}
}

// wantForgetRefusedOverURL uses the client URL, as sluice tune does for a member on another machine.
func wantForgetRefusedOverURL(t *testing.T, url string) {
	t.Helper()
	client, err := NewClient(Target{Endpoints: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	o := &options{forget: true, names: []string{"mailbox-watch"}, changes: map[string]string{}}
	results, err := o.apply(t.Context(), []*Member{{route: client.conn.Entry[0], auth: true}})
	if err == nil {
		err = results[0].err
	}
	if err == nil || !strings.Contains(err.Error(), "over the socket") {
		t.Errorf("--forget over a client URL returned %v", err)
	}
}

func TestASavedValueIsShownAndCanBeForgotten(t *testing.T) {
	c := startWith(t, func(d *process.Daemon, _ string) { d.Extra = append(d.Extra, "--mailbox-watch=64") })
	d := c.Members[0]
	all := func(args ...string) []string { return append(args, "--cluster", "--endpoint", d.Client) }
	const left = "a restart sets mailbox-watch to the saved value, 1;"
	expect(t, all("--save", "mailbox-watch=1"), 0, "mailbox-watch is saved. The configuration still says 64")
	expect(t, all("mailbox-watch=default", "mailbox-apply=3"), 0, "m1 m2 m3: "+left)
	expect(t, all(), 0, left, "a restart sets mailbox-apply to 8 (default)")
	expect(t, []string{"--data-dir", d.Dir}, 0, left)
	wantForgetRefusedOverURL(t, d.Client)
	expect(t, all("--forget", "mailbox-watch"), 0, "m1 m2 m3: a restart sets mailbox-watch to 64 (flag)")
	wantEverywhere(t, c, "mailbox-watch", "1024")

	d.Kill()
	edited := `{"admission-shares": "prefix=a:key-max=1;prefix=b:keys-max=1"}`
	other := c.Members[1]
	other.Kill()
	err := os.WriteFile(filepath.Join(other.Dir, "member", "sluice-settings.json"), []byte(edited), 0o600)
	if err := errors.Join(err, other.Start(t.Context()), d.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	expect(t, []string{"--data-dir", d.Dir, "mailbox-watch"}, 0, "mailbox-watch 64")
	expect(t, []string{"--data-dir", other.Dir, "--rules"}, 0, "saved prefix=b:keys-max=1")
	if metrics, err := other.Scrape(t.Context()); err != nil || metrics["sluice_ignored_settings"] != 1 {
		t.Errorf("the unusable rule is not reported: %v", err)
	}
}
