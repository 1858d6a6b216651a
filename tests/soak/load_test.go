//go:build integration || long

package soak

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"sluice/tests/testkit"
	"sluice/tests/testkit/traffic"
	"sluice/tests/testkit/wait"
)

// load is the clients of the user app. They keep their connections from one window to the next.
type load struct {
	*site
	app          *clientv3.Client // without the view
	view         view
	config       traffic.Config
	ledger       ledger
	batches      int
	acknowledged int64
	watched      atomic.Int64 // the last revision that the long watch has received
}

func startLoad(s *site) *load {
	l := &load{site: s, app: s.connect("app", s.Endpoints()), ledger: ledger{}}
	l.config = traffic.Config{
		Keys: 8, Interval: 100 * time.Millisecond, Timeout: 5 * time.Second, Leases: 2, LeaseTTL: 5, Seed: *seed << 32,
		Archive: s.connect("app", s.Endpoints(), l.view.dialOptions()...),
	}
	for _, d := range s.Members {
		l.config.Clients = append(l.config.Clients, s.connect("app", []string{d.Client}, l.view.dialOptions()...))
	}
	filler := strings.Repeat("x", 1<<20)
	for range 72 { // once they are compacted, enough of the file is free for an automatic defragmentation
		testkit.Check(s.t, s.retry(func(ctx context.Context) error { return errOf(l.app.Put(ctx, "filler", filler)) }))
	}
	for range ledgerKeys / ledgerBatch {
		l.watched.Store(l.advance())
	}
	var watcher sync.WaitGroup
	client := s.connect("app", []string{s.survivor.Client})
	watcher.Go(func() { s.check("long watch", l.watch(client)) })
	s.t.Cleanup(watcher.Wait)
	return l
}

// advance deletes the traffic's keys and writes a batch of the ledger, in one revision, which it returns. The compare
// keeps a failed attempt from taking effect later.
func (l *load) advance() (revision int64) {
	const counter = "/batches"
	ops := append([]clientv3.Op{
		clientv3.OpPut(counter, ""), clientv3.OpDelete(trafficStart, clientv3.WithRange(trafficEnd)),
	}, l.ledger.write(l.batches)...)
	due, get := clientv3.Compare(clientv3.Version(counter), "=", l.batches), clientv3.OpGet(counter)
	l.batches++
	testkit.Check(l.t, l.retry(func(ctx context.Context) error {
		txn, err := l.app.Txn(ctx).If(due).Then(append(ops, get)...).Else(get).Commit()
		if err != nil {
			return err
		}
		kvs := txn.Responses[len(txn.Responses)-1].GetResponseRange().Kvs
		if len(kvs) != 1 || kvs[0].Version != int64(l.batches) {
			return fmt.Errorf("the counter is %v, want version %d", kvs, l.batches)
		}
		revision = kvs[0].ModRevision
		return nil
	}))
	return revision
}

func (l *load) openWindow() *traffic.Traffic {
	l.view.offset.Store(l.advance() - 1)
	l.config.Seed++
	return traffic.Start(l.t.Context(), l.config)
}

// closeWindow stops the traffic and checks its history.
func (l *load) closeWindow(window *traffic.Traffic) error {
	report, err := window.Stop(l.t.Context(), wait.Limit)
	l.acknowledged += window.Done()
	l.t.Logf("window: %d acknowledged operations, %d events", window.Done(), len(report.Changes))
	if window.Done() == 0 {
		return errors.Join(errors.New("no operation succeeded"), err)
	}
	if err = errors.Join(err, report.Judge(wait.Limit)); err != nil {
		offset := l.view.offset.Load()
		path := l.write(fmt.Sprint("history-", offset), fmt.Appendf(nil, "%+v", report))
		return fmt.Errorf("%w\nadd %d to the revisions here and in %s", err, offset, path)
	}
	return nil
}

// verifyMembers requires the ledger and the same hash on every member.
func (l *load) verifyMembers() error {
	for _, d := range l.Members {
		stored, err := l.read(l.root[d], ledgerPrefix)
		if err = errors.Join(err, l.ledger.verify(stored)); err != nil {
			return fmt.Errorf("%s: %w", d.Name, err)
		}
	}
	var hashes []*clientv3.HashKVResponse
	err := l.retry(func(ctx context.Context) error {
		hashes = nil
		revision := int64(0) // the first member's current one
		for _, d := range l.Members {
			h, err := l.root[d].HashKV(ctx, d.Client, revision)
			if err != nil {
				return err
			}
			hashes, revision = append(hashes, h), h.HashRevision
			if h.CompactRevision != hashes[0].CompactRevision {
				return fmt.Errorf("the compacted revisions differ: %v", hashes)
			}
		}
		return nil
	})
	for _, h := range hashes {
		if err == nil && h.Hash != hashes[0].Hash {
			return fmt.Errorf("the hashes differ: %v", hashes)
		}
	}
	return err
}

// watch requires every revision in order, until the test ends.
func (l *load) watch(c *clientv3.Client) error {
	ctx := l.t.Context()
	for response := range c.Watch(ctx, "/", clientv3.WithRange(trafficEnd), clientv3.WithRev(l.watched.Load()+1)) {
		if err := response.Err(); err != nil && ctx.Err() == nil {
			return err
		}
		for i, event := range response.Events {
			got := event.Kv.ModRevision
			if last := l.watched.Swap(got); got != last+1 && (got != last || i == 0) {
				return fmt.Errorf("revision %d follows %d", got, last)
			}
		}
	}
	return nil
}

func (l *load) awaitWatch() error {
	want := l.advance()
	return l.retry(func(context.Context) error {
		if got := l.watched.Load(); got < want {
			return fmt.Errorf("it is at revision %d, want %d", got, want)
		}
		return nil
	})
}
