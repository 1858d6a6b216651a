package dbcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"sluice/stages/apply/backend"
	"sluice/stages/apply/mvcc"
	"sluice/stages/wire"
)

// chunkBytes is how much Keys decodes at a time.
const chunkBytes = 1 << 20

// View checks a snapshot, or the database of a stopped member, and calls read with its keys. Like a member, it keeps
// the key index in memory. An error of read counts as damage.
func View(ctx context.Context, path string, read func(*mvcc.View) error) error {
	_, err := Check(ctx, path, Options{
		Trailer: OptionalTrailer,
		Read: func(r backend.Reader) error {
			store, err := mvcc.Load(r, nil, mvcc.Config{ValueCacheBytes: -1}, noLeases{})
			if err != nil {
				return err
			}
			return read(store.Publish(r))
		},
	})
	if damage, ok := errors.AsType[*DamageError](err); ok {
		return fmt.Errorf("%s is damaged, or is not a snapshot of Sluice or etcd: %w", path, damage.Err)
	}
	return err
}

// Keys calls visit with the records that r selects in a file, in key order, until it returns false. It returns the
// revision that it read.
func Keys(ctx context.Context, path string, r wire.RangeRequest, visit func(*mvccpb.KeyValue) bool) (int64, error) {
	var unavailable error
	err := View(ctx, path, func(v *mvcc.View) error {
		if r.Revision == 0 {
			r.Revision = v.Revision()
		}
		if oldest := max(v.CompactRevision(), 1); r.Revision < oldest || r.Revision > v.Revision() {
			unavailable = fmt.Errorf("%s has revisions %d to %d, but not %d", path, oldest, v.Revision(), r.Revision)
			return nil
		}
		var cursor mvcc.Cursor
		for last := false; !last && ctx.Err() == nil; {
			var encoded buffer
			var chunk pb.RangeResponse
			var err error
			if last, err = v.RangeChunk(&r, r.Revision, &cursor, 0, chunkBytes, &encoded); err != nil {
				return err
			}
			if err := proto.Unmarshal(encoded, &chunk); err != nil {
				return err
			}
			for _, kv := range chunk.Kvs {
				if !visit(kv) {
					return nil
				}
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return r.Revision, errors.Join(unavailable, ctx.Err())
}

// buffer is an mvcc.Sink.
type buffer []byte

func (b *buffer) Append(p []byte) { *b = append(*b, p...) }

func (b *buffer) Reserve(n int) []byte {
	*b = slices.Grow(*b, n)[:len(*b)+n]
	return (*b)[len(*b)-n:]
}

type noLeases struct{}

func (noLeases) Exists(int64) bool    { return false }
func (noLeases) Attach(int64, string) {}
func (noLeases) Detach(int64, string) {}
