package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"sluice/bench/load/loop"
	"sluice/internal/sleep"
)

const (
	// A transaction of the fill stays below the default limits of the server.
	fillOpsMax, fillBytesMax = 100, 512 << 10
	fillWriters              = 4
	// fillTimeout is how long a transaction is retried, since a failed trial can leave the cluster with a backlog.
	fillTimeout = 2 * time.Minute
)

// resize creates or deletes objects until the store has those of the model. It adds each object to done, and calls
// observe after each transaction.
func (s *store) resize(ctx context.Context, m Model, done *atomic.Int64, observe func(took time.Duration)) error {
	s.session.NoteWrite()
	for r := range Events {
		have, want := len(s.objects[r]), m.Objects[r]
		for len(s.objects[r]) < want {
			s.objects[r] = append(s.objects[r], new(object))
		}
		if have == want {
			continue
		}
		batch, first, end := min(fillOpsMax, fillBytesMax/r.valueBytes()), min(have, want), max(have, want)
		fillers := slices.Repeat([]filler{{store: s, resource: r, keep: want, observe: observe}}, fillWriters)
		plan := loop.Plan{InFlight: fillWriters, Calls: (end - first + batch - 1) / batch}
		err := plan.Run(ctx, func(ctx context.Context, c loop.Call) error {
			from := first + c.N*batch
			err := fillers[c.Slot].write(ctx, from, min(from+batch, end))
			if err != nil {
				return fmt.Errorf("write the %s: %w", r, err)
			}
			done.Add(int64(min(batch, end-from)))
			return nil
		}, nil)
		if err != nil {
			return err
		}
		s.objects[r] = s.objects[r][:want]
	}
	return nil
}

// changes returns the number of objects that resize would create or delete.
func (s *store) changes(m Model) (n int) {
	for r, objects := range s.objects {
		n += max(m.Objects[r]-len(objects), len(objects)-m.Objects[r])
	}
	return n
}

// filler creates the objects below keep, and deletes the others.
type filler struct {
	*store
	resource Resource
	keep     int
	observe  func(took time.Duration)
	buffer   []byte
}

// write changes the objects from first up to end. It splits a transaction that exceeds a limit of the server.
func (f *filler) write(ctx context.Context, first, end int) error {
	revision, err := f.retry(ctx, f.transaction(first, end))
	if end-first > 1 && (errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge)) {
		middle := (first + end) / 2
		if err := f.write(ctx, first, middle); err != nil {
			return err
		}
		return f.write(ctx, middle, end)
	}
	if err != nil {
		return err
	}
	for _, o := range f.objects[f.resource][first:end] {
		o.revision = revision
	}
	raise(&f.written[f.resource], revision)
	return nil
}

func (f *filler) transaction(first, end int) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	f.buffer = f.buffer[:0]
	for n := first; n < end; n++ {
		start := len(f.buffer)
		f.buffer = f.appendKey(f.buffer, f.resource, n, f.objects[f.resource][n].generation.Load())
		key := f.buffer[start:]
		if n >= f.keep {
			txn.Success = append(txn.Success, deleteOp(key))
			continue
		}
		f.buffer = f.values.appendValue(f.buffer, f.resource, n, stamp{})
		txn.Success = append(txn.Success, putOp(key, f.buffer[start+len(key):], 0))
	}
	return txn
}

// retry sends a transaction until it succeeds or fails for a lasting reason, and returns its revision.
func (f *filler) retry(ctx context.Context, txn *pb.TxnRequest) (int64, error) {
	for began := time.Now(); ; {
		call, cancel := f.session.Request(ctx)
		resp, err := pb.NewKVClient(f.conn(0, f.resource)).Txn(call, txn, f.options...)
		cancel()
		if err == nil {
			f.observe(time.Since(began))
			return resp.GetHeader().GetRevision(), nil
		}
		code := status.Code(err)
		err = rpctypes.Error(err)
		passing := code == codes.Unavailable || code == codes.DeadlineExceeded ||
			errors.Is(err, rpctypes.ErrTooManyRequests)
		if !passing || time.Since(began) > fillTimeout {
			return 0, err
		}
		if err := sleep.OrError(ctx, 200*time.Millisecond); err != nil {
			return 0, err
		}
	}
}
