package member

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/stages/apply/members"
	"sluice/stages/persist/wal"
	"sluice/stages/replicate/peer/ask"
)

// neighbours are the other members, by peer URL. A URL that is not there does not answer.
type neighbours map[string]neighbour

// neighbour is what one other member answers.
type neighbour struct {
	cluster   uint64
	members   []ask.Member
	version   string // of the server
	decided   string // cluster version
	downgrade bool
	hash      func(rev int64) (ask.Hash, error)
	promote   func(id uint64, token string) ([]ask.Member, error)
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

func (n neighbours) Cluster(_ context.Context, urls []string) (uint64, []ask.Member, error) {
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

func (n neighbours) Promote(_ context.Context, urls []string, id uint64, token string) ([]ask.Member, error) {
	x, err := n.at(urls)
	if err != nil {
		return nil, err
	}
	return x.promote(id, token)
}

func (n neighbours) HashKV(_ context.Context, urls []string, rev int64) (ask.Hash, error) {
	x, err := n.at(urls)
	if err != nil {
		return ask.Hash{}, err
	}
	return x.hash(rev)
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
	if len(b.Entries) != 3 || b.HardState != (wal.HardState{Term: 1, Commit: 3}) || len(b.InitialMembers) != 3 || b.Existing {
		t.Fatalf("%d entries, hard state %+v, %d members, existing %t", len(b.Entries), b.HardState, len(b.InitialMembers), b.Existing)
	}
	var ids []uint64
	for i, e := range b.Entries {
		x := b.InitialMembers[i]
		ids = append(ids, x.ID)
		context := fmt.Sprintf(`{"id":%d,"peerURLs":[%q],"name":%q}`, x.ID, x.PeerURLs[0], x.Name)
		if e.GetTerm() != 1 || e.GetIndex() != uint64(i+1) || !strings.Contains(string(e.Data), context) {
			t.Errorf("entry %d of term %d: %q", e.GetIndex(), e.GetTerm(), e.Data)
		}
	}
	if !slices.IsSorted(ids) || b.ClusterID != members.ClusterID(ids) || b.MemberID != members.MemberID([]string{url1}, "etcd-cluster") {
		t.Errorf("member %x of cluster %x: %x", b.MemberID, b.ClusterID, ids)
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

// A member that others have seen serving is not founded again: its data directory was lost.
func TestLostDirectoryRefused(t *testing.T) {
	cfg := testConfig(t, filepath.Join(t.TempDir(), "data"), Mailboxes{})
	local := members.MemberID([]string{url1}, "etcd-cluster")
	list := []ask.Member{{ID: local, PeerURLs: []string{url1}, Name: "m1"}}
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
func running() (neighbours, []ask.Member) {
	list := []ask.Member{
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
		if b.MemberID != 10 || b.ClusterID != 0xabc || b.LastIndex() != 0 || !b.HardState.IsZero() || len(b.InitialMembers) != 3 {
			t.Errorf("member %x of %x, log to %d, %+v, members %v", b.MemberID, b.ClusterID, b.LastIndex(), b.HardState, b.InitialMembers)
		}
		if x := b.InitialMembers[0]; x.ID != 10 || x.Name != "m1" || !x.IsLearner {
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
