package persist

import (
	"fmt"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"sluice/mailbox"
	"sluice/stages/persist/wal"
	"sluice/stages/wire"
	"sluice/tracing"
)

// BenchmarkPut takes a put's entry through merging, writing, syncing and acknowledgement, by the size of its batch.
// The log is in TMPDIR: choose a tmpfs to leave out the disk.
func BenchmarkPut(b *testing.B) {
	for _, size := range []uint64{1, 100} {
		b.Run(fmt.Sprint("batch", size), func(b *testing.B) {
			w, err := wal.Create(wal.Config{Dir: filepath.Join(b.TempDir(), "wal")}, wal.Metadata{NodeID: 1})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = w.Close() }() // the log is discarded
			in, out := mailbox.NewSized(mailbox.Config{Name: "persist", Capacity: 1}, SizeOf), &acks{}
			s := New(Config{
				In: in.Receiver(), Out: out, WAL: w, Log: zap.NewNop(), Now: func() int64 { return 0 },
				Meter: tracing.NewStage("persist", tracing.NewTrail(0)),
			})
			m, index := appendOf(1, 0, 0, 1), uint64(0)
			for range size {
				m.Entries = append(m.Entries, wire.NewEntry(raftpb.EntryNormal, 1, 1, make([]byte, 300)))
			}
			batch := []Message{m}
			b.ReportAllocs()
			for b.Loop() {
				*m.Entries[index%size].Index = index + 1
				index++
				if index%size != 0 {
					continue
				}
				if err := s.Step(batch); err != nil || len(out.all) != 1 || out.all[0].LastIndex != index {
					b.Fatalf("entry %d: acknowledged %+v, %v", index, out.all, err)
				}
				out.all = out.all[:0]
			}
		})
	}
}
