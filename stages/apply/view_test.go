package apply

import (
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

const unreadMin = 64 // the default

// unread starts a member whose views nobody reads, and applies as many batches as it takes until they are reclaimed.
func unread(t *testing.T) *member {
	t.Helper()
	m := start(t, t.TempDir(), nil)
	m.out.blind.Store(true)
	for range unreadMin + 2 {
		m.do(put("a", "1"))
	}
	return m
}

// TestLongEntriesHoldNobodyUp: before an entry that may take long, readers get a view of what was before it.
func TestLongEntriesHoldNobodyUp(t *testing.T) {
	for name, r := range map[string]*pb.InternalRaftRequest{
		"range":  {DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")}},
		"revoke": {LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}},
		"txn": {Txn: &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("b")},
		}}}}},
	} {
		t.Run(name, func(t *testing.T) {
			m := unread(t)
			defer m.stop()
			share := m.stage.core.long
			shared := make(chan bool, 2)
			m.stage.core.long = func() {
				before := m.stage.views.reclaimed
				share()
				shared <- before && !m.stage.views.reclaimed
			}
			m.do(put("a", "2"), r, put("a", "3"))
			if len(shared) != 1 || !<-shared {
				t.Error("the view stayed reclaimed")
			}
		})
	}
}

// TestFailsWithReclaimedView: when the stage fails amid a batch, who waits for its view gets one that refuses to be
// read, once the member is told to end.
func TestFailsWithReclaimedView(t *testing.T) {
	m := unread(t)
	m.index++
	broken := wire.NewEntry(raftpb.EntryNormal, 1, m.index, []byte("no request"))
	m.send(Batch{Entries: []*raftpb.Entry{broken}})
	err := <-m.runErr
	if err == nil || !strings.Contains(err.Error(), "does not decode") {
		t.Fatalf("ended with %v", err)
	}
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			v := m.stage.View()
			defer v.Release()
			if v.KV.Revision() < unreadMin {
				t.Errorf("revision %d", v.KV.Revision())
			}
			for what, err := range ended(v.KV) {
				if err != mvcc.ErrEnded {
					t.Errorf("%s: %v, want %v", what, err, mvcc.ErrEnded)
				}
			}
		})
	}
	m.cancel()
	readers.Wait()
	m.worker.Wait()
	m.done.Wait()
	m.stage.Close()
	_ = m.disk.Close()
}

// TestClosesWithReclaimedView: a failed stage can be closed at once, whoever is told of its end first.
func TestClosesWithReclaimedView(t *testing.T) {
	for range 10 {
		m := unread(t)
		m.index++
		m.send(Batch{Entries: []*raftpb.Entry{wire.NewEntry(raftpb.EntryNormal, 1, m.index, []byte("no request"))}})
		<-m.runErr
		m.cancel()
		m.worker.Wait()
		m.done.Wait()
		m.stage.Close()
		_ = m.disk.Close()
	}
}

// sink drops what is read.
type sink struct{}

func (sink) Append([]byte)        {}
func (sink) Reserve(n int) []byte { return make([]byte, n) }

// ended makes every kind of read.
func ended(v *mvcc.View) map[string]error {
	get := &wire.RangeRequest{Key: []byte("a")}
	out := map[string]error{
		"range":   v.Range(get, sink{}),
		"history": v.History(1, 10, func(*wire.Event) bool { return true }),
	}
	_, out["one"] = v.RangeOne(get, 100, sink{})
	_, out["chunk"] = v.RangeChunk(get, 0, &mvcc.Cursor{}, 1, 1, sink{})
	_, out["txn"] = v.Txn(&wire.TxnRequest{})
	_, _, _, out["hash"] = v.HashKV(0)
	return out
}
