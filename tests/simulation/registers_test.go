package simulation

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/namespace"

	"sluice/tests/testkit/history"
	"sluice/tests/testkit/traffic"
)

const registerKeys = 4

// startRegisters starts the clients that read and write a few shared keys, and record what they see.
func (s *sim) startRegisters(ctx context.Context, running *sync.WaitGroup) {
	for id := range s.registers {
		r, d := s.newClient(registerClient(id)), s.dice("register client %d", id)
		s.locked(func() { s.servedAt[registerClient(id)] = time.Now() })
		mix := traffic.Mix{Rand: d.Rand, Keys: registerKeys, Value: s.newValue}
		interval, timeout := scale(d, 50*time.Millisecond, 500*time.Millisecond), pick(d, time.Second, 10*time.Second)
		running.Go(func() {
			for sleep(ctx, upTo(d, 2*interval)) {
				s.callRegister(id, &mix, r.anyMember(), timeout)
			}
		})
	}
}

func registerClient(id int) string { return fmt.Sprint("register client ", id) }

func (s *sim) newValue() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values++
	return fmt.Sprint("v", s.values)
}

func (s *sim) callRegister(client int, mix *traffic.Mix, c conn, timeout time.Duration) {
	kv := namespace.NewKV(clientv3.NewKVFromKVClient(pb.NewKVClient(c), nil), registerPrefix)
	o := history.Operation{Client: client, Request: mix.Next(), Call: int64(s.elapsed())}
	err := within(context.Background(), timeout, func(ctx context.Context) (err error) {
		o.Response, err = mix.Do(ctx, kv, o.Request)
		return err
	})
	o.Return = int64(s.elapsed())
	if err == nil {
		o.Outcome = history.Known
		s.count(countCalls, 1)
		if o.Request.Kind != history.Get {
			s.locked(func() { s.servedAt[registerClient(client)] = time.Now() })
		}
	}
	if err == nil || o.Request.Kind != history.Get {
		s.recorder.Operation(o)
	}
}

// checkHistory judges the calls and the watches. last is the revision that the watchers must have reached.
func (s *sim) checkHistory(last int64) {
	operations, watches := s.recorder.Taken()
	changes := s.observed.registers
	if err := history.Durable(operations, changes, 0); err != nil {
		s.fail(linearizable, "%v", err)
	}
	for _, w := range watches {
		until := last
		if w.Cut {
			until = 0
		}
		if err := history.Watched(w, changes, until); err != nil {
			s.fail(neverStale, "%v", err)
		}
	}
	operations, changes = history.Renumber(operations, changes)
	if err := history.Linearizable(operations, changes, time.Minute); err != nil {
		s.fail(linearizable, "with revisions that count only these keys: %v", err)
	}
}
