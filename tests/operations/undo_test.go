//go:build long

package operations

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/pki"
)

func TestHistoryListsChangesAndEndsByItself(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		want := func(text string, args ...string) {
			u.Helper()
			if got := u.run(0, "history", args...); got != text {
				u.Errorf("sluice history %q printed\n%swant\n%s", args, got, text)
			}
		}
		want("No changes up to revision 1.\n", "--prefix", "")
		u.put("/a/old", "kept")
		u.put("/a/k", "1")
		u.put("/a/k", "two words")
		deleted := u.deletePrefix("/a/k")
		u.put("/a/\xff\x1b", "\x00")
		u.put("/b", "the newest revision is not in the prefix")

		const header, end = "REVISION CHANGE KEY VALUE\n", "No further changes up to revision 7.\n"
		const deletion, binary = "5 delete /a/k -\n", `6 create "/a/\xff\x1b" "\x00"` + "\n"
		want(header+"3 create /a/k \"1\"\n4 update /a/k \"two words\"\n"+deletion+end, "/a/k")
		want(header+binary+end, `"/a/\xff\x1b"`)
		want(header+deletion+binary+end, "--prefix", "/a/", "--from-revision", deleted)
		want("No changes up to revision 7.\n", "/a/never")
		u.wantText(u.run(1, "history", "/b", "--from-revision=8"), "revision 8 is in the future")

		u.compact(deleted)
		want("History before revision 5 is compacted.\n"+header+"2 kept /a/old \"kept\"\n"+deletion+binary+end,
			"--prefix", "/a/")
		want(`{"revision":5,"change":"compacted"}`+"\n"+
			`{"revision":2,"change":"kept","key":"L2Evb2xk","value":"a2VwdA=="}`+"\n", "/a/old", "-o", "json")

		// etcd sends a long history in several responses.
		u.fill("/long/", 1100, 1, strings.Repeat("v", 3000))
		u.deletePrefix("/long/")
		out := u.run(0, "history", "--prefix", "/long/")
		if creates, deletes := strings.Count(out, " create "), strings.Count(out, " delete "); creates != 1100 ||
			deletes != 1100 {
			u.Errorf("a long history has %d creations and %d deletions, want 1100 of each", creates, deletes)
		}
	})
}

func TestRevertLeavesKeysThatChangeMeanwhile(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		lease := u.lease()
		u.fillBeyondAPipe("/a/")
		target := u.put("/a/leased", "old", clientv3.WithLease(lease))
		want := u.state()
		u.deletePrefix("/a/")
		u.put("/a/0001", "edited")
		u.put("/a/created", "new")

		resume := u.pauseBeforeWriting("--prefix=/a/", "--to-revision", target)
		for _, key := range []string{"/a/0500", "/a/created"} {
			u.put(key, "meanwhile")
			want[key] = "meanwhile"
		}
		u.deletePrefix("/a/0001")
		u.put("/a/0002", want["/a/0002"])
		check(u.T, errOf(u.client.Revoke(bounded(u.T), lease)))
		u.compact(u.do())
		u.wantText(resume(3), "Left /a/0001: it changed meanwhile", "Left /a/0500: it changed meanwhile",
			"Left /a/created: it changed meanwhile", "Left /a/leased: its lease has expired", "Reverted 998 of 1002")
		delete(want, "/a/0001")
		delete(want, "/a/leased")
		u.wantState(want)
	})
}

func TestRevertLeavesKeysThatChangedSinceThePreview(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		target := u.fill("/a/", 2, 2, "old")
		preview := u.deletePrefix("/a/")
		u.put("/a/0001", "later")
		u.put("/a/created", "later")
		cmd := u.command("revert", "--prefix=/a/", "--to-revision", target, "--unchanged-since", preview,
			"--apply", "-o=json")
		out, err := cmd.Output()
		var report struct {
			Changes []struct {
				Key     []byte
				Outcome string
			}
		}
		check(u.T, json.Unmarshal(out, &report))
		got := fmt.Sprintf("%s", report.Changes)
		if got != "[{/a/0000 reverted} {/a/0001 changed-meanwhile}]" || cmd.ProcessState.ExitCode() != 3 {
			u.Errorf("got %s and %v", got, err)
		}
		u.wantState(map[string]string{"/a/0000": "old", "/a/0001": "later", "/a/created": "later"})
	})
}

func TestRevertStaysWithinTheServersLimits(t *testing.T) {
	for name, c := range map[string]struct {
		flags            []string
		keys, valueBytes int
	}{
		"default operations": {nil, 300, 1},
		"default size":       {nil, 5, 700_000},
		"one operation":      {[]string{"--max-txn-ops=1"}, 20, 1},
		"small requests":     {[]string{"--max-request-bytes=20000"}, 130, 9000}, // gRPC's own limit refuses the first
	} {
		t.Run(name, func(t *testing.T) {
			onSluiceAndEtcd(t, c.flags, func(u undoTest) {
				target := u.fill("/a/", c.keys, 1, strings.Repeat("v", c.valueBytes))
				want := u.state()
				u.deletePrefix("/a/")
				u.run(0, "revert", "--prefix=/a/", "--to-revision", target, "--apply")
				u.wantState(want)
			})
		})
	}
}

func TestRevertReportsAKeyThatIsTooLargeToGuard(t *testing.T) {
	onSluiceAndEtcd(t, []string{"--max-request-bytes=2000"}, func(u undoTest) {
		long := "/a/" + strings.Repeat("k", 1200) // the guard repeats the key
		u.put(long, "old")
		target := u.put("/a/short", "old")
		u.deletePrefix("/a/")
		u.wantText(u.run(3, "revert", "--prefix=/a/", "--to-revision", target, "--apply"), long+": it is too large")
		u.wantState(map[string]string{"/a/short": "old"})
	})
}

func TestInterruptedRevertCanBeRepeated(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		const keys = 1000
		target := u.fill("/a/", keys, 100, strings.Repeat("v", 1000))
		want := u.state()
		// startStalled returns when a revert has written some keys, and cannot write the rest.
		startStalled := func(otherEndpoints string) (_ *exec.Cmd, stderr *bytes.Buffer, disconnect func()) {
			proxy, stalled, disconnect := u.stallingProxy(400_000)
			cmd := u.command("revert", "--prefix=/a/", "--to-revision", target, "--apply", "--endpoint", proxy+otherEndpoints)
			stderr = new(bytes.Buffer)
			cmd.Stderr = stderr
			check(u.T, cmd.Start())
			select {
			case <-stalled:
			case <-time.After(waitTimeout):
			}
			if n := len(u.state()); n == 0 || n == keys {
				u.Fatalf("%d keys were written before the stall", n)
			}
			return cmd, stderr, disconnect
		}
		for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
			base := u.deletePrefix("/a/")
			cmd, stderr, _ := startStalled("")
			check(u.T, cmd.Process.Signal(signal))
			if cmd.Wait() == nil {
				u.Fatal("an interrupted revert succeeded")
			}
			args := []string{"--prefix=/a/", "--to-revision", target, "--apply"}
			if signal == os.Interrupt {
				u.wantText(stderr.String(), "interrupted", "--unchanged-since "+base)
				args = append(args, "--unchanged-since", base)
			}
			u.run(0, "revert", args...)
			u.wantState(want)
			rewritten, err := u.client.Txn(bounded(u.T)).
				If(clientv3.Compare(clientv3.Version("/a/").WithPrefix(), "=", 1)).Commit()
			check(u.T, err)
			if !rewritten.Succeeded {
				u.Error("the second run wrote keys that the first had reverted")
			}
		}

		u.deletePrefix("/a/")
		cmd, stderr, disconnect := startStalled("," + u.member.Client)
		disconnect()
		if err := cmd.Wait(); err != nil {
			u.Fatalf("the revert did not go on at the second endpoint: %v: %s", err, stderr)
		}
		u.wantState(want)
	})
}

func TestRevertNeedsABackupForACompactedRevision(t *testing.T) {
	onSluiceAndEtcd(t, nil, func(u undoTest) {
		u.put("/a/first", "compacted")
		older := u.fill("/a/", 30, 10, strings.Repeat("o", 50_000))
		u.compact(older)
		wantOlder := u.state()
		u.put("/a/leased", "v", clientv3.WithLease(u.lease()))
		newest := u.put("/a/\xff", "v")
		wantNewest := u.state()
		backup := saveSnapshot(u.T, u.client)
		u.deletePrefix("/a/")
		u.compact(u.put("/a/created", "v"))
		revision := u.do()

		content, err := os.ReadFile(backup)
		check(u.T, err)
		content[len(content)/2] ^= 1
		damaged := filepath.Join(u.TempDir(), "damaged.db")
		check(u.T, os.WriteFile(damaged, content, 0o600))
		for message, args := range map[string][]string{
			"has been compacted; use --from":           {"--to-revision", newest},
			"revision 1000 is in the future":           {"--to-revision=1000"},
			"revision 999 is in the future":            {"--from", backup, "--unchanged-since=999"},
			"has revisions " + older + " to " + newest: {"--from", backup, "--to-revision=2"},
			" to " + newest + ", but not " + revision:  {"--from", backup, "--to-revision", revision},
			"is damaged":   {"--from", damaged},
			"no such file": {"--from", backup + ".missing"},
		} {
			u.wantText(u.run(1, "revert", append(args, "--prefix=/a/", "--apply")...), message)
		}
		if now := u.do(); now != revision {
			u.Fatalf("a refused revert moved the revision from %s to %s", revision, now)
		}

		u.wantText(u.run(0, "revert", "--prefix=/a/", "--from", backup, "--apply"), "keys to revision "+newest+".")
		u.wantState(wantNewest)
		u.run(0, "revert", "--prefix=/a/", "--from", backup, "--to-revision", older, "--apply")
		u.wantState(wantOlder)
	})
}

func TestUndoUsesTLSAndTheUsersPermissions(t *testing.T) {
	t.Parallel()
	ca := pki.NewCA(t, "ca")
	files := newSecrets(t, inPlace, ca, ca.Issue(t, "stranger"))
	for name, program := range map[string]string{"sluice": testkit.Sluice(t), "etcd": need.Oracle(t).Etcd} {
		t.Run(name, func(t *testing.T) {
			d := newCluster(t, program).Members[0]
			d.Client, d.TLS = https(d.Client), ca.Issue(t, "root").TLS(ca)
			d.Extra = slices.Concat(d.Extra, files.flags("--"), []string{"--client-cert-auth"})
			startDaemon(t, d)
			enableAuth(t, d)
			u := undoTest{t, d, connect(t, "root", d)}
			target := u.put("b/key", "old")
			login, err := u.client.Authenticate(bounded(t), "app", password)
			check(t, err)

			secure := []string{"--cacert", files.path("ca"), "--cert", files.path("cert"), "--key", files.path("key")}
			run := func(code int, verb string, args ...string) string {
				t.Helper()
				return u.run(code, verb, slices.Concat(secure, args)...)
			}
			for _, credentials := range []string{"--user=app:" + password, "--token=" + login.Token} {
				u.deletePrefix("b/")
				u.wantText(run(0, "history", "b/key", credentials), "delete b/key")
				run(0, "revert", "--prefix=b/", "--to-revision", target, "--apply", credentials)
				u.wantState(map[string]string{"b/key": "old"})
			}
			for _, command := range [][]string{{"history"}, {"revert", "--to-revision=1", "--apply"}} {
				refused := func(message string, args ...string) {
					t.Helper()
					u.wantText(run(1, command[0], slices.Concat(command[1:], args)...), message)
				}
				refused("permission denied", "--prefix=b/")
				refused("permission denied", "--prefix=x/", "--user=app:"+password)
				refused("authentication failed", "--prefix=b/", "--user=app:wrong")
				refused("unknown authority", "--prefix=b/", "--user=app:"+password, "--cacert=")
			}
			u.wantState(map[string]string{"b/key": "old"})

			target = u.fillBeyondAPipe("c/")
			want := u.state()
			u.deletePrefix("c/")
			resume := u.pauseBeforeWriting(append(secure, "--prefix=c/", "--to-revision", target, "--user=app:"+password)...)
			check(t, errOf(u.client.UserChangePassword(bounded(t), "app", password))) // ends the command's token
			resume(0)
			u.wantState(want)
		})
	}
}

func TestUndoFindsAMemberByItsDataDirectory(t *testing.T) {
	t.Parallel()
	d := startCluster(t, testkit.Sluice(t)).Members[0]
	u := undoTest{t, d, connect(t, "", d)}
	u.put("k", "v")
	u.wantText(u.run(0, "history", "k", "--endpoint=", "--data-dir", d.Dir, "--user=not:needed"), `create k "v"`)

	// This member advertises a URL that leads to another cluster, as the default can.
	other := newCluster(t, testkit.Sluice(t)).Members[0]
	other.Extra = append(other.Extra, "--advertise-client-urls="+d.Client)
	startDaemon(t, other)
	u.wantText(u.run(1, "revert", "--prefix=k", "--to-revision=1", "--apply", "--endpoint=", "--data-dir", other.Dir),
		"another server responds")
	u.wantState(map[string]string{"k": "v"})
}
