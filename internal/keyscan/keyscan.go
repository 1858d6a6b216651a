// Package keyscan reads a range of keys from a running etcd or Sluice, without slowing its other clients much.
//
// etcd counts all keys of a range for each page, and holds up writes meanwhile. So a scan reads a series of short
// ranges, and learns from their counts which prefixes are too large to be asked for whole.
package keyscan

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"sluice/internal/sleep"
)

const (
	// A page starts small, because values may be large. It grows while it is below pageBytes.
	pageKeysFirst, pageKeysMax = 8, 256
	pageBytes                  = 128 << 10
	// responseBytesMax bounds the memory of a page. A larger one is asked for again, with one key.
	responseBytesMax = 32 << 20
	// rangeKeysMax is the count above which a range is split.
	rangeKeysMax = 2048
	// restFactor is how much longer than a page's request the pause after it lasts.
	restFactor = 4
)

// Scan is a read of all keys with a prefix. Its reads are serializable, so a learner serves them too.
type Scan struct {
	KV       pb.KVClient
	Prefix   []byte
	Revision int64         // 0 is the newest one at the start, and again whenever a compaction removes that
	Timeout  time.Duration // of one page
}

// Run calls visit for each key, in order.
func (s Scan) Run(ctx context.Context, visit func(*mvccpb.KeyValue) error) error {
	c, limit := cursor{from: s.Prefix, large: s.Prefix}, int64(pageKeysFirst)
	if len(c.from) == 0 {
		c.from = []byte{0}
	}
	c.aim(1)
	newest := s.Revision == 0
	for {
		began := time.Now()
		page, err := s.page(ctx, c.from, c.end, limit)
		if status.Code(err) == codes.ResourceExhausted && limit > 1 {
			limit = 1
			continue
		}
		if newest && s.Revision > 0 && errors.Is(err, rpctypes.ErrGRPCCompacted) {
			s.Revision = 0
			continue
		}
		if err != nil {
			return err
		}
		s.Revision = cmp.Or(s.Revision, page.GetHeader().GetRevision()) // or keys could be added faster than they are read
		rest := restFactor * time.Since(began)
		for _, kv := range page.Kvs {
			if err := visit(kv); err != nil {
				return err
			}
		}
		if page.More && len(page.Kvs) > 0 {
			limit = min(max(limit*pageBytes/int64(proto.Size(page)), 1), 2*limit, pageKeysMax)
		} else if bytes.Equal(c.end, End(s.Prefix)) {
			return nil
		}
		c.advance(page)
		if err := sleep.OrError(ctx, rest); err != nil {
			return err
		}
	}
}

// cursor chooses the ranges. Each lies within the longest prefix of from that is taken to be large, and covers some
// values of the byte after that prefix.
type cursor struct {
	from, end []byte
	large     []byte // every prefix of it is taken to be large
	depth     int    // the length of the range's prefix
	values    int
	keys      int64 // that the range had at first
}

func (c *cursor) aim(values int) {
	c.depth, c.values, c.keys = sharedBytes(c.from, c.large), values, 0
	next := values
	if c.depth < len(c.from) {
		next += int(c.from[c.depth])
	}
	c.end = append(slices.Clone(c.from[:c.depth]), byte(next))
	if next > math.MaxUint8 {
		c.end = End(c.from[:c.depth])
	}
}

func (c *cursor) advance(page *pb.RangeResponse) {
	c.keys = max(c.keys, page.Count)
	if n := len(page.Kvs); page.More && n > 0 {
		first, last := page.Kvs[0].Key, page.Kvs[n-1].Key
		c.from = append(slices.Clone(last), 0)
		if page.Count > rangeKeysMax {
			c.large = last[:sharedBytes(first, last)]
			c.aim(1)
		}
		return
	}
	c.from = c.end
	switch {
	case sharedBytes(c.from, c.large) != c.depth:
		c.aim(1)
	case c.keys < rangeKeysMax/8:
		c.aim(4 * c.values)
	default:
		c.aim(c.values)
	}
}

func (s Scan) page(ctx context.Context, from, end []byte, limit int64) (*pb.RangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	return s.KV.Range(ctx, &pb.RangeRequest{Key: from, RangeEnd: end, Limit: limit, Revision: s.Revision, Serializable: true},
		grpc.MaxCallRecvMsgSize(responseBytesMax))
}

// End returns the end of the range of a prefix, which is a zero byte if it has none.
func End(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b < 0xff {
			return append(slices.Clone(prefix[:i]), b+1)
		}
	}
	return []byte{0}
}

func sharedBytes(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
