package fence

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/workers/worker"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

var testPeers = []Peer{{ID: 3, URLs: []string{"http://127.0.0.1:3"}}}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns the fence of member 2 in cluster 1, and what it has published.
func open(t *testing.T, dir string, existing bool) (*Fence, *bool) {
	t.Helper()
	published := new(bool)
	f, err := Open(worker.Env{ID: 2, Log: zap.NewNop(), Election: time.Second}, Config{
		SnapDir: dir, ClusterID: 1, Existing: existing,
		Peers: func() []Peer { return testPeers }, Publish: func(fenced bool) { *published = fenced },
	})
	check(t, err)
	return f, published
}

func TestMarkerFormat(t *testing.T) {
	const stored = `{"version": 1, "reason": "data differs", "detail": "slice 4", "time": "2026-01-02T03:04:05Z",
		"clusterID": 18446744073709551615, "memberID": 2, "peers": [{"id": 3, "urls": ["http://127.0.0.1:3"]}],
		"addedLater": true}`
	want := Marker{
		Version: 1, Reason: DataDiffers, Detail: "slice 4", Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		ClusterID: 1<<64 - 1, MemberID: 2, Peers: testPeers,
	}
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "fence"), []byte(stored), 0o600))
	for range 2 {
		got, fenced := Read(dir)
		if !fenced || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %#v, %t", got, fenced)
		}
		check(t, Write(dir, got))
	}
}

func TestUnreadableMarkerFences(t *testing.T) {
	file := func(content string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(content), 0o600) }
	}
	for name, create := range map[string]func(path string) error{
		"empty":         file(""),
		"truncated":     file(`{"version": 1, "rea`),
		"no reason":     file(`{"version": 1}`),
		"newer version": file(`{"version": 2, "reason": "data differs", "memberID": 9}`),
		"too large":     file(`{"version": 1, "reason": "` + strings.Repeat("x", markerBytesMax) + `"}`),
		"directory":     func(path string) error { return os.Mkdir(path, 0o700) },
		"dangling link": func(path string) error { return os.Symlink("missing", path) },
	} {
		dir := t.TempDir()
		check(t, create(Path(dir)))
		f, _ := open(t, dir, true)
		check(t, f.save())
		if m, _ := Read(dir); !f.Fenced() || m.Reason != Unreadable || !strings.Contains(m.Detail, Path(dir)) {
			t.Errorf("%s: fenced is %t, marker is %v", name, f.Fenced(), m)
		}
	}
}

func TestFenceSurvivesRestartUntilLifted(t *testing.T) {
	dir := t.TempDir()
	f, _ := open(t, dir, true)
	changed := f.Changed()
	f.Raise(DataDiffers, "slice 4")
	<-changed

	f, published := open(t, dir, true)
	m, _ := f.Marker()
	if !errors.Is(f.Err(), ErrFenced) || !*published || m.String() != "data differs: slice 4" || m.Time.IsZero() ||
		m.ClusterID != 1 || m.MemberID != 2 || !reflect.DeepEqual(m.Peers, testPeers) {
		t.Fatalf("after a restart: %v, published %t, marker %#v", f.Err(), *published, m)
	}
	changed = f.Changed()
	check(t, f.Lift("a pass agreed"))
	<-changed
	if files, err := os.ReadDir(dir); f.Err() != nil || *published || len(files) > 0 || err != nil {
		t.Errorf("after Lift: %v, published %t, files %v, %v", f.Err(), *published, files, err)
	}
}

func TestFenceHoldsWhileMarkerCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		obstacle := Path(dir) + ".new"
		check(t, os.Mkdir(obstacle, 0o700))
		f, published := open(t, dir, true)
		go func() { _ = f.Run(t.Context()) }()
		f.Raise(DataDiffers, "")
		if m, _ := Read(dir); !f.Fenced() || !*published || m.Reason != Unreadable {
			t.Fatalf("fenced %t, published %t, marker %v", f.Fenced(), *published, m)
		}
		check(t, os.Remove(obstacle))
		wait.Advance(1500 * time.Millisecond)
		if m, _ := Read(dir); m.Reason != DataDiffers {
			t.Errorf("after the retry, the marker is %v", m)
		}
	})
}

func TestFenceHoldsWhileMarkerCannotBeRemoved(t *testing.T) {
	dir := t.TempDir()
	check(t, os.MkdirAll(filepath.Join(Path(dir), "child"), 0o700))
	f, _ := open(t, dir, true)
	if err := f.Lift(""); err == nil || !f.Fenced() {
		t.Errorf("Lift returned %v, fenced is %t", err, f.Fenced())
	}
}

func TestMarkerOfEarlierMemberIsRemoved(t *testing.T) {
	for _, test := range []struct {
		cluster, member  uint64
		existing, fenced bool
	}{{1, 2, true, true}, {0, 0, true, true}, {9, 2, true, false}, {1, 9, true, false}, {1, 2, false, false}} {
		dir := t.TempDir()
		check(t, Write(dir, Marker{Reason: DataDiffers, ClusterID: test.cluster, MemberID: test.member}))
		f, _ := open(t, dir, test.existing)
		if _, kept := Read(dir); f.Fenced() != test.fenced || kept != test.fenced {
			t.Errorf("%+v: fenced is %t, marker kept is %t", test, f.Fenced(), kept)
		}
	}
}

func TestLaterReasonReplacesOnlyWeakerOne(t *testing.T) {
	for _, test := range []struct{ first, second, want Reason }{
		{DataDiffers, Damaged, DataDiffers},
		{DataDiffers, MembershipDiffers, MembershipDiffers},
		{MembershipDiffers, DataDiffers, MembershipDiffers},
		{Repaired, DataDiffers, DataDiffers},
		{Unreadable, Damaged, Damaged},
	} {
		var c core
		c.raise(time.Time{}, test.first, "")
		changed := c.raise(time.Time{}, test.second, "")
		if c.marker.Reason != test.want || changed == (test.want == test.first) {
			t.Errorf("%+v: got %q, changed is %t", test, c.marker.Reason, changed)
		}
	}
}

func TestDifferingMembershipCannotBeLifted(t *testing.T) {
	f, _ := open(t, t.TempDir(), true)
	f.Raise(MembershipDiffers, "")
	if err := f.Lift(""); !errors.Is(err, ErrMembershipDiffers) || !f.Fenced() {
		t.Errorf("Lift returned %v, fenced is %t", err, f.Fenced())
	}
}
