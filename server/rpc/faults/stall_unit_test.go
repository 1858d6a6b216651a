package faults

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc"

	"sluice/runtime/member"
	"sluice/server/rpc"
	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

const valueBytes = 100 << 10

// store is what the test has put: the newest value of each key says its number.
type store struct {
	kv  etcdserverpb.KVClient
	n   int
	rev int64
}

// value is different in every write and every place, so that bytes from elsewhere show.
func value(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%09d,", n), valueBytes/10) }

// put writes the next key among keys.
func (s *store) put(t *testing.T, keys int) {
	t.Helper()
	r, err := s.kv.Put(within(t), &etcdserverpb.PutRequest{Key: fmt.Appendf(nil, "k%04d", s.n%keys), Value: value(s.n)})
	if err != nil {
		t.Fatalf("put %d: %v", s.n, err)
	}
	s.n++
	s.rev = r.Header.Revision
}

// mapped is how much of the database's file this process has mapped.
func mapped(t *testing.T, path string) (total int64) {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		need.SkipMissing(t, err)
	}
	for line := range strings.Lines(string(maps)) {
		var from, to int64
		if strings.Contains(line, path) {
			if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
				t.Fatal(err)
			}
			total += to - from
		}
	}
	return total
}

func newStore(t *testing.T, s *served, n int) *store {
	t.Helper()
	wide := s.dial(t, grpc.WithInitialWindowSize(4<<20), grpc.WithInitialConnWindowSize(4<<20))
	db := &store{kv: etcdserverpb.NewKVClient(wide)}
	for range n {
		db.put(t, n)
	}
	return db
}

// A download that makes no progress does not keep the database file from growing, and is cut off after a while.
func TestGrowthWhileDownloadStalls(t *testing.T) {
	const keys, more = 60, 200
	core, logs := observer.New(zap.WarnLevel)
	s := serve(t, member.Mailboxes{}, func(c *member.Config, r *rpc.Config) {
		c.MappingBytes, c.ValueCacheBytes = 1<<20, 1<<10
		r.ReadStall, r.Logger = 200*time.Millisecond, zap.New(core)
	})
	db := newStore(t, s, keys)
	stream, err := etcdserverpb.NewMaintenanceClient(s.dial(t)).Snapshot(within(t), &etcdserverpb.SnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	before := mapped(t, s.path())
	for range more {
		db.put(t, keys)
	}
	if _, err := s.Hash(within(t)); err != nil { // everything is in the file
		t.Fatal(err)
	}
	if after := mapped(t, s.path()); after < 3*before {
		t.Errorf("mapping of %d bytes before, %d after", before, after)
	}
	// The writes do not wait for the download, so they can finish before it has stalled for long enough.
	wait.For(t, "the cut", func() bool { return logs.FilterMessageSnippet("does not read its answer").Len() > 0 })
	for err == nil {
		_, err = stream.Recv()
	}
	if err == io.EOF {
		t.Error("the download was not cut off")
	}
	s.cut = true
	s.stop(t)
}
