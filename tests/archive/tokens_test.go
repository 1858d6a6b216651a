//go:build integration || long

package archive

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bench/process"
	"sluice/runtime/backup/archive/format"
	"sluice/tests/testkit"
	"sluice/tests/testkit/need"
)

// loginArchive is a member with authentication that archives to a directory.
type loginArchive struct {
	*world
	member *process.Daemon
	dir    string
}

func startLoginArchive(t *testing.T, program string) loginArchive {
	a := loginArchive{world: &world{T: t}, dir: t.TempDir()}
	a.cluster = testkit.StartCluster(t, testkit.Spec{
		Programs: []string{program}, Dir: testkit.ShortDir(t), Flags: []string{"--archive-url=" + a.dir},
	})
	a.member = a.cluster.Members[0]
	a.takeBase(a.member)
	a.addLeasesAndUsers()
	return a
}

// work alternates logins and writes, takes a base at a login, and stops the member after another login. It returns the
// random parts of the tokens, and the state.
func (a loginArchive) work() (secrets []string, state hash) {
	root := a.connect("root", a.member)
	login := func() {
		r, err := root.Authenticate(a.bounded(), "root", password)
		a.check(err)
		secret, _, _ := strings.Cut(r.Token, ".")
		secrets = append(secrets, secret)
	}
	for i := range 6 {
		a.check(errOf(root.Put(a.bounded(), fmt.Sprint("key", i), "archived value")))
		login()
		if i == 2 {
			a.takeBase(a.member)
		}
	}
	state = a.hashAt(root, 0)
	a.check(root.Close())
	a.check(a.member.Stop())
	return secrets, state
}

// content returns all that a reader of the archive can decode.
func (a loginArchive) content() (all []byte) {
	var decoder format.Decoder
	a.check(fs.WalkDir(os.DirFS(a.dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		object, err := os.ReadFile(filepath.Join(a.dir, name))
		if err != nil || len(object) == 0 {
			return err
		}
		content, err := decoder.Decode(name, object)
		all = append(all, content.Data...)
		return err
	}))
	return all
}

// wantState checks that program finds one sound timeline, which ends at the revision of state.
func (a loginArchive) wantState(program string, state hash) {
	a.Helper()
	timelines, err := filepath.Glob(filepath.Join(a.dir, "v1-*"))
	if err != nil || len(timelines) != 1 {
		a.Fatalf("the archive has the timelines %v: %v", timelines, err)
	}
	run := func(args ...string) string {
		out, err := exec.CommandContext(a.bounded(), program, args...).CombinedOutput()
		if err != nil {
			a.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("archive", "verify", a.dir)
	dir := a.TempDir()
	run("restore", a.dir, "--data-dir", dir, "--bump-revision=0")
	if got := a.hashOf(dir); got != state {
		a.Errorf("the restore has %+v, and the member had %+v", got, state)
	}
}

func TestArchiveHoldsNoToken(t *testing.T) {
	t.Parallel()
	a := startLoginArchive(t, testkit.Sluice(t))
	secrets, state := a.work()
	content := a.content()
	if !bytes.Contains(content, []byte("archived value")) {
		t.Fatal("the decoded archive lacks the values, so it proves nothing")
	}
	for _, secret := range secrets {
		if bytes.Contains(content, []byte(secret)) {
			t.Errorf("the archive has the token %s", secret)
		}
	}
	a.wantState(testkit.Sluice(t), state)
}

// Each program continues an archive that the other one has left after a login, and both restore the result.
func TestArchiveWithLoginsSurvivesUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	releases := need.Releases(t)
	release := releases[len(releases)-1]
	a := startLoginArchive(t, release)
	_, state := a.work()
	for _, program := range []string{testkit.Sluice(t), release, testkit.Sluice(t)} {
		a.member.Program = program
		testkit.Start(t, a.member)
		a.takeBase(a.member)
		_, state = a.work()
	}
	a.wantState(testkit.Sluice(t), state)
	a.wantState(release, state)
}
