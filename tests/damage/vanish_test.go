//go:build integration || long

package damage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"sluice/tests/testkit"
)

func TestMemberStopsWhenItLosesItsFiles(t *testing.T) {
	move := func(path string) error { return os.Rename(path, path+".moved") }
	replace := func(path string) error {
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path+".new", content, 0o600), os.Rename(path+".new", path))
	}
	for name, c := range map[string]struct {
		path   string
		damage func(path string) error
	}{
		"data directory moved":     {"", move},
		"member directory removed": {"member", os.RemoveAll},
		"log removed":              {"member/wal", os.RemoveAll},
		"segment replaced":         {firstSegment, replace},
		"segment truncated":        {firstSegment, func(path string) error { return os.Truncate(path, 100) }},
		"database removed":         {"member/snap/db", os.Remove},
		"database replaced":        {"member/snap/db", replace},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, f := startMember(t, testkit.Sluice(t))
			f.putKeys(t, d, 5)
			path := filepath.Join(d.Dir, c.path)
			must(t, c.damage(path))
			select {
			case <-d.Exited():
				wantLogRefusal(t, name, classifyExit(d), path, "while in use", "restore a backup")
			case <-time.After(30 * time.Second):
				t.Fatal("the member is still running")
			}
		})
	}
}

func TestMemberSurvivesReplacingItsOwnFiles(t *testing.T) {
	c, f := startThreeMembers(t, "--snapshot-count=20", "--snapshot-catchup-entries=1")
	other, d := c.Members[0], c.Members[2]
	must(t, d.Stop())
	f.putKeys(t, other, 500)
	must(t, d.Start(t.Context()))
	client := testkit.Connect(t, d)
	for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end); { // spans several file checks
		_, err := client.Defragment(t.Context(), d.Client)
		must(t, err)
		time.Sleep(5 * time.Millisecond)
	}
	testkit.AwaitLog(t, d, "incoming-leader-snapshot")
	if got, err := f.compare(t.Context(), d); err != nil || got.verdict != intact {
		t.Errorf("want all data after a snapshot install: %+v, %v\n%s", got, err, d.Log())
	}
}
