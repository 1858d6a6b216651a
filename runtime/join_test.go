package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/bubble"
	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
)

// neighbours are the other members, by peer URL. A URL that is not there does not answer.
type neighbours map[string]neighbour

// neighbour is what one other member answers.
type neighbour struct {
	cluster   uint64
	members   []NeighbourMember
	version   string // of the server
	decided   string // cluster version
	downgrade bool
	hash      func(rev int64) (NeighbourHash, error)
	promote   func(id uint64, token string) ([]NeighbourMember, error)
}

var errSilent = errors.New("connection refused")

func (n neighbours) at(urls []string) (neighbour, error) {
	for _, u := range urls {
		if x, ok := n[u]; ok {
			return x, nil
		}
	}
	return neighbour{}, errSilent
}

func (n neighbours) Version(_ context.Context, urls []string) (server, cluster string, err error) {
	x, err := n.at(urls)
	return x.version, x.decided, err
}

func (n neighbours) Cluster(_ context.Context, urls []string) (uint64, []NeighbourMember, error) {
	x, err := n.at(urls)
	return x.cluster, slices.Clone(x.members), err
}

func (n neighbours) DowngradeEnabled(_ context.Context, urls []string) (bool, error) {
	x, err := n.at(urls)
	return x.downgrade, err
}

func (n neighbours) Renew(context.Context, []string, int64) (int64, error) { return 0, errSilent }

func (n neighbours) TimeToLive(context.Context, []string, int64) (granted, remaining int64, err error) {
	return 0, 0, errSilent
}

func (n neighbours) Promote(_ context.Context, urls []string, id uint64, token string) ([]NeighbourMember, error) {
	x, err := n.at(urls)
	if err != nil {
		return nil, err
	}
	return x.promote(id, token)
}

func (n neighbours) HashKV(_ context.Context, urls []string, rev int64) (NeighbourHash, error) {
	x, err := n.at(urls)
	if err != nil {
		return NeighbourHash{}, err
	}
	return x.hash(rev)
}

// dns answers from a table of host:port.
type dns map[string]string

func (d dns) Resolve(_ context.Context, hostPort string) (string, error) {
	if a, ok := d[hostPort]; ok {
		return a, nil
	}
	return "", errors.New("no such host")
}

const (
	url1, url2, url3 = "http://127.0.0.1:2", "http://127.0.0.1:3", "http://127.0.0.1:4"
	threeMembers     = "m1=" + url1 + ",m2=" + url2 + ",m3=" + url3
)

// Three members are founded by one conf change each, ascending by id, all committed in term 1.
//
// Rule: contract/disk-and-peer.md section 7.3.
func TestFoundThree(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), threeMembers, neighbours{}
	m, err := New(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Abandon()
	b := m.boot
	if len(b.entries) != 3 || b.hard != (wal.HardState{Term: 1, Commit: 3}) || len(b.members) != 3 || b.existing {
		t.Fatalf("%d entries, hard state %+v, %d members, existing %t", len(b.entries), b.hard, len(b.members), b.existing)
	}
	var ids []uint64
	for i, e := range b.entries {
		x := b.members[i]
		ids = append(ids, x.ID)
		context := fmt.Sprintf(`{"id":%d,"peerURLs":[%q],"name":%q}`, x.ID, x.PeerURLs[0], x.Name)
		if e.GetTerm() != 1 || e.GetIndex() != uint64(i+1) || !strings.Contains(string(e.Data), context) {
			t.Errorf("entry %d of term %d: %q", e.GetIndex(), e.GetTerm(), e.Data)
		}
	}
	if !slices.IsSorted(ids) || b.cluster != members.ClusterID(ids) || b.local != members.MemberID([]string{url1}, "etcd-cluster") {
		t.Errorf("member %x of cluster %x: %x", b.local, b.cluster, ids)
	}
}

// Every wrong initial cluster is refused, in the reference's words.
//
// Rule: contract/disk-and-peer.md section 7.2, operations.md section 1.5; the texts are those of etcd 3.7.3.
func TestInitialClusterRefused(t *testing.T) {
	for name, c := range map[string]struct {
		initial    string
		advertised []string
		want       string
	}{
		"not there":      {"m2=" + url1, nil, `couldn't find local name "m1" in the initial cluster configuration`},
		"empty":          {"", nil, `couldn't find local name "m1" in the initial cluster configuration`},
		"duplicate":      {"m1=" + url1 + ",m2=" + url1, nil, "initial cluster m1=" + url1 + ",m2=" + url1 + " has duplicate url"},
		"not advertised": {"m1=" + url1 + ",m1=" + url2, nil, "--initial-cluster has m1=" + url2 + " but missing from --initial-advertise-peer-urls=" + url1 + ` (len(["` + url1 + `"]) != len(["` + url1 + `" "` + url2 + `"]))`},
		"other":          {"m1=" + url1, []string{url2}, "--initial-cluster has m1=" + url1 + " but missing from --initial-advertise-peer-urls=" + url2 + ` (resolved urls: "` + url2 + `" != "` + url1 + `")`},
		"localhost":      {"m1=" + url1, []string{"http://localhost:2"}, "--initial-cluster has m1=" + url1 + ` but missing from --initial-advertise-peer-urls=http://localhost:2 (resolved urls: "http://localhost:2" != "` + url1 + `")`},
		"twice the same": {"m1=" + url1 + ",m1=" + url1, nil, "failed to resolve " + url1 + " to match --initial-cluster=m1=" + url1 + ",m1=" + url1 + ` (len(["` + url1 + `"]) != len(["` + url1 + `" "` + url1 + `"]))`},
		"no URL":         {"m1", nil, `initial cluster "m1": "m1" is not name=url`},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
			cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), c.initial, neighbours{}
			if c.advertised != nil {
				cfg.AdvertisePeerURLs = c.advertised
			}
			_, err := New(t.Context(), cfg)
			if err == nil || err.Error() != c.want {
				t.Fatalf("got  %v\nwant %s", err, c.want)
			}
			if wal.Exists(wal.Disk{}, cfg.walDir()) {
				t.Error("a log was made")
			}
		})
	}
}

// Names in URLs may differ as long as they mean the same address; a name that nobody knows is asked for again,
// until the time is over.
func TestSameURLs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := &Config{Logger: zap.NewNop(), Resolver: dns{"a.example:1": "10.0.0.1:1", "b.example:1": "10.0.0.2:1"}}
		for _, x := range []struct {
			a, b []string
			same bool
		}{
			{[]string{"http://a.example:1"}, []string{"http://10.0.0.1:1"}, true},
			{[]string{"http://a.example:1", "http://b.example:1"}, []string{"http://10.0.0.1:1", "http://10.0.0.2:1"}, true},
			{[]string{"http://a.example:1"}, []string{"http://10.0.0.2:1"}, false},
			{[]string{"http://a.example:1"}, []string{"https://10.0.0.1:1"}, false},
			{[]string{"unix:///a"}, []string{"unix:///b"}, false},
		} {
			if same, why := c.sameURLs(t.Context(), x.a, x.b); same != x.same || (why == nil) != x.same {
				t.Errorf("%v and %v: %t, %v", x.a, x.b, same, why)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), resolveWait)
		defer cancel()
		began := time.Now()
		_, why := c.sameURLs(ctx, []string{"http://nobody:1"}, []string{"http://10.0.0.1:1"})
		if !errors.Is(why, context.DeadlineExceeded) || time.Since(began) != resolveWait {
			t.Errorf("after %s: %v", time.Since(began), why)
		}
	})
}

// A member that others have seen serving is not founded again: its data directory was lost.
func TestLostDirectoryRefused(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	local := members.MemberID([]string{url1}, "etcd-cluster")
	list := []NeighbourMember{{ID: local, PeerURLs: []string{url1}, Name: "m1"}}
	known := neighbours{url3: {cluster: 7, members: list}}
	cfg.Logger, cfg.InitialCluster, cfg.Neighbours = zap.NewNop(), threeMembers, known
	m, err := New(t.Context(), cfg)
	if err != nil { // it never was ready: its first start may be repeated
		t.Fatal(err)
	}
	m.Abandon()
	if err := os.RemoveAll(cfg.DataDir); err != nil {
		t.Fatal(err)
	}
	list[0].ClientURLs = []string{"http://127.0.0.1:1"}
	_, err = New(t.Context(), cfg)
	if want := fmt.Sprintf("member %x has already been bootstrapped", local); err == nil || err.Error() != want {
		t.Fatalf("%v, want %s", err, want)
	}
}

// running is a cluster of two that has added m1.
func running() (neighbours, []NeighbourMember) {
	list := []NeighbourMember{
		{ID: 30, PeerURLs: []string{url3}, Name: "c", ClientURLs: []string{"http://c:1"}},
		{ID: 10, PeerURLs: []string{url1}, IsLearner: true},
		{ID: 20, PeerURLs: []string{url2}, Name: "b", ClientURLs: []string{"http://b:1"}},
	}
	x := neighbour{cluster: 0xabc, members: list, version: "3.7.3", decided: "3.7.0"}
	return neighbours{url2: x, url3: x}, list
}

// A joiner takes its id and its cluster's from the cluster, with an empty log, and finds its way back after a
// start that ended before the leader sent anything.
//
// Rule: contract/disk-and-peer.md section 7.4.
func TestJoin(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	n, _ := running()
	cfg.Logger, cfg.InitialCluster, cfg.Neighbours, cfg.NewCluster = zap.NewNop(), threeMembers, n, false
	for range 2 {
		m, err := New(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		b := m.boot
		if b.local != 10 || b.cluster != 0xabc || b.last() != 0 || !b.hard.IsZero() || len(b.members) != 3 {
			t.Errorf("member %x of %x, log to %d, %+v, members %v", b.local, b.cluster, b.last(), b.hard, b.members)
		}
		if x := b.members[0]; x.ID != 10 || x.Name != "m1" || !x.IsLearner {
			t.Errorf("local member %+v", x)
		}
		m.Abandon()
	}
	x := n[url2]
	x.cluster = 0xdef
	cfg.Neighbours = neighbours{url2: x}
	if _, err := New(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "of cluster abc") {
		t.Errorf("another cluster with the log of the first: %v", err)
	}
}

// Whatever stands against joining is told in the reference's words, and leaves no log behind.
func TestJoinRefused(t *testing.T) {
	shown := "{ClusterID:abc Members:[" +
		"&{ID:a RaftAttributes:{PeerURLs:[" + url1 + "] IsLearner:true} Attributes:{Name: ClientURLs:[]}} " +
		"&{ID:14 RaftAttributes:{PeerURLs:[" + url2 + "] IsLearner:false} Attributes:{Name:b ClientURLs:[http://b:1]}} " +
		"&{ID:1e RaftAttributes:{PeerURLs:[" + url3 + "] IsLearner:false} Attributes:{Name:c ClientURLs:[http://c:1]}}" +
		"] RemovedMemberIDs:[]}"
	decide := func(version string) func(neighbours, []NeighbourMember, *Config) {
		return func(n neighbours, _ []NeighbourMember, _ *Config) {
			for u, x := range n {
				x.decided = version
				n[u] = x
			}
		}
	}
	for name, c := range map[string]struct {
		change func(neighbours, []NeighbourMember, *Config)
		want   string
	}{
		"nobody answers": {func(n neighbours, _ []NeighbourMember, _ *Config) { clear(n) },
			"cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
		"alone": {func(_ neighbours, _ []NeighbourMember, c *Config) { c.InitialCluster = "m1=" + url1 },
			"cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"},
		"not added": {func(_ neighbours, _ []NeighbourMember, c *Config) { c.InitialCluster += ",m4=http://127.0.0.1:5" },
			"error validating peerURLs " + shown + ": member count is unequal"},
		"other URLs": {func(_ neighbours, _ []NeighbourMember, c *Config) {
			c.InitialCluster = "m1=http://127.0.0.1:9,m2=" + url2 + ",m3=" + url3
		}, "error validating peerURLs " + shown + ": PeerURLs: no match found for existing member (a, [" + url1 + "]), " +
			"last resolver error (resolved urls: \"" + url1 + "\" != "},
		"started before": {func(_ neighbours, l []NeighbourMember, _ *Config) { l[1].ClientURLs = []string{"http://a:1"} },
			"member a has already been bootstrapped"},
		"newer cluster":         {decide("3.8.0"), "incompatible with current running cluster"},
		"older cluster":         {decide("2.3.0"), "incompatible with current running cluster"},
		"no version is decided": {decide("not_decided"), "incompatible with current running cluster"},
		"downgrading": {func(n neighbours, _ []NeighbourMember, _ *Config) {
			for u, x := range n {
				x.downgrade = true
				n[u] = x
			}
		}, "incompatible with current running cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
			n, list := running()
			cfg.Logger, cfg.InitialCluster, cfg.Neighbours, cfg.NewCluster = zap.NewNop(), threeMembers, n, false
			c.change(n, list, &cfg)
			_, err := New(t.Context(), cfg)
			if err == nil || !strings.HasPrefix(err.Error(), c.want) {
				t.Fatalf("got  %v\nwant %s", err, c.want)
			}
			if wal.Exists(wal.Disk{}, cfg.walDir()) {
				t.Error("a log was made")
			}
		})
	}
	t.Run("a downgrade of the next release", func(t *testing.T) {
		cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
		n, _ := running()
		for u, x := range n {
			x.downgrade, x.decided = true, "3.8.0"
			n[u] = x
		}
		cfg.Logger, cfg.InitialCluster, cfg.Neighbours, cfg.NewCluster = zap.NewNop(), threeMembers, n, false
		m, err := New(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		m.Abandon()
	})
}

// What the leader makes of the members' versions.
//
// Rule: contract/disk-and-peer.md section 6.2.
func TestNextVersion(t *testing.T) {
	v := func(minor int) members.Version { return members.Version{Major: 3, Minor: minor} }
	down := members.Downgrade{TargetVersion: "3.6.0", Enabled: true}
	for i, c := range []struct {
		current   string
		downgrade members.Downgrade
		lowest    members.Version
		all       bool
		want      string
	}{
		{"", members.Downgrade{}, v(7), true, "3.7.0"},
		{"", members.Downgrade{}, v(7), false, "3.0.0"},
		{"3.0.0", members.Downgrade{}, v(7), true, "3.7.0"},
		{"3.6.0", members.Downgrade{}, v(7), true, "3.7.0"},
		{"3.6.0", members.Downgrade{}, v(7), false, ""},
		{"3.6.0", members.Downgrade{}, v(6), true, ""},
		{"3.7.0", members.Downgrade{}, v(6), true, ""},
		{"2.7.0", members.Downgrade{}, v(7), true, ""},
		{"3.7.0", down, v(7), true, "3.6.0"},
		{"3.7.0", down, v(7), false, ""},
		{"3.7.0", down, v(6), true, ""},
		{"3.6.0", down, v(7), true, ""},
		{"3.7.0", members.Downgrade{TargetVersion: "3.5.0", Enabled: true}, v(7), true, ""},
	} {
		if got := nextVersion(c.current, c.downgrade, c.lowest, c.all); got != c.want {
			t.Errorf("case %d, %+v: %q", i, c, got)
		}
	}
}
