package keyscan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/tests/testkit/bubble"
)

// store serves sorted keys, and counts them for each page as etcd does.
type store struct {
	pb.KVClient
	keys           []string
	prefix         string // outside of which a read is denied
	limitMax       int64
	pages, counted int
}

func (s *store) Range(_ context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	last, end := string(End([]byte(s.prefix))), string(r.RangeEnd)
	if string(r.Key) < s.prefix || last != "\x00" && (end == "\x00" || end > last) {
		return nil, fmt.Errorf("%q to %q is denied", r.Key, end)
	}
	if r.Limit > s.limitMax {
		return nil, status.Error(codes.ResourceExhausted, "larger than max")
	}
	from, _ := slices.BinarySearch(s.keys, string(r.Key))
	to, _ := slices.BinarySearch(s.keys, end)
	if end == "\x00" {
		to = len(s.keys)
	}
	s.pages, s.counted = s.pages+1, s.counted+to-from
	page := &pb.RangeResponse{More: to-from > int(r.Limit), Count: int64(to - from)}
	for _, key := range s.keys[from:min(to, from+int(r.Limit))] {
		page.Kvs = append(page.Kvs, &mvccpb.KeyValue{Key: []byte(key)})
	}
	return page, nil
}

func (s *store) check(t *testing.T) {
	t.Helper()
	slices.Sort(s.keys)
	s.keys = slices.Compact(s.keys)
	var got []string
	bubble.Test(t, func(t *testing.T) {
		err := Scan{KV: s, Prefix: []byte(s.prefix), Timeout: time.Second}.Run(t.Context(), func(kv *mvccpb.KeyValue) error {
			got = append(got, string(kv.Key))
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
	want := slices.DeleteFunc(slices.Clone(s.keys), func(key string) bool { return !strings.HasPrefix(key, s.prefix) })
	if !slices.Equal(got, want) {
		t.Errorf("prefix %q: got %d keys, want %d", s.prefix, len(got), len(want))
	}
}

func TestEveryKeyIsVisitedOnceWhateverItsBytes(t *testing.T) {
	const alphabet = "\x00a/\xfe\xff"
	for seed := range uint64(120) {
		random := rand.New(rand.NewPCG(seed, 0))
		word := func(n int) (w string) {
			for range n {
				i := random.IntN(len(alphabet))
				w += alphabet[i : i+1]
			}
			return w
		}
		s := &store{prefix: word(random.IntN(3)), limitMax: 1 + random.Int64N(40)}
		for range random.IntN(500 << (seed % 6)) {
			s.keys = append(s.keys, word(1+random.IntN(8)))
		}
		s.check(t)
	}
}

func TestServerCountsEachKeyOnlyAFewTimes(t *testing.T) {
	const keys = 200_000
	for format, key := range map[string]func(i uint32) string{
		"numbers":    func(i uint32) string { return fmt.Sprintf("/k/%09d", i) },
		"hashes":     func(i uint32) string { return fmt.Sprintf("/registry/pods/%x/pod", i*2654435761) },
		"namespaces": func(i uint32) string { return fmt.Sprintf("/registry/pods/ns-%d/pod-%d", i/100, i%100) },
	} {
		s := &store{limitMax: pageKeysMax}
		for i := range uint32(keys) {
			s.keys = append(s.keys, key(i))
		}
		s.check(t)
		if s.counted > 20*keys || s.pages > 4*keys/pageKeysMax {
			t.Errorf("%s: %d keys were counted for %d pages", format, s.counted, s.pages)
		}
	}
}

// growing gains a thousand keys with each page, and a revision with each key. It is compacted after two pages.
type growing struct {
	pb.KVClient
	revision, compacted int64
	pages               int
}

func (g *growing) Range(ctx context.Context, r *pb.RangeRequest, _ ...grpc.CallOption) (*pb.RangeResponse, error) {
	g.revision, g.pages = g.revision+1000, g.pages+1
	switch {
	case g.pages > 100:
		return nil, errors.New("the scan does not end")
	case g.pages == 3:
		g.compacted = g.revision
	}
	if r.Revision > 0 && r.Revision < g.compacted {
		return nil, rpctypes.ErrGRPCCompacted
	}
	then := store{limitMax: pageKeysMax}
	for i := range cmp.Or(r.Revision, g.revision) {
		then.keys = append(then.keys, fmt.Sprintf("k%06d", i))
	}
	page, err := then.Range(ctx, r)
	page.Header = &pb.ResponseHeader{Revision: g.revision}
	return page, err
}

func TestScanEndsAlthoughKeysAreAddedFasterAndItsRevisionIsCompacted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		visited := 0
		err := Scan{KV: new(growing), Timeout: time.Second}.Run(t.Context(), func(*mvccpb.KeyValue) error {
			visited++
			return nil
		})
		if err != nil || visited != 4000 {
			t.Errorf("visited %d keys, and not the 4,000 that followed the compaction: %v", visited, err)
		}
	})
}
