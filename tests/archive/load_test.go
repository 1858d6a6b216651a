//go:build long

package archive

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// load is clients that make every kind of write, about 200 times a second.
type load struct {
	w    *world
	stop func()

	mu       sync.Mutex
	revision int64 // the highest acknowledged one
	failures []error
}

func (w *world) startLoad(client *clientv3.Client) *load {
	running, cancel := context.WithCancel(w.Context())
	var clients sync.WaitGroup
	l := &load{w: w, stop: func() { cancel(); clients.Wait() }}
	w.Cleanup(l.stop)
	for range 4 {
		clients.Go(func() {
			for ; running.Err() == nil; time.Sleep(20 * time.Millisecond) {
				revision, err := write(running, client)
				l.mu.Lock()
				l.revision = max(l.revision, revision)
				if err != nil && running.Err() == nil {
					l.failures = append(l.failures, err)
				}
				l.mu.Unlock()
			}
		})
	}
	return l
}

func write(ctx context.Context, client *clientv3.Client) (revision int64, err error) {
	key, other := fmt.Sprint("load/a/", mathrand.IntN(200)), fmt.Sprint("load/b/", mathrand.IntN(200))
	value := strings.Repeat(rand.Text(), mathrand.IntN(40))
	txn := client.Txn(ctx)
	switch mathrand.IntN(10) {
	case 0:
		txn.Then(clientv3.OpDelete(key, clientv3.WithPrefix()))
	case 1, 2:
		txn.If(clientv3.Compare(clientv3.Version(key), ">", 1)).
			Then(clientv3.OpDelete(key), clientv3.OpPut(other, value)).Else(clientv3.OpPut(key, value))
	case 3:
		lease, err := client.Grant(ctx, 3600)
		if err == nil {
			_, err = client.Put(ctx, key, value, clientv3.WithLease(lease.ID))
		}
		if err == nil {
			_, err = client.Revoke(ctx, lease.ID)
		}
		return 0, err
	default:
		_, err = client.Put(ctx, key, value)
		return 0, err
	}
	response, err := txn.Commit()
	if err != nil {
		return 0, err
	}
	return response.Header.Revision, nil
}

func (l *load) acknowledged() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.revision
}

// advance waits for n more revisions, and returns the last one.
func (l *load) advance(n int64) int64 {
	l.w.Helper()
	goal := l.acknowledged() + n
	l.w.eventually(func(context.Context) error {
		if got := l.acknowledged(); got < goal {
			return fmt.Errorf("the load is stuck at revision %d", got)
		}
		return nil
	})
	return l.acknowledged()
}
