package member

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
)

// registry answers Join with a text, and notes what was asked.
type registry struct {
	text  string
	err   error
	asked []string
}

func (r *registry) Join(_ context.Context, id uint64, self string) (string, error) {
	r.asked = append(r.asked, fmt.Sprintf("%x %s", id, self))
	return r.text, r.err
}

// A member that knows only itself registers under the id that its URLs and the token give, and founds the cluster
// that it is told of; a start without a log of its own asks again, one with a log does not.
func TestFoundersFromRegistry(t *testing.T) {
	r := &registry{text: threeMembers}
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), "m1="+url1, neighbours{}
	cfg.InitialClusterToken, cfg.Founders = "tok", r
	for start := range 2 {
		m, err := New(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		b := m.boot
		if len(b.Entries) != 3 || b.Existing != (start > 0) || b.MemberID != members.MemberID([]string{url1}, "tok") {
			t.Errorf("start %d: %d entries, member %x, existing %t", start, len(b.Entries), b.MemberID, b.Existing)
		}
		m.Abandon()
	}
	want := fmt.Sprintf("%x m1=%s", members.MemberID([]string{url1}, "tok"), url1)
	if len(r.asked) != 1 || r.asked[0] != want {
		t.Errorf("asked %q, want %q once", r.asked, want)
	}
}

// What a registry tells that no cluster can come of is refused, and no log is made.
func TestFoundersRefused(t *testing.T) {
	for name, c := range map[string]struct {
		registry
		want string
	}{
		"full":      {registry{err: errors.New("full")}, "full"},
		"duplicate": {registry{text: "m1=" + url1 + ",m2=" + url1}, "discovery cluster m1=" + url1 + ",m2=" + url1 + " has duplicate url"},
		"without":   {registry{text: "m2=" + url2}, `couldn't find local name "m1" in the initial cluster configuration`},
		"another":   {registry{text: "m1=" + url2}, `discovery cluster m1=` + url2 + ` has the wrong URLs for member "m1"`},
		"no URL":    {registry{text: "m1"}, `initial cluster "m1": "m1" is not name=url`},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
			cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), "m1="+url1, neighbours{}
			cfg.Founders = &c.registry
			if _, err := New(t.Context(), cfg); err == nil || err.Error() != c.want {
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
			if wal.Exists(wal.Disk{}, cfg.walDir()) {
				t.Error("a log was made")
			}
		})
	}
}

// Who lost its data directory is still registered, but the other founders know it.
func TestFounderWithLostDirectoryRefused(t *testing.T) {
	local := members.MemberID([]string{url1}, "etcd-cluster")
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.Logger, cfg.InitialCluster, cfg.Founders = zap.NewNop(), "m1="+url1, &registry{text: threeMembers}
	cfg.Neighbours = neighbours{url3: neighbour{members: []ask.Member{
		{ID: local, PeerURLs: []string{url1}, ClientURLs: []string{"http://127.0.0.1:1"}},
	}}}
	_, err := New(t.Context(), cfg)
	if want := fmt.Sprintf("member %x has already been bootstrapped", local); err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

// An initial cluster that is looked up is what --initial-cluster would be, for founders and for those who join, and
// is not looked up once there is a log.
func TestLookUp(t *testing.T) {
	asked := 0
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), "", neighbours{}
	found := ""
	cfg.LookUp = func(context.Context) (string, error) {
		asked++
		if found == "" {
			return "", errors.New("no such host")
		}
		return found, nil
	}
	_, err := New(t.Context(), cfg)
	if err == nil || err.Error() != "error setting up initial cluster: no such host" {
		t.Errorf("without an answer: %v", err)
	}
	found = threeMembers
	for range 2 {
		m, err := New(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		if len(m.boot.Entries) != 3 {
			t.Errorf("%d entries", len(m.boot.Entries))
		}
		m.Abandon()
	}
	if asked != 2 {
		t.Errorf("asked %d times", asked)
	}
	others, list := running()
	cfg = testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.Logger, cfg.InitialCluster, cfg.NewCluster, cfg.Neighbours = zap.NewNop(), "", false, others
	cfg.LookUp = func(context.Context) (string, error) { return strings.Replace(threeMembers, "m3=", "2=", 1), nil }
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Abandon()
	if len(m.boot.InitialMembers) != len(list) {
		t.Errorf("joined %d members", len(m.boot.InitialMembers))
	}
}
