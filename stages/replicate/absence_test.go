package replicate

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"sluice/stages/wire"
	"sluice/tracing"
)

// Three messages arrive at once. Each has one entry, and commits the one before it.
func TestBufferedEntriesAreNotTracedAfterAPause(t *testing.T) {
	for pauseMillis, want := range map[int64]int{500: 3, 5000: 1} {
		s := newStamped(t)
		m, leader := s.first, s.leader.c.set.ID
		m.c.trails.tick = int64(100 * time.Millisecond)
		s.isolate(m.c.set.ID)
		s.at(pauseMillis)
		context := tracing.Context{Trace: [16]byte{1}, Span: [8]byte{2}, Sampled: true}
		r := wire.Request{ID: leader << 48, Put: &wire.PutRequest{Key: []byte("k")}, Trace: context.Append(nil)}
		for range 3 {
			last, term := m.c.log.last(), m.c.standing.Term
			m.c.receive(&raftpb.Message{
				Type: raftpb.MsgApp.Enum(), From: &leader, To: &m.c.set.ID, Term: &term, LogTerm: &term, Index: &last,
				Commit: &last, Entries: []*raftpb.Entry{{Term: &term, Index: new(last + 1), Data: r.Append(nil)}},
			})
			m.turn(s.cluster)
		}
		s.run()
		if len(m.noticed) != want || m.noticed[want-1].index != m.c.log.last() {
			t.Errorf("after %d ms: traced %+v, want the last %d", pauseMillis, m.noticed, want)
		}
	}
}
