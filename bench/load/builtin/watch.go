package builtin

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	watched = "watched"
	// stampBytes is the length of the due time at the start of a watched value.
	stampBytes = 8
)

var errWatchClosed = errors.New("the server closed it")

// prepareWatch starts the watchers. Each value carries its due time, from which they compute the delivery latency.
func prepareWatch(ctx context.Context, j *Job) error {
	epoch, rest := time.Now(), j.value[min(stampBytes, len(j.value)):]
	var missing atomic.Int64 // negative until the number of writes is known
	complete := make(chan struct{})
	for i := range j.spec.Watchers {
		err := j.watch(ctx, j.session.Conns[i%len(j.session.Conns)], watched, func(e *clientv3.Event) {
			if len(e.Kv.Value) < stampBytes {
				return // somebody else deleted the key
			}
			j.recordEvent(time.Since(epoch) - time.Duration(binary.BigEndian.Uint64(e.Kv.Value)))
			if missing.Add(-1) == 0 {
				close(complete)
			}
		})
		if err != nil {
			return err
		}
	}
	j.operate = func(ctx context.Context, c *clientv3.Client, g *rand.Rand, due time.Time) error {
		stamp := binary.BigEndian.AppendUint64(nil, uint64(due.Sub(epoch)))
		_, err := c.Put(ctx, j.session.key(watched, g.IntN(j.spec.Keys)), string(stamp)+rest)
		return err
	}
	j.delivered = func(ctx context.Context, writes int) error {
		if missing.Add(int64(writes)*int64(j.spec.Watchers)) <= 0 {
			return nil
		}
		for {
			before := missing.Load()
			select {
			case <-complete:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(j.session.Timeout):
				if missing.Load() == before {
					return fmt.Errorf("%d watch events did not arrive within %v", before, j.session.Timeout)
				}
			}
		}
	}
	return nil
}

// watch passes a collection's events to handle until ctx ends. It returns once the server has created the watch.
func (j *Job) watch(
	ctx context.Context, c *clientv3.Client, collection string, handle func(*clientv3.Event), opts ...clientv3.OpOption,
) error {
	return j.watchKeys(ctx, c, j.session.Prefix+collection+"/", handle, append(opts, clientv3.WithPrefix())...)
}

// watchKeys is watch for any key or range.
func (j *Job) watchKeys(
	ctx context.Context, c *clientv3.Client, key string, handle func(*clientv3.Event), opts ...clientv3.OpOption,
) error {
	late := time.AfterFunc(j.session.Timeout, func() {
		j.stop(fmt.Errorf("%s did not create a watch within %v", c.Endpoints()[0], j.session.Timeout))
	})
	defer late.Stop()
	responses := c.Watch(ctx, key, append(opts, clientv3.WithCreatedNotify())...)
	if created, open := <-responses; !open || created.Err() != nil {
		return fmt.Errorf("create a watch: %w", cmp.Or(context.Cause(ctx), created.Err(), errWatchClosed))
	}
	j.background.Go(func() {
		var err error
		for r := range responses {
			err = r.Err()
			for _, e := range r.Events {
				handle(e)
			}
		}
		j.stop(fmt.Errorf("a watch ended: %w", cmp.Or(err, errWatchClosed))) // no effect if the job has stopped
	})
	return nil
}
