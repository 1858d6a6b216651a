package apply

import (
	"math/rand/v2"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/membershippb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/members"
	"sluice/stages/wire"
	"sluice/tests/testkit/longtest"
)

type history struct {
	Fingerprint
	sum uint64
}

func (m *member) history() history {
	if _, listed := m.stage.Tables().Members.Get(1); !listed {
		change, err := proto.Marshal(members.Add(members.Member{ID: 1, PeerURLs: []string{"http://a:1"}}))
		must(m.t, err)
		m.index++
		m.send(Batch{Entries: []*raftpb.Entry{wire.NewEntry(raftpb.EntryConfChange, 1, m.index, change)}})
	}
	m.do(&request{ClusterMemberAttrSet: &membershippb.ClusterMemberAttrSetRequest{
		Member_ID: 1, MemberAttributes: &membershippb.Attributes{Name: "m1"},
	}})
	kept := m.stage.Fingerprints()
	f := kept[len(kept)-1]
	sum, err := m.stage.HistorySum(f.CompactRevision, f.Revision)
	must(m.t, err)
	return history{f, sum}
}

func TestHistoriesAreEqualWhateverTheProgressOfCompactions(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	restart := func(i int) *member {
		return startWithoutRemaps(t, dirs[i], func(c *Config) {
			c.BcryptCost, c.UnreadViews, c.LeaseTTLMin = 4, 1, []int64{1, 2, 75}[i]
			c.CompactionRecordsMax, c.CompactionPause = []int{0, 3, 7}[i], []time.Duration{1, time.Hour, 1e6}[i]
		})
	}
	cluster := []*member{restart(0), restart(1), restart(2)}
	defer func() {
		for _, m := range cluster {
			m.stop()
		}
	}()
	rng := rand.New(rand.NewPCG(3, 4))
	want := history{Fingerprint: Fingerprint{Revision: 1}}
	for round := range longtest.Pick(30, 200) {
		var batch []*request
		for range 20 {
			batch = append(batch, randomRequest(rng, want.Revision))
		}
		for i, m := range cluster {
			m.do(batch...)
			if got := m.history(); i == 0 {
				want = got
			} else if got != want {
				t.Fatalf("round %d, member %d:\n got %+v\nwant %+v", round, i, got, want)
			}
		}
		if i := rng.IntN(2 * len(cluster)); i < len(cluster) {
			cluster[i].stop()
			cluster[i] = restart(i)
		}
	}
}

func TestHistoriesDifferAtTheSameIndexAndRevision(t *testing.T) {
	remove := func(key string) *request { return &request{DeleteRange: &pb.DeleteRangeRequest{Key: []byte(key)}} }
	grant := func(id int64) *request { return &request{LeaseGrant: &pb.LeaseGrantRequest{ID: id, TTL: 100}} }
	role := func(name string) *request { return &request{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: name}} }
	compact := &request{Compaction: &pb.CompactionRequest{Revision: 4}}
	for name, sides := range map[string][2][]*request{
		"an old value":           {{put("a", "1"), put("a", "3")}, {put("a", "2"), put("a", "3")}},
		"a compacted value":      {{put("a", "1"), compact}, {put("a", "2"), compact}},
		"the order of deletions": {{remove("a"), remove("b")}, {remove("b"), remove("a")}},
		"a lease":                {{grant(1)}, {grant(2)}},
		"a role":                 {{role("a")}, {role("b")}},
	} {
		var got [2]history
		for i, requests := range sides {
			m := start(t, t.TempDir(), nil)
			m.do(put("a", ""), put("b", ""))
			m.do(requests...)
			got[i] = m.history()
			m.stop()
		}
		if got[0] == got[1] || got[0].Revision != got[1].Revision {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
